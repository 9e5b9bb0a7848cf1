"""A SIMULATED guest: a directory and a table of packages, for machines without root or LXC.

It runs the shipped apt script against simulated apt and dpkg. It proves nothing about a real container: programs run on
this host (as nobody, if the lab is root's), without namespaces, and absolute paths in their arguments are rewritten
into the directory. Absolute paths inside a script are not. It sees this host's processes and ports, unless
:meth:`SimulatedGuest.simulate_proc` gives it its own; the package ``sealed`` hides the rest of this host.
"""

import base64
import errno
import gzip
import json
import os
import re
import shutil
import time
import uuid
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from nanny_ops.errors import MachineError

#: Directories of the guest that exist in its directory; all other absolute paths mean this host's.
OWN = ("etc", "opt", "root", "run", "srv", "tmp", "var")
NOBODY = 65534
#: Tools of this host that a simulated guest may run by name; apt, dpkg, systemctl and the like are not among them.
TOOLS = (
    "awk basename bash cat chmod chown cmp comm cp cut date dash dirname echo env false find flock getent grep head "
    "hostname id ln ls mawk md5sum mkdir mkfifo mktemp mv nohup nproc od pgrep pkill ps printf pwd readlink rm rmdir "
    "sed seq setsid sh sha256sum sha512sum sleep sort stat tail tar tee test timeout touch tr true uname uniq wc "
    "dd du sync tty which whoami xargs"
)
#: After a backslash, a slash belongs to a pattern of awk or sed.
_ABSOLUTE = re.compile(rf"(?<![\\\w./-])/({'|'.join(OWN)})(?=[/\s;:,\"')&|<>]|$)")
_PROC = re.compile(r"(?<![\\\w./-])/proc(?=[/\s\"]|$)")
#: The file that marks a sealed guest. It has the time at which its kernel has booted, in seconds since the epoch.
SEALED = "var/lib/simulated/sealed"
#: A sealed guest shares only programs and devices with this host. A script may have put its own root before a path.
_OF_SEALED = (*OWN, "boot", "home", "lib", "mnt", "proc", "snap", "sys", "usr/lib", "usr/local", "usr/share")
_SEALED_PATH = re.compile(
    rf"(?:\$\{{(?:NANNY_ROOT|root):-\}}|(?<![\\\w./}}-]))/({'|'.join(_OF_SEALED)})(?=[/\s;:,\"')&|<>]|$)"
)
#: A script that is sent compressed; its paths can be rewritten only once it is unpacked.
_PACKED = re.compile(r'eval "\$\(echo ([A-Za-z0-9+/=]+) \| base64 -d \| gzip -dc \|\| echo exit 127\)"')
#: Runs a program, and passes both its outputs through the sed script in ``$0``.
_FILTER = 'set -o pipefail; { "$@" 2>&1 >&3 3>&- | sed -u "$0" >&2 3>&-; } 3>&1 | sed -u "$0"'
#: The shipped scripts read a system's files below NANNY_ROOT, which must outlast an emptied environment.
_ENV = """#!/bin/sh
if [ "$1" = -i ]; then
  shift
  set -- -i "NANNY_ROOT=$NANNY_ROOT" "$@"
fi
exec /usr/bin/env "$@"
"""
OS_RELEASE = """PRETTY_NAME="Debian GNU/Linux 12 (bookworm) [simulated guest]"
NAME="Debian GNU/Linux"
VERSION_ID="12"
VERSION_CODENAME=bookworm
ID=debian
VARIANT="simulated"
"""


@dataclass(frozen=True)
class Package:
    """One line of the table; ``candidate`` is the newest version offered."""

    name: str
    installed: str
    candidate: str
    security: bool = False


