"""A mirror of Debian 12 and 13 inside an image, with the packages that apt has downloaded there.

Guests of the lab reach no network, so apt copies from this folder as it would download. Its indexes have Debian's own
entries for the packages that matter to the guest, and no signatures, which would expire.
"""

import hashlib
import re
from pathlib import Path

from nanny_ops.lab.images.image import COPY_DEADLINE, must
from nanny_ops.machine.run import run

#: The path of the mirror in a guest, and the version of each release that it has.
MIRROR, RELEASES = "/srv/mirror", {"bookworm": "12", "trixie": "13"}
#: One file in each of apt's formats.
SOURCES = {
    "etc/apt/sources.list": f"deb [trusted=yes] copy:{MIRROR}/debian bookworm main\n",
    "etc/apt/sources.list.d/security.sources": (
        f"Types: deb\nURIs: copy:{MIRROR}/debian-security\nSuites: bookworm-security\nComponents: main\nTrusted: yes\n"
    ),
}


def make_mirror(root: Path) -> None:
    """Turn the indexes and downloads of an image's apt into the mirror, and make that its only source."""
    debs = {path.name.replace("%3a", ":"): path for path in (root / "var/cache/apt/archives").glob("*.deb")}
    installed = re.findall(r"^Package: (.+)", (root / "var/lib/dpkg/status").read_text(), re.MULTILINE)
    names = {*installed, *(name.partition("_")[0] for name in debs)}
    for release in RELEASES:
        _publish(root, "debian", release, names, debs)
        _publish(root, "debian-security", f"{release}-security", names, debs)
    for path in (*debs.values(), *root.glob("var/lib/apt/lists/*_*"), *root.glob("var/cache/apt/*.bin")):
        path.unlink()
    for name, text in SOURCES.items():
        (root / name).write_text(text)
    must(["chmod", "-R", "a+rX", f"{root}{MIRROR}"], COPY_DEADLINE)  # apt reads as the user _apt


def _publish(root: Path, archive: str, suite: str, names: set[str], debs: dict[str, Path]) -> None:
    """Write a suite with the entries of these names, and link the files that were downloaded into its pool."""
    (listed,) = root.glob(f"var/lib/apt/lists/*_dists_{suite}_main_binary-*_Packages")
    folder, kept = root / MIRROR.lstrip("/") / archive, []
    for stanza in listed.read_text().strip().split("\n\n"):
        if stanza.partition("\n")[0].removeprefix("Package: ") not in names:
            continue
        kept.append(stanza)
        fields = dict(re.findall(r"^([\w-]+): (.*)", stanza, re.MULTILINE))
        deb, path = debs.get("{Package}_{Version}_{Architecture}.deb".format(**fields)), folder / fields["Filename"]
        if deb and not path.exists():
            path.parent.mkdir(parents=True, exist_ok=True)
            path.hardlink_to(deb)
    architecture = run(["dpkg", "--print-architecture"], timeout=COPY_DEADLINE).stdout.decode().strip()
    index, name = "".join(f"{stanza}\n\n" for stanza in kept).encode(), f"main/binary-{architecture}/Packages"
    (folder / "dists" / suite / name).parent.mkdir(parents=True)
    (folder / "dists" / suite / name).write_bytes(index)
    (folder / "dists" / suite / "Release").write_text(
        f"Origin: Debian\nLabel: {archive.title()}\nSuite: {suite}\nCodename: {suite}\n"
        f"Version: {RELEASES[suite.partition('-')[0]]}\nDate: Sat, 09 Aug 2025 00:00:00 UTC\n"
        f"Architectures: {architecture}\nComponents: main\n"
        f"SHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} {name}\n"
    )
