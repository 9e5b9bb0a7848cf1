"""Debian's kernel with OpenZFS, and the programs for LVM and ZFS, unpacked into a folder; nothing is installed.

Debian ships OpenZFS only as source, so its modules are compiled once for each cache.
"""

import platform
import shutil
from pathlib import Path

from nanny_ops.lab.images.image import configured_mirror, made_once, must

#: Seconds for the downloads, and for the compilation.
FETCH_DEADLINE, BUILD_DEADLINE = 600.0, 3000.0
_PROGRAMS = ("zfsutils-linux", "lvm2", "thin-provisioning-tools", "kmod", "fdisk")
_BUILD = """set -e
cd "$1"/usr/src
objects=$(echo "$PWD"/linux-headers-*-amd64) source=$(echo "$PWD"/linux-headers-*-common)
sed -i "s|/usr/src/|$PWD/|" "$objects/Makefile"
cd zfs-*
export KCFLAGS=-g0
./configure --with-config=kernel --with-linux="$source" --with-linux-obj="$objects"
make -C module -j"$(nproc)"
find module -name '*.ko' -exec cp -t "$2" {} +
"""


def tree(cache: Path) -> Path:
    """Return the folder with ``boot`` and ``usr``, making it on first use. Raises MachineError."""
    return made_once(cache / f"storage-kernel-{_suite()}-1", _make)


def _suite() -> str:
    return platform.freedesktop_os_release()["VERSION_CODENAME"]


def _make(place: Path) -> None:
    work = place / "work"
    apt = _apt(work)
    must([*apt, "update"], FETCH_DEADLINE)
    # An empty status file makes apt fetch the dependencies too, whatever this machine has.
    must([*apt, "install", "--download-only", *_PROGRAMS, "linux-image-amd64", "linux-headers-amd64"], FETCH_DEADLINE)
    must(["env", "-C", str(work / "archives"), *apt, "download", "zfs-dkms"], FETCH_DEADLINE)
    for_build = ("linux-headers-", "linux-kbuild-", "zfs-dkms")
    for package in sorted((work / "archives").glob("*.deb")):
        name = package.name.partition("_")[0]
        if name.startswith(for_build):
            must(["dpkg-deb", "--extract", str(package), str(work / "build")], FETCH_DEADLINE)
        elif not Path(f"/usr/share/doc/{name}").exists() or name in _PROGRAMS:
            must(["dpkg-deb", "--extract", str(package), str(place)], FETCH_DEADLINE)
    for name in ("bin", "sbin", "lib"):  # these would hide the links of a merged /usr
        if (place / name).is_dir():
            must(["cp", "--archive", "--link", "--force", str(place / name), str(place / "usr")], FETCH_DEADLINE)
            shutil.rmtree(place / name)
    modules = next((place / "usr/lib/modules").iterdir()) / "zfs"
    modules.mkdir()
    must(["sh", "-c", _BUILD, "build", str(work / "build"), str(modules)], BUILD_DEADLINE)
    shutil.rmtree(work)
    depmod = ["bash", "-c", 'exec -a depmod "$@"', "depmod", str(place / "usr/bin/kmod")]
    must([*depmod, "--basedir", str(place / "usr"), modules.parent.name], FETCH_DEADLINE)


def _apt(work: Path) -> list[str]:
    """Return the command of an apt with its own state, which also knows the section ``contrib``."""
    for folder in ("lists", "archives"):
        (work / folder / "partial").mkdir(parents=True)
    key, mirror = "/usr/share/keyrings/debian-archive-keyring.gpg", configured_mirror(Path("/etc/apt"), _suite())
    (work / "sources.list").write_text(f"deb [signed-by={key}] {mirror} {_suite()} main contrib\n")
    (work / "status").touch()
    options = {
        "Dir::Etc::SourceList": work / "sources.list",
        "Dir::Etc::SourceParts": "-",
        "Dir::State::Lists": work / "lists",
        "Dir::State::Status": work / "status",
        "Dir::Cache": work,
        "APT::Sandbox::User": "root",
        "APT::Install-Recommends": "false",
    }
    return ["apt-get", "-qy", *(f"-o{name}={value}" for name, value in options.items())]
