"""The guest's own upgrade obeys a pin and takes the corrected version; a patch ignores the pins."""

from dataclasses import replace

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.pins import pin_file
from nanny_ops.machine.procedure.pins.pin_file import Content
from nanny_ops.protocol.pins import PIN_RECORD
from tests.integration.downgrades.managers.guest import DNF, RPM, ZYPPER, Guest, each
from tests.integration.downgrades.managers.packages import Package

pytestmark = pytest.mark.lxc

SETTINGS = "cat /etc/dnf/dnf.conf /etc/zypp/locks /etc/apk/world 2>/dev/null | grep . || :"


@each()
def test_a_pin_stops_only_its_version_and_what_needs_it(guest: Guest) -> None:
    old = [Package("shop", 1), Package("shop-data", 1, source="shop"), Package("plugin", 1), Package("other", 1)]
    guest.install(*old)
    settings = guest.sh(SETTINGS)
    guest.offer(*(replace(one, revision=2, needs={"shop": 2} if one.name == "plugin" else {}) for one in old))
    pins = [f"shop={guest.version(2)}", f"shop-data={guest.version(2)}"]
    assert pin_file.write(guest, Content(add=pins[:1])).pins == pins
    guest.sh(guest.manager.upgrade)
    assert guest.revisions() == {"other": "2", "plugin": "1", "shop": "1", "shop-data": "1"}

    plan = guest.patch("--dry-run")
    assert (plan.code, set(plan.changes), plan.notes.pins) == (0, {"shop", "shop-data", "plugin"}, pins), plan.stdout
    idle = guest.patch("--exclude=shop,shop-data", "--inventory=none")
    assert (idle.code, idle.changes, idle.notes.pins) == (0, {}, pins), idle.stdout
    assert "nanny-ops-pins" not in idle.stdout.replace("(.nanny-ops-pins", "")

    guest.offer(*(replace(one, revision="2.1") for one in old[:2]))
    guest.sh(guest.manager.upgrade)
    assert guest.revisions()["shop"].replace(".", "") == "21"
    assert guest.patch().notes.pins is None
    assert guest.sh(SETTINGS) == settings


@each()
def test_a_patch_installs_a_pinned_version_that_it_is_not_told_to_exclude(guest: Guest) -> None:
    guest.install(Package("shop", 1))
    guest.offer(Package("shop", 2))
    pin_file.write(guest, Content(add=[f"shop={guest.version(2)}"]))
    guest.sh("NANNY_KEEP_DOWNGRADES=1 sh /root/patch.sh")  # as Ansible's role does, which has no control plane
    assert guest.revisions() == {"shop": "1"}
    done = guest.patch()
    assert (done.code, guest.revisions(), done.notes.pins) == (0, {"shop": "2"}, None), done.stdout


@each()
def test_a_hold_stops_all_versions_and_one_command_removes_only_our_pins(guest: Guest) -> None:
    old = [Package(name, 1) for name in ("php-a", "php-b", "own", "shop")]
    guest.install(*old)
    guest.sh(f"{guest.manager.hold} own")
    settings, pin = guest.sh(SETTINGS), f"shop={guest.version(2)}"
    assert pin_file.write(guest, Content(add=[pin], holds=["php-*"])) == ([pin], {"php-*": True})
    assert pin_file.write(guest, Content(keep=[pin])) == ([pin], {"php-*": True})
    guest.offer(*(replace(one, revision=2) for one in old))
    guest.sh(guest.manager.upgrade)
    assert set(guest.revisions().values()) == {"1"}
    assert guest.patch("--dry-run").left == {"own": "held"}
    guest.sh(f"sh {PIN_RECORD}; test ! -e {PIN_RECORD}")
    assert guest.sh(SETTINGS) == settings


