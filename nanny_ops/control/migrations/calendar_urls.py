"""Encrypt the URLs of calendars, which release 0.2.0 stored in clear."""

import httpx
import structlog
from sqlalchemy import select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.schedule import window_calendars
from nanny_ops.control.windows import calendar_url
from nanny_ops.control.windows.store import Calendar

log = structlog.get_logger()


def encrypt(tx: Tx) -> None:
    """Store each URL encrypted, with only its origin in clear."""
    columns = window_calendars.c
    query = select(*columns["window_id", "position", "url"]).where(columns.url != "", columns.sealed == "")
    for window_id, position, url in tx.connection.execute(query).all():
        try:
            new = calendar_url.seal(tx, window_id, Calendar(position=position, url=url))
        except (httpx.InvalidURL, ValueError):
            log.warning("the URL of a calendar is invalid, and was not encrypted", window=window_id)
            continue
        same = update(window_calendars).filter_by(window_id=window_id, position=position)
        tx.connection.execute(same.values(url=new.url, sealed=new.sealed))
