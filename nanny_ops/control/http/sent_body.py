"""A request that replaces a record can keep the stored values of the fields that it omits."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Annotated, Any, TypeVar

from fastapi import Depends, Request

T = TypeVar("T")


@dataclass(frozen=True)
class SentBody:
    """The JSON of a request before it has got its defaults."""

    values: Mapping[str, Any]

    def keep(self, new: T, stored: object, names: Collection[str]) -> T:
        """Return a record with the stored values of those named fields, at any depth, that were not sent."""
        kept: T = _keep(new, stored, self.values, names)
        return kept


async def _read(request: Request) -> SentBody | None:
    """Return None for a malformed body, which the route's own validation refuses."""
    with suppress(ValueError, RecursionError):
        values = await request.json()
        if isinstance(values, dict):
            return SentBody(values)
    return None


Sent = Annotated[SentBody | None, Depends(_read)]


def _keep(new: Any, stored: Any, sent: Any, names: Collection[str]) -> Any:
    if isinstance(sent, list) and isinstance(stored, list) and len(new) == len(stored) == len(sent):
        # Items have no IDs, so only in an unchanged list is it known which stored item a sent one is.
        items = [_keep(item, old, given, names) for item, old, given in zip(new, stored, sent, strict=True)]
        return items if items == stored else new
    if new is None or not is_dataclass(stored):
        return new
    values = {}
    for field in fields(stored):
        old = getattr(stored, field.name)
        if field.name in names and field.name not in sent:
            values[field.name] = old
        else:
            values[field.name] = _keep(getattr(new, field.name), old, sent.get(field.name, {}), names)
    return replace(new, **values)
