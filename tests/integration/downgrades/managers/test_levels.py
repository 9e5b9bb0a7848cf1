"""A guest with packages for a level of x86-64, as in AlmaLinux 10 for x86-64-v2, works like any other."""

import pytest

from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from tests.integration.downgrades.managers.guest import RPM, Guest, back, each
from tests.integration.downgrades.managers.packages import Package

pytestmark = pytest.mark.lxc

LEVEL = "x86_64_v2"
#: What AlmaLinux changes in its dnf 4.
_DETECT_LEVEL = f"""cd /usr/lib/python3/dist-packages/dnf
sed -i "s/hawkey.detect_arch()/'{LEVEL}'/" conf/config.py
sed -i "s/'x86_64': ('x86_64',/& '{LEVEL}',/" rpm/__init__.py
"""


def versions(revision: int) -> list[Package]:
    """Return the packages of a guest; the last one is built without a level, as those of vendors are."""
    own = [Package(name, revision, arch=LEVEL) for name in ("openssl", "other", "shop")]
    return [*own, Package("plain", revision, arch="x86_64")]


@each(*RPM)
def test_selections_saved_packages_holds_and_pins_work(guest: Guest) -> None:
    if guest.manager.label == "dnf4":
        guest.sh(_DETECT_LEVEL)
    guest.write("etc/dnf/vars/arch", LEVEL)
    guest.write("etc/dnf/vars/basearch", "x86_64")
    guest.install(Package("rpm", 1, arch=LEVEL), *versions(1))
    assert guest.sh("rpm -q --qf '%{ARCH}' shop") == LEVEL
    guest.offer(*versions(2), keeps_old=True)
    guest.advise(versions(2)[0])

    for option, name in (("--security-only", "openssl"), ("--only=other", "other")):
        done = guest.patch(option)
        assert (done.code, list(done.changes), guest.revisions()[name]) == (0, [name], "2"), done.stdout

    assert pin_file.write(guest, Content(holds=["shop", "plain"])).holds == {"shop": True, "plain": True}
    guest.sh(guest.manager.upgrade)
    held = guest.revisions()
    assert (held["shop"], held["plain"]) == ("1", "1")
    pin_file.write(guest, Content(holds=[]))

    done = guest.patch("--save-packages")
    saved = {name: (one.package.not_saved, one.package.is_vendor_release) for name, one in done.notes.saved.items()}
    assert (done.code, saved) == (0, {"shop": ("", False), "plain": ("", False)}), done.stdout

    undone = guest.patch(*back(done, "shop", "plain"))
    assert undone.code == 0, undone.stdout
    guest.sh(guest.manager.upgrade)
    assert guest.revisions() == held
