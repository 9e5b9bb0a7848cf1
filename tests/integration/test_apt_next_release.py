"""The script of a release upgrade with the real apt, and a next release of a few synthetic packages."""

import shutil
from dataclasses import dataclass, replace

import pytest

from nanny_ops.lab.images.apt_repository import MOUNTED_AT, AptRepository
from nanny_ops.lab.images.deb import Deb
from nanny_ops.machine.packages.note import Notes
from nanny_ops.machine.release.download import PLACE, REFUSES
from nanny_ops.machine.release.upgrade import REPAIR_FAILED
from nanny_ops.patch_scripts.assembled import release_script
from nanny_ops.protocol.release_upgrade import REPAIRS
from tests.integration.apt_vendor import install
from tests.integration.debian_root import Root

pytestmark = [pytest.mark.lxc, pytest.mark.parametrize("root", ["bookworm"], indirect=True)]
NEXT, SOURCES = "/srv/next", "/etc/apt/sources.list.d/nanny-demo.list"
NEW_SOURCES = f"deb [trusted=yes] copy:{NEXT} stable main\n"
BASE = Deb("base-files", "13.99", {"etc/os-release": 'ID=debian\nVERSION_ID="13"\n'})
#: Only a full upgrade installs it: it needs a new package, and removes another.
WEB = Deb("nanny-demo-web", "2.0-1", depends="nanny-demo-new", conflicts="nanny-demo-conf")
#: Stands in for systemd with a running MariaDB, whose stop has the result in /root/result.
SYSTEMCTL = """#!/bin/sh
case "$*" in
    list-units*mariadb*) echo 'mariadb.service loaded active running' ;;
    'stop mariadb.service') dpkg-query -W base-files >/root/stopped-with ;;
    'show --value -p Result'*) cat /root/result ;;
esac
"""


@dataclass
class Guest:
    root: Root

    def offer(self, *debs: Deb) -> None:
        AptRepository(self.root.path / NEXT.lstrip("/")).add(*debs)

    def run(self, *words: str) -> tuple[int | None, list[str], Notes]:
        return self.root.patch("--release=13", *words)

    def download(self) -> list[str]:
        code, names, _ = self.run("--download-only")
        assert code == 0, self.root.said
        return names

    def prepare(self, name: str, commands: str, mode: int = 0o755) -> None:
        self.root.write(f"{REPAIRS}/{name}", f"#!/bin/sh\n{commands}\n")
        (self.root.path / REPAIRS.lstrip("/") / name).chmod(mode)

    def with_mariadb(self, result: str) -> None:
        self.root.write("/root/result", result)
        self.root.write("/usr/bin/systemctl", SYSTEMCTL)
        (self.root.path / "usr/bin/systemctl").chmod(0o755)


@pytest.fixture
def guest(root: Root) -> Guest:
    """Debian with pending updates, and the sources of its next release where the job puts them."""
    if 'VERSION_ID="12"' not in root.read("/usr/lib/os-release"):
        root.write("/usr/lib/os-release", 'ID=debian\nVERSION_ID="12"\n')
    root.write("/tmp/kept", "")
    root.shell = ["sh"]
    root.write("/root/apt.sh", release_script().decode())
    root.write(SOURCES, root.read(SOURCES).replace("file:", "copy:"))
    root.write(f"{PLACE}/files{SOURCES}", NEW_SOURCES)
    made = Guest(root)
    made.offer(BASE, WEB, Deb("nanny-demo-new", "1.0-1"))
    return made


def test_the_download_changes_only_its_folder_and_is_all_that_the_installation_needs(guest: Guest) -> None:
    root, before = guest.root, guest.root.digest()
    planned = guest.download()
    after = root.digest()
    assert [path for path in {*before, *after} if before.get(path) != after.get(path) and PLACE[1:] not in path] == []
    guest.offer(Deb("nanny-demo-new", "1.1-1"))
    shutil.rmtree(root.path / MOUNTED_AT.lstrip("/"))
    code, changed, notes = guest.run("--no-refresh")
    assert (code, changed) == (0, planned), root.said
    versions = [root.version(f"nanny-demo-{name}") for name in ("lib", "web", "new")]
    assert versions == ["2.5-1", "2.0-1", "1.0-1"]
    assert "config-files" in root.version("nanny-demo-conf")
    assert notes.system is not None
    assert (notes.system.version, root.read(SOURCES)) == ("13", NEW_SOURCES)


