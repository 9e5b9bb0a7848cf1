"""The real ifupdown2 for a :class:`BootDisk`. The package is only unpacked, and runs only in namespaces of its own."""

import os
import shutil
from pathlib import Path

from nanny_ops.lab.images.image import cache_dir, made_once, must
from tests.fakes.boot_disk import BootDisk

DEADLINE = 300.0
#: Gives the program an empty network, the disk's /etc, and no access to this machine's state, log or kernel modules.
_ISOLATE = """mount -t sysfs sysfs /sys; mount -t tmpfs tmpfs /run; mkdir /run/network
[ ! -d /lib/modules ] || mount -t tmpfs tmpfs /lib/modules
mount --bind "$NANNY_ROOT/etc" /etc
"""


def install(disk: BootDisk) -> None:
    """Give a disk the programs and the settings of Debian's package, which is downloaded on first use."""
    release = Path("/etc/debian_version").read_text().strip().partition(".")[0].replace("/", "-")
    tree = made_once(cache_dir(dict(os.environ)) / f"ifupdown2-debian-{release}", _unpack)
    shutil.copytree(tree / "etc/network", disk.root / "etc/network", dirs_exist_ok=True)
    shutil.copytree("/etc/alternatives", disk.root / "etc/alternatives", symlinks=True)  # for awk
    settings = disk.root / "etc/network/ifupdown2/ifupdown2.conf"
    settings.write_text(settings.read_text().replace("/var/tmp/network", "/run/network"))
    for name in ("ifquery", "ifup"):
        disk.link(f"sbin/{name}", str(tree / "usr/share/ifupdown2/ifupdown2"))


def isolated(setup: str = "") -> tuple[str, ...]:
    """Return a shell for ``BootDisk.shell`` that runs in new namespaces, after the commands of ``setup``."""
    script = f'{_ISOLATE}{setup}\nexec dash "$@"'
    return ("dash", "-c", 'exec "$@"', "sh", "unshare", "--net", "--mount", "dash", "-ec", script, "sh")


def _unpack(tree: Path) -> None:
    tree.mkdir()
    must(["env", "-C", str(tree), "apt-get", "-q", "-o", "APT::Sandbox::User=root", "download", "ifupdown2"], DEADLINE)
    must(["dpkg-deb", "--extract", str(next(tree.glob("*.deb"))), str(tree)], DEADLINE)
    (tree / "usr/share/ifupdown2/__main__.py").chmod(0o755)  # as the package's postinst does
    must(["/usr/bin/python3", "-m", "compileall", "-q", str(tree / "usr/share/ifupdown2")], DEADLINE)
