"""Which feeds there are, and where they are fetched."""

import re
from collections.abc import Iterable

from nanny_ops.control.advisories.feeds import alpine, debian, epss, kev, osv, support_end, ubuntu
from nanny_ops.control.advisories.feeds.feed import Feed
from nanny_ops.errors import ValidationFailed

#: Feeds that serve every distribution.
GENERAL = (kev.FEED, epss.FEED, support_end.FEED)
_ALPINE = re.compile(r"\d\.\d{1,3}")


def release_of(system: str, version: str) -> str:
    """Return the release that advisories name for the ID and VERSION_ID of os-release, such as ``alpine:3.22``."""
    parts = version.split(".")[: 2 if system in {"alpine", "ubuntu"} else 1]
    return f"{system}:{'.'.join(parts)}"


def of_release(release: str) -> list[Feed]:
    """Return the feeds that a release needs; none if it has none."""
    system, _, version = release.partition(":")
    if system == "debian" and version in debian.RELEASES.values():
        return [debian.FEED]
    if system == "ubuntu" and version in ubuntu.SERIES:
        return [ubuntu.feed_of(version)]
    if system == "alpine" and _ALPINE.fullmatch(version):
        return [alpine.feed_of(version, repository) for repository in alpine.REPOSITORIES]
    return [osv.feed_of(system)] if system in osv.ECOSYSTEMS else []


def needed_by(releases: Iterable[str]) -> list[Feed]:
    """Return the feeds for some releases, each once."""
    own = {feed.name: feed for release in sorted(releases) for feed in of_release(release)}
    return [*GENERAL, *own.values()]


def named(name: str) -> Feed:
    """Return a feed by its name. Raises ValidationFailed."""
    system, version, *_ = (*name.split("-"), "")
    for feed in (*GENERAL, debian.FEED, *of_release(f"{system}:{version}")):
        if feed.name == name:
            return feed
    raise ValidationFailed(
        f"There is no feed {name[:64]!r}. Feeds have names such as debian, ubuntu-24.04, alpine-3.22-main, "
        "alpine-3.22-community, almalinux, rocky, kev, epss and end-of-life."
    )


def addresses_of(feed: Feed, mirror: str) -> list[str]:
    """Return the URLs of a feed in the order in which they are tried; with a mirror nothing else is contacted."""
    return [f"{mirror.rstrip('/')}/{feed.file}"] if mirror else [feed.url, *feed.other_urls]
