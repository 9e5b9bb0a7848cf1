"""Canonical's data for Ubuntu Pro's client: one file for each release, by source package and CVE."""

from collections.abc import Iterator
from functools import partial
from itertools import groupby

import msgspec

from nanny_ops.control.advisories.feeds.content import Advisory, Content, severity_of
from nanny_ops.control.advisories.feeds.feed import MB, Document, Feed, converted

SERIES = {
    "16.04": "xenial",
    "18.04": "bionic",
    "20.04": "focal",
    "22.04": "jammy",
    "24.04": "noble",
    "24.10": "oracular",
    "25.04": "plucky",
    "25.10": "questing",
    "26.04": "resolute",
    "26.10": "stonking",
}
#: CVEs and versions of one source package: many times those of a kernel.
MAX_PARTS = 200_000


class _Vulnerability(msgspec.Struct):
    description: str | None = None
    ubuntu_priority: str | None = None


class _Version(msgspec.Struct):
    pocket: str | None = None


class _State(msgspec.Struct):
    status: str
    source_fixed_version: str | None = None


class _Package(msgspec.Struct):
    cves: dict[str, _State] = {}
    source_versions: dict[str, _Version] = {}


def feed_of(version: str) -> Feed:
    """Return the feed of a release in ``SERIES``."""
    file = f"com.ubuntu.{SERIES[version]}.pkg.json.xz"
    url = f"https://security-metadata.canonical.com/oval/{file}"
    return Feed(f"ubuntu-{version}", url, file, 2000 * MB, partial(_read, version))


def _packages(document: Document) -> Iterator[tuple[str, _Package]]:
    """Yield the source packages, read by single CVEs and versions: a kernel as a whole is too large for an entry."""
    for source, parts in groupby(document.values("packages.*.*.*", object), key=lambda pair: pair[0][1]):
        package = _Package()
        for keys, value in parts:
            if keys[2] == "cves":
                package.cves[keys[3]] = converted(keys, value, _State)
            elif keys[2] == "source_versions":
                package.source_versions[keys[3]] = converted(keys, value, _Version)
            if len(package.cves) + len(package.source_versions) > MAX_PARTS:
                raise ValueError(f"its package {source[:64]!r} has more than {MAX_PARTS:,} CVEs and versions")
        if package.cves:
            yield source, package


def _read(version: str, document: Document, content: Content) -> None:
    release, series = f"ubuntu:{version}", next(document.items("release", str), "")
    if series != SERIES[version]:
        raise ValueError(f"it is for the release {series[:32]!r}, not for {SERIES[version]}")
    ratings = {}
    for (*_, name), vuln in document.values("security_issues.cves.*", _Vulnerability):
        content.describe(name, summary=vuln.description or "")
        ratings[name] = severity_of(vuln.ubuntu_priority or "")
    for source, package in _packages(document):
        advisories = []
        for name, state in package.cves.items():
            content.describe(name, release, source)
            severity = ratings.get(name, "unrated")
            if fixed := state.source_fixed_version:
                pocket = package.source_versions.get(fixed, _Version()).pocket or ""
                advisories.append(Advisory(name, "fixed", fixed, severity, paid=pocket.startswith("esm-")))
            elif state.status == "vulnerable":
                advisories.append(Advisory(name, "open", "", severity))
            elif state.status != "not-vulnerable":
                advisories.append(Advisory(name, "undetermined", "", severity, "Ubuntu has not decided on it."))
        content.add(release, source, advisories, "deb")
