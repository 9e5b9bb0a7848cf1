"""What a dry run keeps for the next run saves work, and never changes an answer."""

import fcntl
import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from nanny_ops.lab.images.apt_repository import SUITES, AptRepository
from nanny_ops.lab.images.deb import Deb
from nanny_ops.lab.images.image import must
from tests.integration.debian_root import ALL, KEPT, Root
from tests.support.processes import TIME_LIMIT
from tests.support.signed_repository import Signer, served

pytestmark = pytest.mark.lxc

KEYRING, SOURCES = "usr/share/keyrings/lab.gpg", "/etc/apt/sources.list.d/nanny-demo.list"
COUNTING = '#!/bin/sh\necho "{program} $*" >>/root/calls\nexec /usr/lib/counted/{program} "$@"\n'


def without(*names: str) -> list[str]:
    return [name for name in ALL if name.removeprefix("nanny-demo-") not in names]


@dataclass
class Guest:
    """A Debian whose signed repository is served by HTTP, and whose runs of apt are noted."""

    root: Root
    folder: Path
    log: Path
    signer: Signer
    published: int = 0

    def publish(self, *debs: Deb, old: str = "", new: str = "") -> None:
        """Sign the repository anew, with further packages or a change in its Release files."""
        AptRepository(self.folder).add(*debs)
        self.published += 1
        for release in self.folder.glob("dists/*/Release"):
            release.write_text(release.read_text().replace(old, new))
            self.signer.sign(release)
        for file in self.folder.glob("dists/**/*"):  # HTTP knows only whole seconds
            os.utime(file, (1_767_300_000 + self.published,) * 2)

    def patch(self, *words: str) -> tuple[int | None, list[str]]:
        """Run the script, and forget what earlier runs have asked for."""
        self.log.write_text("")
        self.root.write("/root/calls", "")
        code, names, self.notes = self.root.patch(*words)
        return code, names

    def check(self, *words: str) -> list[str]:
        """Return what a dry run plans."""
        code, names = self.patch("--dry-run", *words)
        assert code == 0, self.root.said
        return names

    @property
    def calls(self) -> list[str]:
        return self.root.read("/root/calls").splitlines()

    @property
    def simulations(self) -> int:
        return sum(" -s " in call for call in self.calls)

    @property
    def fetched(self) -> list[str]:
        """Return the indexes and Release files that the last run has downloaded."""
        return [line for line in self.log.read_text().splitlines() if "/dists/" in line and '" 200 ' in line]

    @property
    def kept(self) -> Path:
        return self.root.path / KEPT


@pytest.fixture
def guest(root: Root, tmp_path: Path) -> Iterator[Guest]:
    guest = Guest(root, root.path / "srv/nanny-repo", tmp_path / "requests", Signer())
    guest.publish()
    (root.path / KEYRING).write_bytes(guest.signer.keyring())
    (root.path / "usr/lib/counted").mkdir()
    for program in ("apt", "apt-get", "apt-cache", "apt-mark"):
        shutil.move(root.path / "usr/bin" / program, root.path / "usr/lib/counted")
        root.write(f"/usr/bin/{program}", COUNTING.format(program=program))
        (root.path / "usr/bin" / program).chmod(0o755)
    with served(guest.folder, guest.log) as url:
        root.write(SOURCES, "".join(f"deb [signed-by=/{KEYRING}] {url} {suite} main\n" for suite in SUITES))
        yield guest


def test_nothing_is_fetched_or_simulated_twice(guest: Guest) -> None:
    assert (guest.check(), guest.simulations, len(guest.fetched)) == (ALL, 1, 4)
    assert (guest.notes.reboot_required, guest.notes.notes) == (False, [])
    assert (guest.kept.stat().st_uid, guest.kept.stat().st_mode & 0o777) == (0, 0o700)
    assert not list((guest.root.path / "var/lib/apt/lists").glob("127.*")), "the system's apt has got nothing"

    guest.root.write("/run/reboot-required", "")
    guest.root.write("/run/reboot-required.pkgs", "libc6\n")
    assert (guest.check(), guest.fetched, guest.notes.reboot_required) == (ALL, [], True)
    assert [call.split()[-1] for call in guest.calls] == ["update"]

    assert (guest.patch(), guest.simulations, guest.fetched) == ((0, ALL), 0, [])
    binary = [path.name for path in (guest.root.path / "var/cache/apt").glob("*.bin")]
    assert binary == ["srcpkgcache.bin"], "the binary cache is left to whoever needs it next"
    assert guest.root.run("apt-cache policy nanny-demo-web").stdout.count(b"http://127.0.0.1") == 1
    assert (guest.check(), guest.simulations, guest.fetched) == ([], 1, [])


def test_downloads_are_verified_after_a_kept_plan(guest: Guest) -> None:
    guest.root.run("apt-mark auto nanny-demo-lib")
    archive = next(guest.folder.glob("pool/main/nanny-demo-conf_*"))
    archive.write_bytes(archive.read_bytes()[::-1])

    assert guest.check() == ALL
    assert guest.patch() == (4, without("conf"))
    assert "Hash Sum mismatch" in guest.root.said
    assert b"nanny-demo-lib" in guest.root.run("apt-mark showauto").stdout


