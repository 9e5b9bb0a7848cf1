"""The versions and saved packages of a simulated guest, as ``save.sh`` and the node's queries see them."""

import hashlib
import zlib
from collections.abc import Sequence

from tests.fakes.night.guest import OLD, SPLIT_OFF, Inside, Trait
from tests.fakes.night.hindrance import NEW_CODEC, OLD_CODEC, RELEASE, SERVER


def published(name: str, version: str) -> str:
    """Return a version as apt shows it. As in Debian, only the packages of one source have the same."""
    source = SERVER if name in RELEASE else name.removesuffix(SPLIT_OFF)
    return version and f"{version}-{zlib.crc32(source.encode()) % 1000}"


def plain(version: str) -> str:
    """Undo :func:`published`."""
    return version.partition("-")[0]


def source_of(name: str) -> str:
    """Return the source with which a package is saved; a replacement counts as one source."""
    return SERVER if name in (*RELEASE, OLD_CODEC, NEW_CODEC) else name.removesuffix(SPLIT_OFF)


def checksum(name: str, version: str) -> str:
    return hashlib.sha256(f"{name} {version}".encode()).hexdigest()


def answer(guest: Inside, script: str, arguments: Sequence[str]) -> list[str] | None:
    """Return the lines of a query in ``machine/procedure/downgrade``, by its name; None for any other."""
    packages, saved = guest.packages, sorted(guest.disk.saved)
    match script:
        case "versions":
            states = {name: guest.disk.unfinished.get(name, "installed") for name in arguments if name in packages}
            return [f"{name} {state} {published(name, packages[name])}" for name, state in states.items()]
        case "checksums":
            return [f"{arguments[0]}/set/{n}_{published(n, v)}.deb.sha256:{checksum(n, v)}" for n, v in saved]
        case "installed-relations" | "saved-relations":
            rows = saved if script == "saved-relations" else list(packages.items())
            return [_relations(guest, name, version) for name, version in rows]
    return None


def _relations(guest: Inside, name: str, version: str) -> str:
    """Return the row of a package; only the new version of the service and its addition have any relations."""
    own, is_split = published(name, version), Trait.SPLITS_PACKAGE in guest.traits
    depends = breaks = ""
    if guest.addition and name == guest.package and version != OLD:
        depends = f"{guest.addition} (= {own})" if is_split else guest.addition
    elif is_split and name == guest.addition:
        breaks = f"{guest.package} (<< {own})"
    return f"{name}\t{own}\t\t{depends},\t{breaks},"