def test_a_script_can_load_a_library_that_is_removed_already(guest: Guest) -> None:
    """The library is a small one of glibc under another name; the loader complains of one that it cannot preload."""
    root, name = guest.root, "libNannyDemoLib.so.1"
    (real,) = root.path.glob("usr/lib/*/libBrokenLocale.so.1")
    path = real.with_name(name)
    postrm = f"#!/bin/sh\nLD_PRELOAD={name} ls /usr/lib/*/{name} /usr/lib/{name} >/root/seen 2>&1\nexit 0\n"
    old = Deb("libdemo1", "1", {str(path.relative_to(root.path)): ""}, scripts={"postrm": postrm})
    install(root, old)
    path.write_bytes(real.read_bytes().replace(b"libBrokenLocale", b"libNannyDemoLib"))
    root.run("ldconfig")
    guest.offer(replace(WEB, version="2.1-1", conflicts="libdemo1"))
    guest.download()
    assert guest.run()[0] == 0, root.said
    gone, *rest = root.read("/root/seen").splitlines()
    assert "No such file" in gone
    assert rest == [f"/usr/lib/{name}"]
    assert not (root.path / "usr/lib" / name).exists()


@pytest.mark.parametrize("held", ["", "linux-*"])
def test_debian_s_defaults_for_the_kernel_are_installed_unless_they_are_held_back(guest: Guest, held: str) -> None:
    guest.offer(Deb("linux-sysctl-defaults", "4.12"))
    assert guest.run("--download-only", f"--exclude=other,{held or 'more'}")[0] == 0, guest.root.said
    code, changed, notes = guest.run("--no-refresh")
    is_told = any("linux-sysctl-defaults was installed" in text for text in notes.notes)
    assert code == 0
    assert ("linux-sysctl-defaults" in changed) == (not held)
    assert is_told == (not held)


@pytest.mark.parametrize("held", ["nanny-demo-w*", "nanny-demo-conf"], ids=["upgraded", "removed"])
def test_a_held_package_that_would_change_refuses_the_download(guest: Guest, held: str) -> None:
    assert guest.run("--download-only", f"--exclude=other,{held}")[0] == REFUSES
    assert f"held back: {held.replace('w*', 'web')}." in guest.root.said


def test_a_pin_that_keeps_the_old_release_refuses_the_download(guest: Guest) -> None:
    guest.root.write("/etc/apt/preferences.d/old", "Package: base-files\nPin: version 13.99\nPin-Priority: -1\n")
    assert guest.run("--download-only")[0] == REFUSES
    assert "would not install the base-files of Debian 13" in guest.root.said


def test_a_repository_that_cannot_be_read_ends_the_download_unless_it_is_skipped(guest: Guest) -> None:
    guest.root.write(f"{PLACE}/files{SOURCES}", f"{NEW_SOURCES}deb [trusted=yes] copy:/srv/gone stable main\n")
    assert guest.run("--download-only")[0] == 100
    assert "/srv/gone" in guest.root.said
    assert guest.run("--download-only", "--skip-repositories")[0] == 0


def test_a_package_that_fails_ends_the_installation_with_its_cause_and_the_changes_so_far(guest: Guest) -> None:
    guest.offer(Deb("nanny-demo-new", "1.1-1", scripts={"postinst": "#!/bin/sh\necho 'no such table' >&2; exit 1\n"}))
    guest.download()
    code, changed, notes = guest.run()
    assert code == 100
    assert "base-files" in changed
    assert notes.ended == ""
    assert "no such table" in guest.root.said
    assert [(one.name, one.line) for one in notes.failed] == [("nanny-demo-new", "no such table")]
    assert notes.interrupted is not None


