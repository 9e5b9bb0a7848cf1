"""Made-up packages, and how each package manager's own format and signature are made of them."""

import gzip
import hashlib
import io
import subprocess
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

_MARKS = {".plain": "%config", ".conf": "%config(noreplace)", ".unverified": "%config(noreplace) %verify(not md5)"}


@dataclass(frozen=True)
class Package:
    """One version of a package; ``revision`` is the packager's number."""

    name: str
    revision: int | str
    upstream: str = "1.0"
    source: str = ""
    vendor: str = "Lab"
    #: Names, each with the lowest revision that it needs.
    needs: Mapping[str, int] = field(default_factory=dict)
    obsoletes: str = ""
    #: Paths and contents. Those below /etc are configuration files; of these, rpm replaces those named ``*.plain``.
    files: Mapping[str, str] = field(default_factory=dict)
    after_install: str = ""
    before_removal: str = ""
    kib: int = 0
    arch: str = "noarch"


def rpm_version(revision: int | str, upstream: str = "1.0") -> str:
    """Return a version with an epoch and an underscore. The revision ``2.1`` becomes ``2.el9_4.1``, as in a hotfix."""
    number, dot, hotfix = str(revision).partition(".")
    return f"1:{upstream}-{number}.el9_4{dot}{hotfix}"


def apk_version(revision: int | str, upstream: str = "1.0") -> str:
    return f"{upstream}_p1-r{str(revision).replace('.', '')}"


def spec(package: Package) -> str:
    """Return the spec file from which rpmbuild makes a package."""
    own = f"-n {package.name}" if package.source else ""
    lines = [f"Name: {package.source or package.name}", "Epoch: 1", f"Version: {package.upstream}"]
    lines += [f"Release: {rpm_version(package.revision).partition('-')[2]}", f"Vendor: {package.vendor}"]
    lines += ["License: MIT", "Summary: made up", *(["BuildArch: noarch"] if package.arch == "noarch" else [])]
    lines += ["%description", "made up", f"%package {own}", "Summary: made up"] if own else []
    lines += ["AutoReqProv: no", *(["Provides: /bin/sh"] if package.name == "filesystem" else [])]
    lines += [f"Requires: {name} >= {rpm_version(revision)}" for name, revision in package.needs.items()]
    lines += [f"Obsoletes: {package.obsoletes}"] if package.obsoletes else []
    lines += [f"%description {own}", "made up", "%install"]
    listed = []
    for path, content in package.files.items():
        lines += [f"install -D /dev/stdin %{{buildroot}}{path} <<'END'", content, "END"]
        listed.append(f"{_MARKS.get(Path(path).suffix, '')} {path}")
    if package.kib:
        lines += [f"head -c {package.kib}K /dev/urandom | install -D /dev/stdin %{{buildroot}}/usr/lib/{package.name}"]
        listed.append(f"/usr/lib/{package.name}")
    for section, script in (("post", package.after_install), ("preun", package.before_removal)):
        lines += [f"%{section} {own}", script] if script else []
    return "\n".join([*lines, f"%files {own}", *listed, ""])


def advisory(package: Package) -> str:
    """Return the element of ``updateinfo.xml`` that marks a package as a security update."""
    name, arch, release = package.name, package.arch, rpm_version(package.revision).partition("-")[2]
    return f"""<update from="lab" status="stable" type="security" version="1">
        <id>LAB-{name}-{package.revision}</id><title>made up</title><issued date="1700000000"/><pkglist><collection>
        <package name="{name}" epoch="1" version="{package.upstream}" release="{release}" arch="{arch}">
        <filename>{name}-{package.upstream}-{release}.{arch}.rpm</filename></package></collection></pkglist></update>"""


def apk(package: Package, key: Path) -> bytes:
    """Return a signed package of apk."""
    files = {path[1:]: f"{content}\n".encode() for path, content in package.files.items()}
    if package.kib:
        files[f"usr/lib/{package.name}"] = hashlib.shake_128(repr(package).encode()).digest(package.kib * 1024)
    data = _segment(files, is_last=True)
    fields = [("pkgname", package.name), ("pkgver", apk_version(package.revision, package.upstream))]
    fields += [("origin", package.source or package.name), ("arch", "x86_64"), ("pkgdesc", "made up")]
    fields += [("size", str(sum(map(len, files.values())) + 1)), ("datahash", hashlib.sha256(data).hexdigest())]
    fields += [("depend", f"{name}>={apk_version(revision)}") for name, revision in package.needs.items()]
    control = {".PKGINFO": "".join(f"{name} = {value}\n" for name, value in fields).encode()}
    if package.after_install:
        control[".post-upgrade"] = f"#!/bin/sh\n{package.after_install}\n".encode()
    return signed(_segment(control), key) + data


def signed(segment: bytes, key: Path) -> bytes:
    """Return a package's control segment, or an index, behind its signature."""
    done = subprocess.run(["openssl", "dgst", "-sha256", "-sign", key], input=segment, capture_output=True, check=True)
    return _segment({f".SIGN.RSA256.{key.name}.pub": done.stdout}) + segment


def _segment(files: Mapping[str, bytes], *, is_last: bool = False) -> bytes:
    """Return a part of a package; only the last one has folders, checksums and the end of an archive."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w", format=tarfile.PAX_FORMAT) as archive:
        made = set()
        for path, data in sorted(files.items()):
            for folder in sorted({*map(str, Path(path).parents[:-1])} - made):
                entry = tarfile.TarInfo(folder)
                entry.type, entry.mode = tarfile.DIRTYPE, 0o755
                archive.addfile(entry)
                made.add(folder)
            entry = tarfile.TarInfo(path)
            entry.size, entry.mode = len(data), 0o755
            if is_last:
                entry.pax_headers = {"APK-TOOLS.checksum.SHA1": hashlib.sha1(data, usedforsecurity=False).hexdigest()}
            archive.addfile(entry, io.BytesIO(data))
        without_end = content.getvalue()
    return gzip.compress(content.getvalue() if is_last else without_end, mtime=0)
