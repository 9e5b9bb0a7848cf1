"""A real container with one package manager, and a signed HTTP repository that drops each superseded version.

The containers are Debian under another name, without dpkg and Perl; that of apk has BusyBox for all usual tools.
No Debian package has apk, so its tests run only with the static programs that ``NANNY_TEST_APK`` names, like a PATH.
"""

import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.machine.packages import note
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.targets.target import MAX_ARGUMENTS_OF_VM
from nanny_ops.patch_scripts.assembled import assembled
from tests.e2e.foreign import PATH, Said
from tests.integration.downgrades.managers import packages
from tests.integration.downgrades.managers.image import KEY, package_image
from tests.integration.downgrades.managers.packages import Package

SAVED = "var/cache/nanny-saved-packages"
_FOLDER = "usr/share/repository/v3.21/main"
_URL = "http://127.0.0.1:8000/v3.21/main"
#: The description of an index of Alpine.
_TAG = "v3.21.2-4-g1a2b3c4"
_REPOSITORY = f"[lab]\nname=lab\nbaseurl={_URL}\ngpgcheck=1\nrepo_gpgcheck=0\ngpgkey=file://{KEY}\nenabled=1\n"
_BUSYBOX = (
    "awk sed grep find stat du df xargs sort cut tr head od ls cp mv rm ln touch paste timeout date sha256sum "
    "readlink tar mktemp sh"
)
_BUILD = """
mkdir -p /root/new && cd /root/new
for spec in *.spec; do
    rpmbuild -bb --quiet --target "${spec%%-*}" --define '_topdir /root/build' --define '_rpmdir /root/new' "$spec"
done
rpmsign --addsign */*.rpm >/dev/null; gpgconf --kill all; mv */*.rpm "$1"; rm -r /root/new
"""


@dataclass(frozen=True)
class Manager:
    """A package manager, with the commands that a guest's admin uses."""

    label: str
    script: str
    suite: str
    release: str
    install: str
    upgrade: str
    hold: str
    #: Of apk: the program on this machine.
    program: str = ""

    @property
    def is_rpm(self) -> bool:
        return not self.program


_DNF = {
    "script": "dnf",
    "release": 'ID=rocky\nID_LIKE="rhel centos fedora"\nVERSION_ID=9.4\n',
    "install": "dnf -y --refresh install",
    "upgrade": "dnf -y --refresh upgrade",
}
DNF = (
    Manager("dnf4", suite="trixie", hold="dnf versionlock add", **_DNF),
    Manager("dnf5", suite="forky", hold="dnf versionlock add", **_DNF),
)
ZYPPER = Manager(
    "zypper",
    "zypper",
    "trixie",
    'ID="opensuse-leap"\nID_LIKE="suse opensuse"\nVERSION_ID="15.6"\n',
    "zypper -n refresh --force && zypper -n install",
    "zypper -n refresh --force && zypper -n update",
    "zypper -n addlock",
)
APK = tuple(
    Manager(
        Path(program).name,
        "apk",
        "trixie",
        "ID=alpine\nVERSION_ID=3.21.2\n",
        "apk -U add",
        "apk -U upgrade",
        """hold() { apk add "$1=$(grep -x -A 1 "P:$1" /lib/apk/db/installed | sed -n s/^V://p)"; }; hold""",
        program,
    )
    for program in filter(None, os.environ.get("NANNY_TEST_APK", "").split(os.pathsep))
)
RPM = (*DNF, ZYPPER)
MANAGERS = (*RPM, *APK)


