"""Feeds and their content."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime

from sqlalchemy import bindparam, delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import advisory_feeds, advisory_pages, support_ends
from nanny_ops.control.fleet.store.inventory_store import chunks

_DROP_PAGE = delete(advisory_pages).where(
    advisory_pages.c.key == bindparam("old_key"), advisory_pages.c.feed == bindparam("old_feed")
)


@dataclass(frozen=True)
class StoredFeed:
    """What is known of a feed; ``digest`` is that of its file, and empty until one was imported."""

    name: str
    digest: str = ""
    releases: list[str] = field(default_factory=list)
    entries: int = 0
    source: str = ""
    #: The headers that make the next request conditional.
    validators: dict[str, str] = field(default_factory=dict)
    error: str = ""
    warning: str = ""
    fetched_at: datetime | None = None
    changed_at: datetime | None = None
    tried_at: datetime | None = None


def every(tx: Tx) -> dict[str, StoredFeed]:
    """Return the feeds that were ever tried, by name."""

    def read() -> dict[str, StoredFeed]:
        rows = tx.connection.execute(select(advisory_feeds).order_by(advisory_feeds.c.name))
        return {row.name: StoredFeed(**row._mapping) for row in rows}

    return tx.found(("feeds",), read)


def locked(tx: Tx, name: str) -> StoredFeed:
    """Return a feed, which no other transaction changes until the commit."""
    tx.lock(f"feed {name}")
    return every(tx).get(name) or StoredFeed(name)


def put(tx: Tx, feed: StoredFeed) -> None:
    """Store a feed, replacing its row."""
    tx.connection.execute(delete(advisory_feeds).where(advisory_feeds.c.name == feed.name))
    tx.connection.execute(insert(advisory_feeds), vars(feed))


def replace_pages(tx: Tx, feed: str, pages: Mapping[str, bytes]) -> None:
    """Replace the content of a feed; only the pages that differ are written."""
    query = select(advisory_pages.c.key, advisory_pages.c.content).where(advisory_pages.c.feed == feed)
    same = {key: pages.get(key) == content for key, content in tx.connection.execute(query)}
    tx.execute(_DROP_PAGE, *({"old_key": key, "old_feed": feed} for key, is_same in same.items() if not is_same))
    new = ({"key": key, "feed": feed, "content": content} for key, content in pages.items() if not same.get(key))
    tx.execute(insert(advisory_pages), *new)


def pages(tx: Tx, keys: Collection[str]) -> list[tuple[str, bytes]]:
    """Return the pages of all feeds that have these keys, ordered by feed."""
    columns = select(advisory_pages.c.key, advisory_pages.c.content).order_by(advisory_pages.c.feed)
    queries = (columns.where(advisory_pages.c.key.in_(some)) for some in chunks(sorted(keys)))
    return [(key, content) for query in queries for key, content in tx.connection.execute(query)]


def replace_ends(tx: Tx, ends: Mapping[tuple[str, str], str]) -> None:
    """Replace the last days of support, which are given by system and release."""
    tx.connection.execute(delete(support_ends))
    tx.execute(insert(support_ends), *({"system": key[0], "release": key[1], "day": day} for key, day in ends.items()))
