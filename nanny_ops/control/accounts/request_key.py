"""Idempotency-Keys: a request that is repeated with the same key returns the result of the first one."""

import hashlib
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.support.digest import digest_of
from nanny_ops.errors import Conflict

#: How long a key is valid.
LIFETIME = timedelta(days=1)


@dataclass(frozen=True)
class RequestKey:
    """``name`` is the stored form of a user's key, None without one; ``digest`` is the same for equal requests."""

    name: str | None
    digest: str

    def require_same(self, digest: str | None) -> None:
        """Raise Conflict if the digest shows that the key was used for another request."""
        if digest != self.digest:
            raise Conflict("This Idempotency-Key was used for another request.")


def read(person: Person, key: str, request: Any) -> RequestKey:
    """Return a user's key for a request (a wire record); keys of different users never collide.

    Nor do those of one user's tokens for different teams, since the same request selects other machines there.
    """
    name = hashlib.sha256(f"{person.id}{_team(person)}|{key}".encode()).hexdigest() if key else None
    return RequestKey(name, digest_of(request))


def _team(person: Person) -> str:
    """Return the suffix of keys for a single team; empty for the team ``default``, whose keys predate the suffix."""
    only_team = person.chosen or (next(iter(person.roles), "") if person.scopes is not None else "")
    return f"@{only_team}" if only_team not in {"", DEFAULT} else ""


def since(now: datetime) -> datetime:
    """Return the earliest time at which a key is still valid."""
    return now - LIFETIME
