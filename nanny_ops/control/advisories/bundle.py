"""A bundle of feeds for a control plane without internet: the files as they were fetched, and when."""

import shutil
import tempfile
import zipfile
from collections.abc import Callable, Sequence
from datetime import date
from typing import IO

import msgspec

from nanny_ops.control.advisories import component, refresh
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.feeds import feed as advisory_feed
from nanny_ops.control.advisories.feeds.feed import Feed
from nanny_ops.control.fleet import end_of_life as fleet_end_of_life
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed
from nanny_ops.protocol.cve import MANIFEST, BundledFeed
from nanny_ops.protocol.text.clock import now, stamp


def feeds_for(releases: Sequence[str], today: date) -> list[Feed]:
    """Return the feeds for releases such as ``ubuntu:24.04``, by default for all supported ones.

    Raises ValidationFailed.
    """
    chosen = []
    for text in releases:
        system, _, version = text.lower().replace("-", " ").replace(":", " ").strip().partition(" ")
        chosen.append(feed_catalogue.release_of(system, version.strip()))
        if not feed_catalogue.of_release(chosen[-1]):
            raise ValidationFailed(f"No feed describes {text!r}; give a release such as debian:13 or alpine:3.22.")
    supported = (
        f"{system}:{version}"
        for system in component.DISTRIBUTIONS
        for version, end in fleet_end_of_life.ENDS[system].items()
        if end >= today.isoformat()
    )
    return feed_catalogue.needed_by(chosen or supported)


async def write(target: IO[bytes], feeds: Sequence[Feed], mirror: str, report: Callable[[Feed, str], None]) -> int:
    """Write the feeds that can be fetched and read; report each with its error or none, and return their number."""
    written = []
    with zipfile.ZipFile(target, "w", zipfile.ZIP_DEFLATED) as archive:
        for feed in feeds:
            with tempfile.TemporaryFile() as file:
                try:
                    await refresh.download(feed, mirror, file, refresh.NETWORK)
                    advisory_feed.parse(feed, file)
                except (ValidationFailed, ServiceFailed, ServiceTimeout) as error:
                    report(feed, error.message)
                    continue
                file.seek(0)
                with archive.open(feed.file, "w", force_zip64=True) as member:
                    shutil.copyfileobj(file, member)
            written.append(BundledFeed(name=feed.name, file=feed.file, fetched_at=stamp(now())))
            report(feed, "")
        archive.writestr(MANIFEST, msgspec.json.encode(written))
    return len(written)
