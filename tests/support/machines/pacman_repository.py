"""A repository of pacman packages, written file by file: pacman needs no special tool for that."""

import hashlib
import io
import tarfile
from collections.abc import Iterable, Mapping
from pathlib import Path

from tests.support.machines.rpm_repository import inside
from tests.support.machines.sample_packages import INSTALLED, OFFERED, SamplePackage

#: Its path in the root, and that of the packages that are installed initially.
OFFER, OLD = "srv/arch", "srv/arch-old"
CONFIGURATION = "[options]\nArchitecture = auto\nSigLevel = Never\n[lab]\nServer = file:///srv/arch\n"
#: The timestamp of every file of a package.
BUILT = 1_767_225_600


def lay_pacman_repository(root: Path) -> None:
    """Install the old packages in a root and offer the newer ones. Raises MachineError."""
    (root / "etc/pacman.conf").write_text(CONFIGURATION)
    (root / "var/lib/pacman").mkdir(parents=True, exist_ok=True)
    old = [package for package in INSTALLED if package.name != "nanny-stuck"]
    write(root / OLD, old)
    offer(root, OFFERED)
    # No sandbox: a chroot on a build machine may have neither the user nor the kernel's part of it.
    inside(
        root, "pacman", "-U", "--noconfirm", "--disable-sandbox", *(f"/{OLD}/{_filename(package)}" for package in old)
    )


def offer(root: Path, packages: Iterable[SamplePackage]) -> None:
    """Fill the repository with these packages."""
    packages = tuple(packages)
    write(root / OFFER, packages)
    entries = {}
    for package in packages:
        data = (root / OFFER / _filename(package)).read_bytes()
        fields = {
            "FILENAME": _filename(package),
            "NAME": package.name,
            "VERSION": f"{package.version}-1",
            "DESC": "of the lab",
            "CSIZE": str(len(data)),
            "ISIZE": "30",
            "SHA256SUM": hashlib.sha256(data).hexdigest(),
            "ARCH": "any",
            **({"DEPENDS": "\n".join(_needs(package))} if package.needs else {}),
        }
        text = "".join(f"%{key}%\n{value}\n\n" for key, value in fields.items())
        entries[f"{package.name}-{package.version}-1/desc"] = text.encode()
    (root / OFFER / "lab.db").write_bytes(_archive(entries))


def write(folder: Path, packages: Iterable[SamplePackage]) -> None:
    """Write packages into a folder."""
    folder.mkdir(parents=True, exist_ok=True)
    for package in packages:
        facts = [
            ("pkgname", package.name),
            ("pkgbase", package.name),
            ("pkgver", f"{package.version}-1"),
            ("pkgdesc", "of the lab"),
        ]
        facts += [("url", "https://example.com"), ("builddate", str(BUILT)), ("packager", "lab"), ("size", "30")]
        facts += [
            ("arch", "any"),
            ("backup", f"etc/arch/{package.name}.conf"),
            *(("depend", need) for need in _needs(package)),
        ]
        files = {
            ".PKGINFO": "".join(f"{key} = {value}\n" for key, value in facts).encode(),
            f"etc/arch/{package.name}.conf": f"from {package.version}\n".encode(),
            f"usr/share/arch/{package.name}": f"{package.version}\n".encode(),
        }
        (folder / _filename(package)).write_bytes(_archive(files))


def _filename(package: SamplePackage) -> str:
    return f"{package.name}-{package.version}-1-any.pkg.tar.gz"


def _needs(package: SamplePackage) -> list[str]:
    return [need.replace(" ", "") for need in package.needs]


def _archive(files: Mapping[str, bytes]) -> bytes:
    """Return a compressed archive of files and the folders that they are in."""
    folders = sorted({str(parent) for name in files for parent in Path(name).parents if str(parent) != "."})
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        for name in folders:
            entry = tarfile.TarInfo(name)
            entry.type, entry.mode, entry.mtime = tarfile.DIRTYPE, 0o755, BUILT
            archive.addfile(entry)
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(data), 0o644, BUILT
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()
