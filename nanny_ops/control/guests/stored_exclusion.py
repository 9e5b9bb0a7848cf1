"""The exclusion that is stored with a guest."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.protocol.text.clock import parse_stamp


@dataclass(frozen=True, kw_only=True)
class StoredExclusion:
    """The column ``exclusion`` of a guest; times are in ISO 8601."""

    reason: str
    expires_at: str | None
    created_by: str
    created_at: str


def in_effect(column: Mapping[str, Any] | None, now: datetime) -> StoredExclusion | None:
    """Return the exclusion in a guest's column, unless it has expired."""
    if not column:
        return None
    stored = StoredExclusion(**column)
    if stored.expires_at and parse_stamp(stored.expires_at) <= now:
        return None
    return stored