@dataclass(frozen=True)
class Guest:
    """The container; it also serves as the target of the job's queries."""

    max_arguments = MAX_ARGUMENTS_OF_VM
    container: Container
    manager: Manager

    @property
    def root(self) -> Path:
        return self.container.rootfs

    def prepare(self) -> None:
        """Make the container one of its distribution, before its start."""
        (self.root / "etc/os-release").unlink()
        self.write("etc/os-release", self.manager.release)
        self.write("root/patch.sh", assembled(f"{self.manager.script}.sh").decode())
        (self.root / _FOLDER / "x86_64").mkdir(parents=True)
        if self.manager.is_rpm:
            self.write("etc/yum.repos.d/lab.repo", _REPOSITORY)
            self.write("etc/zypp/repos.d/lab.repo", f"{_REPOSITORY}pkg_gpgcheck=1\n")
            self.write("etc/dnf/dnf.conf", "[main]\ngpgcheck=1\nlocalpkg_gpgcheck=1\nbest=True\n")
            if self.manager.label == "dnf5":
                (self.root / "usr/bin/dnf").symlink_to("dnf5")
                (self.root / "etc/dnf/libdnf5-plugins/local.conf").unlink()  # it would keep every package
            return
        for program in ("rpm", "dnf", "zypper"):
            (self.root / "usr/bin" / program).unlink()
        for tool in _BUSYBOX.split():
            (self.root / "usr/local/sbin" / tool).symlink_to("/usr/bin/busybox")
        shutil.copy(self.manager.program, self.root / "usr/bin/apk")
        self.write("etc/apk/repositories", f"{_URL}\n")
        self.write("etc/apk/arch", "x86_64\n")
        (self.root / "etc/apk/keys").mkdir()
        public = self.root / "etc/apk/keys/lab.rsa.pub"
        for words in (["genrsa", "-out", self._key, "2048"], ["rsa", "-in", self._key, "-pubout", "-out", public]):
            subprocess.run(["openssl", *words], capture_output=True, check=True)

    def boot(self) -> None:
        """Start what the init of a real guest would."""
        self.sh("ip link set lo up; busybox httpd -p 127.0.0.1:8000 -h /usr/share/repository")
        if not self.manager.is_rpm:
            self.sh("apk --no-network add --initdb 2>/dev/null")

    def command(self, argv: list[str], seconds: float = 240) -> ProcessResult:
        where = ["--lxcpath", str(self.container.path), "--name", self.container.name]
        environment = ["--clear-env", "--set-var", f"PATH={PATH}", "--set-var", "HOME=/root"]
        return run(["lxc-attach", *where, *environment, "--", *argv], timeout=seconds, cap=1 << 20)

    def sh(self, text: str, *words: str) -> str:
        """Run a script that must succeed, and return its output."""
        done = self.command(["sh", "-e", "-c", text, "sh", *words])
        assert done.exit_code == 0, (text, done.stdout[-2000:].decode(), done.stderr[-2000:].decode())
        return done.stdout.decode().strip()

    def write(self, path: str, content: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(content)

    def version(self, revision: int | str, upstream: str = "1.0") -> str:
        return (packages.rpm_version if self.manager.is_rpm else packages.apk_version)(revision, upstream)

    def offer(self, *offered: Package, keeps_old: bool = False, description: str = _TAG) -> None:
        """Publish packages in the place of their earlier versions."""
        folder = self.root / _FOLDER / "x86_64"
        if not keeps_old:
            self._drop(*(one.name for one in offered))
        for number, one in enumerate(offered):
            if self.manager.is_rpm:
                self.write(f"root/new/{one.arch}-{number}.spec", packages.spec(one))
            else:
                file = folder / f"{one.name}-{self.version(one.revision, one.upstream)}.apk"
                file.write_bytes(packages.apk(one, self._key))
        if self.manager.is_rpm:
            self.sh(_BUILD, f"/{_FOLDER}/x86_64")
        self._index(description)

    def advise(self, *fixes: Package) -> None:
        """Publish a security advisory for each package, until the next change of the repository."""
        self.write("root/updateinfo.xml", f"<updates>{''.join(map(packages.advisory, fixes))}</updates>")
        self.sh(f"modifyrepo_c --compress-type=gz /root/updateinfo.xml /{_FOLDER}/repodata")

    def use_folder(self) -> None:
        """Let the package manager read the repository from its folder, as from a mounted mirror."""
        for name in ("etc/yum.repos.d/lab.repo", "etc/zypp/repos.d/lab.repo"):
            self.write(name, _REPOSITORY.replace(_URL, f"file:///{_FOLDER}"))
        self.write("etc/apk/repositories", f"/{_FOLDER}\n")

    def withdraw(self, *names: str) -> None:
        """Remove packages from the repository."""
        self._drop(*names)
        self._index()

    def install(self, *installed: Package) -> None:
        """Publish packages, and install them as the admin would, with the base system."""
        base = Package("filesystem", 1, files={"/usr/share/filesystem": "base"})
        self.offer(base, *installed)
        names = {base.name: "", **{one.name: "" for one in installed if one.arch != "i686"}}
        self.sh(f"{self.manager.install} {' '.join(names)}")

    def revisions(self) -> dict[str, str]:
        """Return the revision of each installed package; two versions are joined by a plus."""
        if self.manager.is_rpm:
            rows = self.sh("rpm -qa --qf '%{NAME} %{RELEASE}\\n' | sed 's/.el9_4//' | sort")
        else:
            rows = self.sh(
                "awk -F : '/^P:/ { name = $2 } /^V:/ { sub(/.*-r/, \"\"); print name, $0 }' /lib/apk/db/installed"
            )
        found: dict[str, str] = {}
        for name, revision in map(str.split, rows.splitlines()):
            if name not in ("gpg-pubkey", "filesystem", ".nanny-ops-pins"):
                found[name] = f"{found[name]}+{revision}" if name in found else revision
        return found

    def saved(self) -> list[str]:
        """Return the saved files, without the packager's part of their versions, such as ``shop 1``."""
        files = [path for path in (self.root / SAVED).glob("*/*") if path.suffix in (".rpm", ".apk")]
        words = [(path.stem.partition("_")[0], path.stem.rpartition("-")[2].lstrip("r")) for path in files]
        return sorted(f"{name.replace('@', '_')} {revision.replace('.el9_4', '')}" for name, revision in words)

    def patch(self, *words: str) -> Said:
        """Run the shipped script to its end."""
        done = self.command(["sh", "/root/patch.sh", *words])
        stdout, stderr, notes = done.stdout.decode(), done.stderr.decode(), note.read(done.stdout)
        listed = json.loads(stdout.splitlines()[-1]) if done.exit_code in range(128) else []
        shown = "\n".join(line for line in stdout.splitlines() if '"kind":"profile"' not in line)
        left = {one.name: one.why for one in notes.left}
        return Said(done.exit_code, listed, notes, shown + stderr, (stderr.splitlines() or [""])[-1], left)

    @property
    def _key(self) -> Path:
        return self.root / "root/lab.rsa"

    def _drop(self, *names: str) -> None:
        for path in {path for name in names for path in (self.root / _FOLDER).glob(f"x86_64/{name}-[0-9]*")}:
            path.unlink()

    def _index(self, description: str = _TAG) -> None:
        if self.manager.is_rpm:
            self.sh(f"createrepo_c -q --general-compress-type=gz /{_FOLDER}")
            return
        index = self.root / _FOLDER / "x86_64/APKINDEX.tar.gz"
        self.sh(f"cd /{_FOLDER}/x86_64; apk index -q -d '{description}' -o APKINDEX.tar.gz *.apk")
        index.write_bytes(packages.signed(index.read_bytes(), self._key))
        for cached in self.root.glob("var/cache/apk/APKINDEX.*"):  # apk does not ask twice within one second
            os.utime(cached, (time.time() - 60,) * 2)


@contextmanager
def running(place: Path, manager: Manager) -> Iterator[Guest]:
    """Yield a new guest with an empty repository."""
    guest = Guest(Container("guest", place), manager)
    guest.container.create(package_image(cache_dir(dict(os.environ)), manager.suite), "guest")
    try:
        guest.prepare()
        guest.container.start()
        guest.boot()
        yield guest
    finally:
        guest.container.destroy()


def back(patch: Said, *names: str) -> list[str]:
    """Return the options with which a job would downgrade some packages of a patch or a downgrade."""
    saved = [patch.notes.saved[name] for name in names]
    return [
        f"--downgrade={one.package.name}={one.package.version}={one.package.old_version}={one.sha256}" for one in saved
    ]


def each(*managers: Manager) -> pytest.MarkDecorator:
    """Return the mark that runs a test for these package managers, by default for all."""
    return pytest.mark.parametrize("manager", managers or MANAGERS, ids=lambda manager: manager.label)