def test_mariadb_is_stopped_before_any_package_of_the_new_release(guest: Guest) -> None:
    guest.download()
    guest.with_mariadb("success")
    assert guest.run()[0] == 0, guest.root.said
    assert not guest.root.read("/root/stopped-with").startswith("base-files\t13.99\n")


def test_mariadb_that_had_to_be_killed_ends_the_upgrade_with_the_old_sources(guest: Guest) -> None:
    guest.download()
    guest.with_mariadb("timeout")
    assert guest.run()[0] == 100
    assert "mariadb.service did not shut down cleanly" in guest.root.said
    assert NEXT not in guest.root.read(SOURCES)


def needs(name: str, version: str = "1.1-1") -> Deb:
    """Return a package that cannot be configured until the admin has written its new configuration."""
    postinst = f"#!/bin/sh\n[ -e /etc/{name}.new ] || {{ echo 'Unknown setting' >&2; exit 1; }}\n"
    return Deb(name, version, scripts={"postinst": postinst})


def test_repairs_run_when_dpkg_stops_and_once_more_with_all_packages_in_place(guest: Guest) -> None:
    guest.offer(needs("nanny-demo-lib", "3.0-1"))  # it stops the first step, which leaves nanny-demo-new to the second
    guest.prepare("10-lib", "touch /etc/nanny-demo-lib.new")
    guest.prepare("20-new", "echo run >>/root/runs; dpkg-query -W nanny-demo-new")
    guest.prepare("30-old.disabled", "exit 1")
    guest.prepare("20-new.orig", "exit 1")
    planned = guest.download()
    code, changed, notes = guest.run("--no-refresh")
    assert (code, changed, notes.interrupted) == (0, planned, None), guest.root.said
    assert (guest.root.read("/root/runs"), guest.root.version("nanny-demo-web")) == ("run\nrun\n", "2.0-1")
    assert "Prepared repairs have run: 10-lib, 20-new." in notes.notes
    assert notes.has_run_repairs


def test_a_repair_that_fails_at_last_fails_the_upgrade_with_its_last_line(guest: Guest) -> None:
    guest.prepare("venv", "echo 'No module named pip'; exit 3")
    guest.download()
    code, _, notes = guest.run()
    assert (code, notes.interrupted) == (REPAIR_FAILED, None)
    assert "the repair venv failed: it ended with exit code 3 (No module named pip)." in guest.root.said


@pytest.mark.parametrize(("mode", "words"), [(0o644, "it is not executable"), (0o757, "another user than root")])
def test_a_repair_that_cannot_run_refuses_the_download(guest: Guest, mode: int, words: str) -> None:
    guest.prepare("mail", "true", mode)
    assert guest.run("--download-only")[0] == REFUSES
    assert f"the repair {REPAIRS}/mail cannot run: {words}" in guest.root.said


def test_a_repair_with_a_byte_order_mark_refuses_the_download(guest: Guest) -> None:
    guest.prepare("mail", "true")
    guest.root.write(f"{REPAIRS}/mail", "\N{BYTE ORDER MARK}#!/bin/sh\ntrue\n")  # it keeps its mode
    assert guest.run("--download-only")[0] == REFUSES
    assert "it begins with a byte order mark" in guest.root.said


def test_an_installation_is_resumed_after_a_repair_by_hand_and_reports_all_its_changes(guest: Guest) -> None:
    guest.offer(needs("nanny-demo-lib", "3.0-1"), needs("nanny-demo-new"))
    guest.prepare("useless", "echo run >>/root/runs")
    planned = guest.download()
    assert guest.run()[0] == 100
    assert guest.root.read("/root/runs").count("run") <= 2  # no further round once nothing changes
    guest.root.write("/etc/nanny-demo-lib.new", "")
    code, _, notes = guest.run("--resume")
    assert (code, notes.interrupted and "nanny-demo-new" in notes.interrupted.what) == (100, True), guest.root.said
    guest.root.write("/etc/nanny-demo-new.new", "")
    code, changed, notes = guest.run("--resume")
    assert (code, changed, notes.interrupted) == (0, planned, None), guest.root.said
