"""The shipped apt script on each Debian that is still met, in a process namespace of its own, under three shells."""

import os
from dataclasses import dataclass, field
from pathlib import Path

from nanny_ops.lab.guests import demo_guest
from nanny_ops.lab.images.apt_repository import OFFERED
from nanny_ops.lab.images.image import cache_dir, debian_image
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.machine.packages.note import Notes, read
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.protocol.logic.package_list import parse
from tests.support.machines.tree import tree_hash

ALL = sorted(deb.name for deb in OFFERED)
RELEASES = {"bullseye": ["sh"], "bookworm": ["/busybox", "ash"], "trixie": ["bash"]}
#: What a dry run keeps for the next run.
KEPT = "var/tmp/nanny-apt-cache"
#: What else it may touch: its own folder came and went there.
VOLATILE = ("var/tmp",)


@dataclass
class Root:
    """One Debian's root and the shell that runs the script in it."""

    path: Path
    shell: list[str]
    #: The last line of stderr, which becomes an order's reason.
    said: str = ""
    #: All of the last run's stdout.
    printed: str = ""
    #: The script's variables beside PATH.
    environment: dict[str, str] = field(default_factory=dict)

    def start(self, *words: str) -> ProcessResult:
        """Run the script, which need not reach its end."""
        spaces = ["unshare", "--mount", "--pid", "--fork", f"--mount-proc={self.path}/proc"]
        argv = [*spaces, "chroot", str(self.path), *self.shell, "/root/apt.sh", *words]
        return run(argv, timeout=100, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", **self.environment})

    def patch(self, *words: str) -> tuple[int | None, list[str], Notes]:
        """Run the script: its exit code, the packages it names, and its notes."""
        done = self.start(*words)
        self.said = (done.stderr.decode().splitlines() or [""])[-1]
        self.printed = done.stdout.decode(errors="replace")
        return done.exit_code, sorted(one.name for one in parse(done.stdout)), read(done.stdout)

    def run(self, text: str) -> ProcessResult:
        """Run shell text inside."""
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"}
        return run(["chroot", str(self.path), "sh", "-c", text], timeout=100, env=environment)

    def version(self, name: str) -> str:
        """Return which version of a package is installed, with a word for any state but a good one."""
        told = self.run(f"dpkg-query -W -f='${{Version}} ${{Status}}' {name}").stdout.decode()
        return told.removesuffix(" install ok installed")

    def write(self, path: str, text: str) -> None:
        """Write a file inside."""
        target = self.path / path.lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        target.write_text(text)

    def read(self, path: str) -> str:
        """Read a file inside."""
        return (self.path / path.lstrip("/")).read_text()

    def digest(self) -> dict[str, str]:
        """Map each path to its kind, owner, rights, time of change and content."""
        found = tree_hash(self.path, (KEPT,), times=True)
        return {path: digest for path, digest in found.items() if path not in VOLATILE}


def image_of(suite: str) -> Path:
    cache = cache_dir(dict(os.environ))
    if suite == "bookworm":
        return demo_guest.prepared_image(cache)
    base = machine_image(cache, suite) if suite == "trixie" else debian_image(cache, suite=suite)
    return demo_guest.prepared_image(cache, base=base)
