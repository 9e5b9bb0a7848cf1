"""A package whose script fails, in that run and in later ones; and a network that is down. All with the real apt."""

import pytest

from nanny_ops.lab.images.deb import Deb
from tests.integration.apt_vendor import HEAD, install, publish
from tests.integration.debian_root import Root
from tests.support.ports import free_port

pytestmark = pytest.mark.lxc

FAILS = {"postinst": "#!/bin/sh\necho 'cannot find the disk' >&2\nexit 1\n"}
FAILS_ONCE = {"postinst": "#!/bin/sh\n[ -e /root/tried ] && exit\n: >/root/tried\nexit 1\n"}
OLD = [Deb("app", "1"), Deb("needs-app", "1", depends="app"), Deb("other", "1")]
NEW = [Deb("app", "2", scripts=FAILS), Deb("needs-app", "2", depends="app (>= 2)"), Deb("other", "2")]


@pytest.fixture
def guest(root: Root) -> Root:
    """A Debian with the old packages, and without the lab's own updates."""
    (root.path / "etc/apt/sources.list.d/nanny-demo.list").unlink()
    install(root, *OLD)
    return root


def test_the_earlier_version_is_put_back_and_the_others_are_installed(guest: Root) -> None:
    publish(guest, "vendor", [*OLD, *NEW, Deb("new-lib", "1", scripts=FAILS), Deb("tool", "2", depends="new-lib")])
    install(guest, Deb("tool", "1"))
    guest.run("apt-mark auto app")
    publish(guest, "old", [Deb("tool", "1")])
    code, names, notes = guest.patch("--put-back")
    assert code == 100, guest.said
    assert names == ["other"]
    assert guest.run("dpkg --audit").stdout == b""
    assert not notes.leaves_half_installed
    assert sorted(one.name for one in notes.failed) == ["app", "new-lib"]
    left = {one.name: (one.version, one.why) for one in notes.left}
    assert left["app"] == ("2", "failed")
    assert left["needs-app"] == ("2", "kept_back")
    assert b"app" in guest.run("apt-mark showauto").stdout.split()


def test_a_script_that_fails_only_once_is_no_failure(guest: Root) -> None:
    publish(guest, "vendor", [Deb("app", "2", scripts=FAILS_ONCE)])
    code, names, notes = guest.patch("--put-back")
    assert code == 0, guest.said
    assert names == ["app"]
    assert notes.failed == []
    assert guest.version("app") == "2"


def test_later_runs_go_on_beside_an_excluded_package_until_a_newer_one_repairs_it(guest: Root) -> None:
    publish(guest, "vendor", NEW)
    code, _, notes = guest.patch("--put-back")  # no repository has the earlier version
    assert code == 100
    assert notes.leaves_half_installed
    assert [one.name for one in notes.left if one.why == "failed"] == ["app", "needs-app"]

    assert guest.patch()[2].ended == "quarantined", "only an exclusion says that the package is known to fail"

    later = [Deb("needs-app", "3", depends="app (>= 2)"), Deb("other", "3")]
    publish(guest, "vendor", [NEW[0], *later])
    code, names, notes = guest.patch("--put-back", "--exclude=app")
    assert code == 0, guest.said
    assert names == ["other"]
    assert guest.version("other") == "3"
    assert notes.failed == []
    assert notes.interrupted is not None
    assert not notes.interrupted.repaired
    assert not notes.leaves_half_installed

    publish(guest, "vendor", [Deb("app", "3"), *later])
    code, names, _ = guest.patch()
    assert code == 0, guest.said
    assert names == ["app", "needs-app"]
    assert guest.run("dpkg --audit").stdout == b""


def test_a_careful_patch_goes_on_beside_a_package_that_somebody_else_has_left_half_configured(guest: Root) -> None:
    publish(guest, "vendor", NEW)
    assert guest.run("dpkg -i /srv/vendor/pool/app_2*.deb").exit_code == 1
    assert guest.patch("--dry-run")[0] == 6
    assert "Only a patch with a health check tries the other updates" in guest.said
    code, names, notes = guest.patch("--put-back", "--save-packages")
    assert (code, names, notes.failed) == (4, ["other"], []), guest.said
    assert not notes.leaves_half_installed, "its snapshot would be no better"
    _, reason = guest.said.split("an earlier installation is unfinished: app (half-configured)", 1)
    assert "cannot find the disk" in reason.splitlines()[0]


@pytest.mark.parametrize("has_earlier", [True, False])
def test_a_package_that_fails_in_the_repair_of_a_cut_off_run_is_named_and_blocks_no_other(
    guest: Root, has_earlier: bool
) -> None:
    publish(guest, "vendor", [*(OLD if has_earlier else ()), *NEW, Deb("tool", "1")])
    assert guest.run("cd /srv/vendor/pool && dpkg --unpack app_2*.deb tool_*.deb").exit_code == 0
    code, names, notes = guest.patch("--put-back", "--repair")
    assert (code, names) == (100, ["tool"] if has_earlier else ["app", "tool"]), guest.said
    assert [one.name for one in notes.failed] == ["app"]
    assert [(one.name, one.old_version, one.version, one.why) for one in notes.left] == [("app", "1", "2", "failed")]
    assert not notes.leaves_half_installed, "its snapshot would be no better"
    assert (guest.run("dpkg --audit").stdout == b"") is has_earlier

    code, names, _ = guest.patch("--put-back", "--exclude=app")
    assert (code, names) == (0, ["other"]), guest.said


def test_only_an_outage_that_keeps_the_distribution_s_updates_away_is_no_network(guest: Root) -> None:
    host = f"127.0.0.1:{free_port()}"
    guest.write("/etc/apt/apt.conf.d/00once", 'Acquire::Retries "0";\n')
    guest.write("/etc/apt/sources.list.d/dead.list", f"deb [trusted=yes] http://{host}/debian ./\n")
    code, _, notes = guest.patch()
    assert code == 100
    assert notes.has_no_network
    assert host in guest.said

    publish(guest, "vendor", OLD)
    code, _, notes = guest.patch()
    assert code == 4
    assert not notes.has_no_network, "a dead repository of a vendor"

    guest.write(f"/var/lib/apt/lists/{host}_debian_._Release", HEAD.replace("Origin: Vendor", "Origin: Debian"))
    code, _, notes = guest.patch()
    assert code == 4
    assert notes.has_no_network


def test_a_download_that_fails_after_the_refresh_is_no_network(guest: Root) -> None:
    host = f"127.0.0.1:{free_port()}"
    publish(guest, "vendor", [Deb("other", "2")])
    guest.write("/etc/apt/sources.list.d/vendor.list", f"deb [trusted=yes] http://{host}/ ./\n")
    guest.write("/etc/apt/apt.conf.d/00once", 'Acquire::Retries "0";\n')
    guest.write(f"/var/lib/apt/lists/{host}_._Packages", guest.read("/srv/vendor/Packages"))
    code, names, notes = guest.patch("--no-refresh")
    assert code == 4
    assert names == []
    assert notes.has_no_network
    assert f"Could not connect to {host}" in guest.said
