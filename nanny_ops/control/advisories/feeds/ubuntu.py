"""Canonical's data for Ubuntu Pro's client: one file for each release, by source package and CVE."""

from functools import partial

import msgspec

from nanny_ops.control.advisories.feeds.content import Advisory, Content, severity_of
from nanny_ops.control.advisories.feeds.feed import MB, Document, Feed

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
}


class _Hole(msgspec.Struct):
    description: str | None = None
    ubuntu_priority: str | None = None


class _Version(msgspec.Struct):
    pocket: str | None = None


class _State(msgspec.Struct):
    status: str
    source_fixed_version: str | None = None


class _Package(msgspec.Struct):
    cves: dict[str, _State]
    source_versions: dict[str, _Version] = {}


def feed_of(version: str) -> Feed:
    """Return the feed of a release in ``SERIES``."""
    file = f"com.ubuntu.{SERIES[version]}.pkg.json.xz"
    url = f"https://security-metadata.canonical.com/oval/{file}"
    return Feed(f"ubuntu-{version}", url, file, 2000 * MB, partial(_read, version))


def _read(version: str, document: Document, content: Content) -> None:
    release, series = f"ubuntu:{version}", next(document.items("release", str), "")
    if series != SERIES[version]:
        raise ValueError(f"it is for the release {series[:32]!r}, not for {SERIES[version]}")
    ratings = {}
    for (*_, name), hole in document.values("security_issues.cves.*", _Hole):
        content.describe(name, summary=hole.description or "")
        ratings[name] = severity_of(hole.ubuntu_priority or "")
    for (_, source), package in document.values("packages.*", _Package):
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
