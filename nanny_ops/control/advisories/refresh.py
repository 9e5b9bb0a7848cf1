"""Fetching and importing feeds. A file is read to its end before anything is stored, and stored in one transaction."""

import asyncio
import tempfile
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from typing import IO

import structlog

from nanny_ops.control.accounts import audit
from nanny_ops.control.advisories import matching
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.feeds import feed as advisory_feed
from nanny_ops.control.advisories.feeds.feed import Feed
from nanny_ops.control.advisories.store import feed_store
from nanny_ops.control.advisories.store.feed_store import StoredFeed
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed

log = structlog.get_logger()
#: Between two fetches of a feed, and after one that failed.
INTERVAL, RETRY = timedelta(hours=6), timedelta(minutes=30)
#: Seconds between two looks for feeds that are due.
LOOK_INTERVAL = 60.0
NETWORK = outbound.Network(deadline=900)


@dataclass(frozen=True, kw_only=True)
class Delivery:
    """Where the file of a feed is from, and when it was fetched there."""

    source: str
    fetched_at: datetime
    validators: Mapping[str, str] = field(default_factory=dict)
    #: Take it although it is older than what is stored, or has less than half as many entries.
    force: bool = False


@dataclass(frozen=True)
class _Parsed:
    pages: dict[str, bytes]
    ends: dict[tuple[str, str], str]
    releases: list[str]
    entries: int
    warning: str


@dataclass
class Refresher:
    """Brings feeds into the database of one control plane, one at a time."""

    database: Database
    settings: Settings
    clock: Callable[[], datetime]
    network: outbound.Network = NETWORK
    _lock: asyncio.Lock = field(default_factory=asyncio.Lock)

    async def round(self) -> float:
        """Fetch the feeds that are due, if that is switched on; return the seconds until the next look."""
        if self.settings.advisory_feeds == "on":
            await self.fetch_needed()
        return LOOK_INTERVAL

    async def fetch_needed(self, *, at_once: bool = False, force: bool = False) -> None:
        """Fetch the feeds that the fleet needs and that are due, or all of them; a failure is stored with its feed."""
        for feed in await self.database.read(partial(self._due, at_once=at_once)):
            if (stored := await self.database.write(partial(self._claim, feed=feed, at_once=at_once))) is None:
                continue
            try:
                await self._fetch(feed, stored, force=force)
            except (ValidationFailed, ServiceFailed, ServiceTimeout, OSError) as error:
                reason = f"It cannot be stored: {error.strerror}." if isinstance(error, OSError) else error.message
                log.warning("advisory feed not fetched", feed=feed.name, reason=reason)
                await self.database.write(partial(_change, name=feed.name, error=reason))

    async def take(self, feed: Feed, file: IO[bytes], delivery: Delivery) -> None:
        """Store the file of a feed. Raises ValidationFailed, and then changes nothing."""
        async with self._lock:
            digest = await asyncio.to_thread(advisory_feed.digest_of, file)
            stored = (await self.database.read(feed_store.every)).get(feed.name)
            parsed = None if stored and stored.digest == digest else await asyncio.to_thread(_parse, feed, file)
            await self.database.write(lambda tx: _store(tx, feed, digest, parsed, delivery, self.clock()))

    async def _fetch(self, feed: Feed, stored: StoredFeed, *, force: bool) -> None:
        network = replace(self.network, proxy="" if self.settings.advisory_mirror else self.settings.advisory_proxy)
        with tempfile.TemporaryFile(dir=self.settings.data_dir) as file:
            source, validators = await download(feed, self.settings.advisory_mirror, file, network, stored)
            now = self.clock()
            if validators is None:
                await self.database.write(partial(_change, name=feed.name, fetched_at=now, error=""))
            else:
                delivery = Delivery(source=source, fetched_at=now, validators=validators, force=force)
                await self.take(feed, file, delivery)

    def _due(self, tx: Tx, *, at_once: bool) -> list[Feed]:
        stored, found = feed_store.every(tx), fleet_installed.of_teams(tx, None).values()
        needed = feed_catalogue.needed_by(set(map(matching.release_of, found))) if found or at_once else []
        return [feed for feed in needed if at_once or self._is_due(stored.get(feed.name))]

    def _is_due(self, row: StoredFeed | None) -> bool:
        return not (row and row.tried_at) or abs(self.clock() - row.tried_at) >= (RETRY if row.error else INTERVAL)

    def _claim(self, tx: Tx, feed: Feed, *, at_once: bool) -> StoredFeed | None:
        """Note the attempt, so that no other control plane makes it; None if one has."""
        stored = feed_store.locked(tx, feed.name)
        if not (at_once or self._is_due(stored)):
            return None
        # The error stays if this process ends meanwhile, so that the next attempt is made soon.
        feed_store.put(tx, replace(stored, tried_at=self.clock(), error="The last attempt has not finished."))
        return stored