@dataclass(frozen=True)
class SimulatedGuest:
    """One simulated guest below ``directory``: its files in ``root``, its power in ``state.json``."""

    directory: Path
    vmid: int

    @property
    def rootfs(self) -> Path:
        """Return the directory that serves as its file system."""
        return self.directory / "root"

    @property
    def table(self) -> Path:
        """Return the table of packages: name, installed, candidate, security or ``-``, separated by tabs."""
        return self.rootfs / "var/lib/simulated/packages.tsv"

    @property
    def is_sealed(self) -> bool:
        """Return whether it has a system of its own."""
        return (self.rootfs / SEALED).exists()

    def kernel_uptime(self) -> float:
        """Return the seconds for which the kernel of a sealed guest has run."""
        return time.time() - float((self.rootfs / SEALED).read_text())

    def create(self, hostname: str, packages: list[Package], stand_ins: Path) -> None:
        """Create the directories and the simulated apt and dpkg."""
        for relative in (*OWN, "var/log", "var/tmp", "var/lib/simulated", "var/lib/dpkg", "var/lib/apt/lists"):
            (self.rootfs / relative).mkdir(parents=True, exist_ok=True)
        (self.rootfs / "etc/hostname").write_text(hostname + "\n")
        (self.rootfs / "etc/os-release").write_text(OS_RELEASE)
        (self.rootfs / "etc/passwd").write_text("root:x:0:0:root:/root:/bin/sh\nnobody:x:65534:65534::/:/bin/false\n")
        (self.rootfs / "etc/group").write_text("root:x:0:\nnogroup:x:65534:\n")
        (self.rootfs / "var/log/syslog").touch()
        self.write_packages(packages)
        self._fill_bin(stand_ins)
        self._give_to_nobody()

    def simulate_proc(self, processes: Mapping[int, str]) -> None:
        """Give it a ``/proc`` with these programs by process ID, and without sockets.

        The shipped scripts then read its files alone, and a health check asks no server of this host.
        """
        files = {"proc/net/tcp": "", "proc/sys/kernel/random/boot_id": f"{uuid.uuid4()}\n"}
        files["proc/sys/kernel/random/uuid"] = f"{uuid.uuid4()}\n"
        files["run/systemd/container"] = "simulated\n"  # so that this host's kernel is not reported as its own
        for pid, program in {1: "init", **processes}.items():
            files[f"proc/{pid}/stat"] = f"{pid} ({program}) S{' 0' * 49}\n"
            files[f"proc/{pid}/comm"] = f"{program}\n"
            files[f"proc/{pid}/cgroup"] = "0::/\n"
            files[f"proc/{pid}/maps"] = ""
        for name, text in files.items():
            path = self.rootfs / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(text)
        self.add_program("env", _ENV)
        self._give_to_nobody()

    def add_program(self, name: str, script: str) -> None:
        """Give it a program, in place of a tool of this host with that name."""
        path = self.directory / "bin" / name
        path.unlink(missing_ok=True)
        path.write_text(script)
        path.chmod(0o755)

    def name_release(self) -> None:
        """Let apt tell that the updates are the distribution's own, so that they may be downgraded automatically."""
        self.table.with_name("codename").write_text("bookworm\n")

    def write_packages(self, packages: list[Package]) -> None:
        """Replace the table of packages."""
        rows = (f"{p.name}\t{p.installed}\t{p.candidate}\t{'security' if p.security else '-'}\n" for p in packages)
        self.table.write_text("".join(rows))
        if self.is_sealed:  # a patch saves only packages that have a list of files
            for package in packages:
                (self.rootfs / f"var/lib/dpkg/info/{package.name}.list").touch()

    def packages(self) -> list[Package]:
        """Return the current table of packages."""
        rows = (line.split("\t") for line in self.table.read_text().splitlines())
        return [Package(name, installed, candidate, kind == "security") for name, installed, candidate, kind in rows]

    def pid(self) -> int | None:
        """Return a number in place of a process id while it runs, None otherwise."""
        return None if self._since() is None else 1

    def uptime(self) -> int:
        """Return the seconds since it was started, 0 when it does not run."""
        since = self._since()
        return 0 if since is None else max(0, int(time.time() - since))

    def start(self) -> None:
        """Record that it runs."""
        if self.is_sealed:
            self._boot()
        self._write_state(time.time())

    def stop(self) -> None:
        """Record that it does not run."""
        self._write_state(None)

    def shutdown(self, timeout: float) -> bool:
        """Stop it; within any ``timeout`` of at least 0 seconds."""
        self.stop()
        return timeout >= 0

    def destroy(self) -> None:
        """Remove its directory."""
        shutil.rmtree(self.directory, ignore_errors=True)

    def keep(self, name: str) -> None:
        """Save a copy of its files."""
        shutil.copytree(self.rootfs, self.directory / "kept" / name, symlinks=True)

    def restore(self, name: str) -> None:
        """Restore the saved files."""
        shutil.rmtree(self.rootfs)
        shutil.copytree(self.directory / "kept" / name, self.rootfs, symlinks=True)
        self._give_to_nobody()

    def clone(self, name: str, other: "SimulatedGuest") -> None:
        """Make another guest of its saved files, or of its present ones if none are saved under ``name``."""
        source = self.directory / "kept" / name if name and self.has_kept(name) else self.rootfs
        shutil.copytree(source, other.rootfs, symlinks=True)
        shutil.copytree(self.directory / "bin", other.directory / "bin", symlinks=True)
        other._give_to_nobody()

    def has_kept(self, name: str) -> bool:
        """Return whether there is such a copy."""
        return (self.directory / "kept" / name).is_dir()

    def drop(self, name: str) -> None:
        """Delete the saved files."""
        shutil.rmtree(self.directory / "kept" / name, ignore_errors=True)

    def enter(self) -> None:
        """Become nobody, if this process is root's; paths are rewritten by :meth:`resolve`."""
        if os.getuid() == 0:
            os.setegid(NOBODY)
            os.seteuid(NOBODY)

    def leave(self, outside: int) -> None:
        """Become root again, if this process is root's, in the directory of the descriptor ``outside``."""
        os.fchdir(outside)
        if os.getuid() == 0:
            os.seteuid(0)
            os.setegid(0)

    def resolve(self, path: str) -> str:
        """Return where a path of the guest is on this host. Raises MachineError if it would lead out."""
        root = self.rootfs.resolve()
        place = (root / path.lstrip("/")).parent.resolve() / Path(path).name
        if not place.is_relative_to(root):
            raise MachineError(f"{path} leads out of the simulated guest {self.vmid}.")
        return str(place) + ("/" if path.endswith("/") else "")

    def replace_process(self, argv: list[str], *, keep_env: bool) -> NoReturn:
        """Replace this process by ``argv``, its own absolute paths rewritten into the guest's directory."""
        own = {
            "PATH": str(self.directory / "bin"),
            "HOME": str(self.rootfs / "root"),
            "TMPDIR": str(self.rootfs / "tmp"),
        }
        marks = {"SIMULATED_GUEST": str(self.vmid), "SIMULATED_ROOT": str(self.rootfs)}
        if self._has_proc:
            marks["NANNY_ROOT"] = str(self.rootfs)
        if not argv[0]:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        rewritten = [self.rewrite(argument) for argument in argv]
        if self.is_sealed:  # its output names paths as the guest knows them
            prefix = re.sub(r"[][\\.*^$|]", r"\\\g<0>", str(self.rootfs))
            rewritten = ["bash", "--norc", "-c", _FILTER, f"s|{prefix}||g", *rewritten]
        os.chdir(self.rootfs)
        if os.geteuid() == 0:
            os.setgroups([])
            os.setgid(NOBODY)
            os.setuid(NOBODY)
        os.environ.update(own)
        os.execvpe(rewritten[0], rewritten, {**(os.environ if keep_env else {}), **own, **marks})

    def rewrite(self, argument: str) -> str:
        """Return an argument with the absolute paths of the guest's own directories made to point there."""
        if argument.startswith("PATH=") and "\n" not in argument:  # a setting, and no program that begins with one
            return f"PATH={self.directory / 'bin'}"
        if packed := _PACKED.fullmatch(argument):
            argument = gzip.decompress(base64.b64decode(packed[1])).decode()
        if self.is_sealed:
            return _SEALED_PATH.sub(lambda match: f"{self.rootfs}/{match[1]}", argument)
        argument = _ABSOLUTE.sub(lambda match: f"{self.rootfs}/{match[1]}", argument)
        if self._has_proc:
            return _PROC.sub(f"{self.rootfs}/proc", argument)
        return argument.replace("$root/var/log", f"{self.rootfs}/var/log")  # or a check would count this host's errors

    @property
    def _has_proc(self) -> bool:
        return (self.rootfs / "proc").is_dir()

    def _boot(self) -> None:
        """Begin another boot, which only init and the services with a PID file are part of."""
        services = {"1", *(path.read_text().strip() for path in self.rootfs.glob("run/*.pid"))}
        for process in self.rootfs.glob("proc/[0-9]*"):
            if process.name not in services:
                shutil.rmtree(process)
        started = round(self.kernel_uptime() * 100)
        (self.rootfs / "proc/1/stat").write_text(f"1 (init) S{' 0' * 18} {started}{' 0' * 30}\n")
        (self.rootfs / "proc/sys/kernel/random/boot_id").write_text(f"{uuid.uuid4()}\n")

    def _since(self) -> float | None:
        state = self.directory / "state.json"
        since = json.loads(state.read_text())["since"] if state.is_file() else None
        return None if since is None else float(since)

    def _write_state(self, since: float | None) -> None:
        fresh = self.directory / f"state.json.{os.getpid()}"
        fresh.write_text(json.dumps({"simulated": True, "since": since}))
        fresh.replace(self.directory / "state.json")

    def _fill_bin(self, stand_ins: Path) -> None:
        directory = self.directory / "bin"
        directory.mkdir(exist_ok=True)
        for tool in TOOLS.split():
            if executable := shutil.which(tool):
                (directory / tool).symlink_to(executable)
        for script in stand_ins.iterdir():
            shutil.copy(script, directory / script.name)
            (directory / script.name).chmod(0o755)

    def _give_to_nobody(self) -> None:
        if os.geteuid() == 0:
            for path in (self.rootfs, *self.rootfs.rglob("*")):
                os.chown(path, NOBODY, NOBODY, follow_symlinks=False)
