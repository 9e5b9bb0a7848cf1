"""Software that has lost its source of updates, and security updates that apt's preferences keep out."""

import pytest

from nanny_ops.lab.images.deb import Deb
from nanny_ops.machine.packages.note import Notes
from tests.integration.apt_vendor import install, publish
from tests.integration.debian_root import Root

pytestmark = [pytest.mark.lxc, pytest.mark.parametrize("root", ["bookworm"], indirect=True)]

DEBIAN = "Origin: Debian\nLabel: Debian\nSuite: oldstable\nCodename: bookworm\n"
VENDOR_LIST = "/etc/apt/sources.list.d/vendor.list"


def mirror(root: Root) -> None:
    """Offer all that is installed, as the distribution's mirror does."""
    status = root.read("/var/lib/dpkg/status").replace("Status: install ok installed\n", "Filename: none\nSize: 1\n")
    root.write("/srv/base/Packages", status)
    root.write("/etc/apt/sources.list.d/base.list", "deb [trusted=yes] file:/srv/base ./\n")


def warnings(notes: Notes) -> dict[str, str]:
    return {caution.code: caution.subject for caution in notes.cautions}


def test_software_that_came_from_a_repository_has_lost_its_source_without_it(root: Root) -> None:
    mirror(root)
    publish(root, "debian", [Deb("web", "1.22-9")], DEBIAN)
    publish(root, "vendor", [Deb("shop", "1", depends="shop-db"), Deb("shop-db", "1"), Deb("web", "1.26-1~vendor")])
    assert root.run("apt-get update && apt-get -y install shop web").exit_code == 0
    install(root, Deb("tool", "1"))
    by_hand = {"not_checked": "tool (in no repository)"}
    assert warnings(root.patch("--dry-run")[2]) == by_hand

    root.run(f"rm {VENDOR_LIST}; gzip -c /var/log/apt/history.log >/var/log/apt/history.log.1.gz")
    root.write("/var/log/apt/history.log", "")
    code, _, notes = root.patch()
    assert (code, warnings(notes)) == (0, {"repository_missing": "shop, shop-db, web", **by_hand})

    root.run("apt-get -y remove shop; apt-mark hold web")  # nothing needs shop-db any more
    assert warnings(root.patch("--dry-run")[2]) == {"not_checked": "tool, web (in no repository)"}


def test_a_disabled_source_is_only_a_hint_and_a_failing_one_is_not_called_lost(root: Root) -> None:
    mirror(root)
    publish(root, "vendor", [Deb("shop", "1")])
    assert root.run("apt-get update && apt-get -y install shop").exit_code == 0
    install(root, Deb("tool", "1"))
    root.run("mv /srv/vendor /srv/away")
    code, _, notes = root.patch("--dry-run")
    assert (code, warnings(notes)) == (4, {})

    root.write(VENDOR_LIST, f"# {root.read(VENDOR_LIST)}")
    notes = root.patch("--dry-run")[2]
    assert warnings(notes) == {"repository_missing": "shop", "not_checked": "tool (in no repository)"}
    assert [one.code for one in notes.cautions if VENDOR_LIST in one.text] == ["repository_missing"]

    root.run("apt-get -y remove shop")
    assert warnings(root.patch("--dry-run")[2]) == {"not_checked": "tool (in no repository)"}


@pytest.mark.parametrize(
    ("file", "text", "setting"),
    [
        ("preferences", "Package: *\nPin: release l=Debian-Security\nPin-Priority: 50\n", "/etc/apt/preferences"),
        ("preferences.d/tls", "Package: /demo-tls/\nPin: version *\nPin-Priority: -1\n", "/etc/apt/preferences.d/tls"),
        ("apt.conf.d/50release", 'APT::Default-Release "oldstable";\n', "APT::Default-Release"),
    ],
)
def test_the_setting_that_keeps_a_security_update_out_is_named(root: Root, file: str, text: str, setting: str) -> None:
    publish(root, "debian", [Deb("nanny-demo-tls", root.version("nanny-demo-tls"))], DEBIAN)
    root.write("/etc/apt/preferences.d/a-harmless", "Package: other\nPin: version *\nPin-Priority: -1\n")
    root.write("/etc/apt/preferences.d/a.dpkg-old", "Package: *\nPin: release *\nPin-Priority: -1\n")
    root.write(f"/etc/apt/{file}", text)
    _, names, notes = root.patch("--dry-run")
    assert "nanny-demo-tls" not in names
    (left,) = (one for one in notes.left if one.name == "nanny-demo-tls")
    assert (left.why, left.security, left.pinned_by) == ("pinned", True, setting)


def test_a_fix_of_a_point_release_is_pending_although_its_whole_suite_has_a_low_priority(root: Root) -> None:
    install(root, Deb("web", "1.22-9"))
    publish(root, "debian", [Deb("web", "1.22-9+deb12u1")], DEBIAN)
    root.write("/etc/apt/preferences", "Package: *\nPin: release a=oldstable\nPin-Priority: 50\n")
    left = [(one.name, one.why, one.security, one.pinned_by) for one in root.patch("--dry-run", "--fixes=web")[2].left]
    assert left == [("web", "pinned", True, "/etc/apt/preferences")]