def test_cached_plan_is_invalidated_by_any_input_change(guest: Guest) -> None:
    root = guest.root
    assert guest.check() == ALL
    assert guest.check("--exclude=nanny-demo-conf") == without("conf")
    root.run("apt-mark hold nanny-demo-tls")
    assert (guest.check(), [left.why for left in guest.notes.left]) == (without("tls"), ["held"])
    assert (guest.check(), [left.why for left in guest.notes.left], len(guest.calls)) == (without("tls"), ["held"], 1)
    root.write("/etc/apt/preferences.d/old", "Package: nanny-demo-conf\nPin: version 1.0-1\nPin-Priority: 1001\n")
    assert guest.check("--autoremove") == without("tls", "conf")
    root.run("apt-mark auto nanny-demo-conf")
    assert guest.check("--autoremove") == without("tls"), "it is removed"
    root.write("/etc/machine-id", "0123456789abcdef0123456789abcdef\n")
    assert guest.check("--autoremove") == without("tls")
    assert guest.simulations > 0
    guest.publish(Deb("nanny-new", "1"), Deb("nanny-demo-lib", "3", depends="nanny-new"))
    assert (guest.check(), guest.simulations) == ([*without("tls", "conf"), "nanny-new"], 2)
    guest.publish(Deb("nanny-demo-lib", "4"))
    assert guest.patch() == (0, without("tls", "conf"))
    assert root.version("nanny-demo-lib") == "4"


def test_an_index_that_came_under_another_name_replaces_that_of_the_system(guest: Guest) -> None:
    guest.root.write("/etc/apt/apt.conf.d/zz", 'Acquire::GzipIndexes "false";\n')
    guest.root.run("apt-get update")
    guest.root.write("/etc/apt/apt.conf.d/zz", 'Acquire::GzipIndexes "true";\n')
    guest.publish(Deb("nanny-demo-lib", "4"))
    assert guest.check() == ALL
    assert (guest.patch(), guest.root.version("nanny-demo-lib")) == ((0, ALL), "4")


@pytest.mark.parametrize("words", [["--dry-run"], []])
def test_kept_indexes_are_verified_again(guest: Guest, words: list[str]) -> None:
    assert guest.check() == ALL
    (guest.root.path / KEYRING).write_bytes(Signer().keyring())
    assert guest.patch(*words) == (100, [])
    assert "could not be refreshed" in guest.root.said


def test_kept_indexes_expire(guest: Guest) -> None:
    """No file changes when time passes, so the limit is lowered where the script does not look."""
    guest.publish(old="Architectures:", new="Valid-Until: Thu, 01 Jan 2099 00:00:00 UTC\nArchitectures:")
    assert guest.check() == ALL
    program = guest.root.read("/usr/bin/apt-get")
    guest.root.write("/usr/bin/apt-get", program.replace('"$@"', '-o Acquire::Max-ValidTime=1 "$@"'))
    assert (guest.patch("--dry-run"), guest.fetched) == ((100, []), [])
    assert "its index has expired" in guest.root.said


def test_changed_repository_label_is_refused_on_every_cached_check(guest: Guest) -> None:
    guest.root.run("apt-get update")
    assert guest.check() == ALL
    guest.publish(old="Label: Debian-Security", new="Label: Other")
    for words in (["--dry-run"], ["--dry-run"], []):
        assert guest.patch(*words) == (4, without("tls"))
        assert "Label changed" in guest.root.said
    assert guest.simulations == 0


def test_apt_cache_is_ignored_when_corrupt_locked_or_not_owned_by_root(guest: Guest) -> None:
    assert guest.check() == ALL
    for answer in (guest.kept / "answers").iterdir():
        before = answer.stat()
        answer.write_bytes(bytes(before.st_size))  # as after a power failure
        os.utime(answer, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert (guest.check(), len(guest.fetched)) == (ALL, 4)

    seal = (guest.kept / "seal").stat()
    held = os.open(guest.kept, os.O_RDONLY)
    try:
        fcntl.flock(held, fcntl.LOCK_EX)
        assert (guest.check(), len(guest.fetched)) == (ALL, 4)
    finally:
        os.close(held)
    os.chown(guest.kept, 65534, 65534)
    assert (guest.check(), len(guest.fetched)) == (ALL, 4)
    assert (guest.kept / "seal").stat().st_mtime_ns == seal.st_mtime_ns


def test_nothing_is_kept_on_a_disk_that_is_nearly_full(guest: Guest) -> None:
    guest.root.write("/usr/bin/df", "#!/bin/sh\necho disk 1000000 999000 1000 99% /\n")
    guest.root.shell = ["sh"]  # busybox has its own df
    assert guest.check() == ALL
    assert list(guest.kept.iterdir()) == []


def test_cache_is_not_kept_on_tmpfs(guest: Guest) -> None:
    place = guest.kept.parent
    must(["mount", "-t", "tmpfs", "tmpfs", str(place)], TIME_LIMIT)
    try:
        assert guest.check() == ALL
        assert list(guest.kept.iterdir()) == []
    finally:
        must(["umount", str(place)], TIME_LIMIT)


@pytest.mark.parametrize("words", [["--dry-run"], []])
def test_a_mirror_without_the_compressed_index_is_refreshed(guest: Guest, words: list[str]) -> None:
    for file in guest.folder.glob("dists/**/Packages.gz"):
        file.unlink()
    assert (guest.patch(*words), guest.notes.not_refreshed) == ((0, ALL), []), guest.root.said
    assert " 404 " in guest.log.read_text(), "apt has met the error, and gone on"


def test_beside_such_a_mirror_only_the_suite_without_any_index_has_failed(guest: Guest) -> None:
    for file in (*guest.folder.glob("dists/stable/**/*.gz"), *guest.folder.glob("dists/stable-security/**/Packages*")):
        file.unlink()
    assert guest.patch("--dry-run") == (4, without("tls"))
    (failed,) = guest.notes.not_refreshed
    assert " stable-security (404 " in failed
