"""Saved copies: kept before an act, encrypted, and restored on request."""

import hmac
from datetime import datetime

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.losses.originals import KINDS, Original
from nanny_ops.control.support import secret_box
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.loss import KEPT_DAYS, SavedCopy
from nanny_ops.protocol.text.clock import stamp

PURPOSE = b"saved copies"
#: The width of the column; an image with its digest can be longer.
MAX_NAME = 255


def keep(tx: Tx, original: Original, now: datetime) -> str:
    """Store a copy and return its ID. That follows from the content, so asking again adds no copy."""
    content = msgspec.json.encode(original)
    key = hmac.digest(tx.seal, PURPOSE + content, "sha256").hex()[:12]
    sealed = secret_box.seal(tx, PURPOSE, key, content)
    name = original.name[:MAX_NAME]
    loss_store.put(tx, loss_store.Row(key, original.team_id, original.kind, name, now, sealed))
    return key


def listed(tx: Tx, person: Person, now: datetime) -> list[SavedCopy]:
    """Return the copies for which a person has the role, newest first."""
    rows = loss_store.of_teams(tx, person.teams, now)
    return [_to_response(row) for row in rows if row.team_id in person.teams_as(KINDS[row.kind].role)]


def read(tx: Tx, person: Person, key: str, now: datetime) -> tuple[SavedCopy, Original]:
    """Return a copy that a person may restore, with its content. Raises NotFound, Forbidden, Conflict."""
    row = loss_store.get(tx, key, person.teams, now)
    if row is None:
        if newest := next((one for one in listed(tx, person, now) if one.name == key), None):
            raise NotFound(
                f"Give the id of a copy. For the newest of the {newest.kind} {key}, run 'nanny-ops undo {newest.id}'."
            )
        raise NotFound(f"There is no copy {key[:64]!r}; 'nanny-ops undo' lists those of the last {KEPT_DAYS} days.")
    kind = KINDS[row.kind]
    person.require(row.team_id, kind.role, "patch" if kind.role == "operator" else "admin")
    content = secret_box.unseal(tx, PURPOSE, row.id, row.sealed)
    if content is None:
        raise Conflict(f"The copy was encrypted with another secret_key; make the {row.kind} anew.")
    return _to_response(row), msgspec.json.decode(content, type=kind)


def restore(tx: Tx, person: Person, key: str, now: datetime) -> SavedCopy:
    """Make an object as it is in a copy. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    shown, original = read(tx, person, key, now)
    original.restore(tx, person, now)
    audit.note(tx, "copy.restore", original.id, now, original.team_id, kind=original.kind, name=original.name)
    return shown


def _to_response(row: loss_store.Row) -> SavedCopy:
    times = {"created_at": stamp(row.created_at), "expires_at": stamp(row.created_at + loss_store.LIFETIME)}
    return SavedCopy(id=row.id, team_id=row.team_id, kind=row.kind, name=row.name, **times)