@each()
def test_an_uninstall_releases_the_holds_and_keeps_the_faulty_versions(guest: Guest) -> None:
    old = [Package(name, 1) for name in ("php", "shop")]
    guest.install(*old)
    pin = f"shop={guest.version(2)}"
    pin_file.write(guest, Content(add=[pin], holds=["php"]))
    assert pin_file.write(guest, Content(holds=[], keeps_versions=True)) == ([pin], {})
    guest.offer(*(replace(one, revision=2) for one in old))
    guest.sh(guest.manager.upgrade)
    assert guest.revisions() == {"php": "2", "shop": "1"}


@each(*RPM)
def test_the_versions_before_the_faulty_one_are_pinned_with_it(guest: Guest) -> None:
    guest.install(Package("shop", 1))
    guest.offer(Package("shop", 9), Package("shop", 10), keeps_old=True)
    guest.patch("--exclude=shop")
    assert len(pin_file.write(guest, Content(add=[f"shop={guest.version(10)}"])).pins) == 2
    guest.sh(guest.manager.upgrade)
    assert guest.revisions() == {"shop": "1"}


@each(ZYPPER)
def test_zypper_patch_skips_only_the_patches_of_pins_and_holds_and_dup_gets_a_warning(guest: Guest) -> None:
    guest.install(*(Package(name, 1) for name in ("shop++", "held", "other")))
    settings, warnings, own_patch = guest.sh(SETTINGS), list[str](), "zypper -n refresh --force && zypper -n patch"
    pin_file.write(guest, Content(holds=["held"]), warnings.append)
    assert warnings == []
    guest.offer(*(fixes := [Package(name, 2) for name in ("shop++", "held", "other")]))
    guest.advise(*fixes)
    pin = f"shop++={guest.version(2)}"
    assert pin_file.write(guest, Content(add=[pin]), warnings.append) == ([pin], {"held": True})
    guest.sh("zypper -n addlock own && zypper -n removelock own")  # zypper rewrites the file
    guest.sh(own_patch)
    assert guest.revisions() == {"held": "1", "other": "2", "shop++": "1"}
    assert guest.command(["zypper", "-n", "dup"]).exit_code == 4
    assert ["'zypper dup'" in warning for warning in warnings] == [True]
    assert set(guest.patch("--dry-run", "--security-only").changes) == {"shop++", "held"}

    guest.offer(corrected := Package("shop++", "2.1"))
    guest.advise(*fixes, corrected)
    guest.sh(own_patch)
    assert guest.revisions() == {"held": "1", "other": "2", "shop++": "2.1"}
    guest.sh(f"sh {PIN_RECORD}")
    assert guest.sh(SETTINGS) == settings


@each(*DNF)
@pytest.mark.parametrize("key", ["exclude", "excludepkgs"])
def test_the_admins_exclusions_stay_and_a_lost_pin_is_not_reported(guest: Guest, key: str) -> None:
    guest.install(Package("shop", 1), Package("own", 1))
    guest.offer(Package("shop", 2), Package("own", 2))
    settings, pin = (
        f"[main]\nbest=True\n{key}=own\n\n[extra]\nenabled=0\nbaseurl=file:///none\n",
        f"shop={guest.version(2)}",
    )
    guest.write("etc/dnf/dnf.conf", settings)
    assert pin_file.write(guest, Content(add=[pin])).pins == [pin]
    guest.sh(guest.manager.upgrade)
    guest.write("etc/dnf/automatic.conf", "[commands]\napply_updates=yes\nrandom_sleep=0\nnetwork_online_timeout=0\n")
    guest.sh(
        "dnf automatic"
        if guest.manager.label == "dnf5"
        else "python3 -c 'import dnf.automatic.main as m; exit(m.main([]))'"
    )
    assert guest.revisions() == {"own": "1", "shop": "1"}

    guest.write("etc/dnf/dnf.conf", settings)  # as configuration management does
    assert guest.patch("--dry-run").notes.pins == []
    assert guest.patch("--exclude=shop").notes.pins == [pin]

    guest.write("etc/dnf/dnf.conf", "[main]\nexclude=own\nexcludepkgs=other\n")
    with pytest.raises(MachineError, match="has both exclude and excludepkgs"):
        pin_file.write(guest, Content(add=[pin]))