async def download(
    feed: Feed, mirror: str, file: IO[bytes], network: outbound.Network, stored: StoredFeed | None = None
) -> tuple[str, dict[str, str] | None]:
    """Write a feed from the first of its addresses that answers; return that origin, and as ``outbound.download``.

    Raises the error of the first address if all fail.
    """
    failures = []
    for url in feed_catalogue.addresses_of(feed, mirror):
        source = outbound.origin(url)
        known = stored.validators if stored and stored.source == source else {}
        file.seek(0)
        file.truncate()
        try:
            return source, await outbound.download(url, file, cap=feed.cap, validators=known, network=network)
        except (ServiceFailed, ServiceTimeout) as error:
            failures.append(error)
    raise failures[0]


def _parse(feed: Feed, file: IO[bytes]) -> _Parsed:
    content = advisory_feed.parse(feed, file)
    entries = len(content.facts) + len(content.ends)
    return _Parsed(content.pages(), content.ends, sorted(content.releases), entries, content.warning)


def _store(tx: Tx, feed: Feed, digest: str, parsed: _Parsed | None, delivery: Delivery, now: datetime) -> None:
    """Store a feed; ``parsed`` is None if its file is the same as before."""
    row = feed_store.locked(tx, feed.name)
    if parsed is not None:
        if not delivery.force:
            _check_loss(feed, row, parsed, delivery)
        feed_store.replace_pages(tx, feed.name, parsed.pages)
        if parsed.ends:
            feed_store.replace_ends(tx, parsed.ends)
        row = replace(row, digest=digest, releases=parsed.releases, entries=parsed.entries, warning=parsed.warning)
        row = replace(row, changed_at=delivery.fetched_at, fetched_at=delivery.fetched_at)
    fetched_at = max(delivery.fetched_at, row.fetched_at or delivery.fetched_at)
    validators = dict(delivery.validators)
    feed_store.put(tx, replace(row, source=delivery.source, validators=validators, fetched_at=fetched_at, error=""))
    if tx.caller.kind == "person":
        audit.note(tx, "feed.import", feed.name, now, sha256=digest, source=delivery.source)


def _check_loss(feed: Feed, row: StoredFeed, parsed: _Parsed, delivery: Delivery) -> None:
    if 2 * parsed.entries < row.entries:
        reason = f"its number of entries has fallen from {row.entries} to {parsed.entries}"
    elif row.changed_at and delivery.fetched_at < row.changed_at:
        reason = f"it is older than the stored one, which is from {row.changed_at.date()}"
    else:
        return
    raise advisory_feed.refusal(feed, f"{reason} (--force takes it all the same)")


def _change(tx: Tx, name: str, error: str, fetched_at: datetime | None = None) -> None:
    row = feed_store.locked(tx, name)
    feed_store.put(tx, replace(row, error=error, fetched_at=fetched_at or row.fetched_at))
