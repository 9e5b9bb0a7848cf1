"""The JSON of a request before it has got its defaults, which shows the fields that it omits."""

from contextlib import suppress
from typing import Annotated, Any

from fastapi import Depends, Request


async def _read(request: Request) -> dict[str, Any] | None:
    """Return None for a malformed body, which the route's own validation refuses."""
    with suppress(ValueError, RecursionError):
        values = await request.json()
        if isinstance(values, dict):
            return values
    return None


Sent = Annotated[dict[str, Any] | None, Depends(_read)]
