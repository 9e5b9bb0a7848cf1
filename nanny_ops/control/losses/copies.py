"""Saved copies: kept before an act, encrypted, and restored on request."""

import hmac
from dataclasses import replace
from datetime import datetime

import msgspec

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.admin import account
from nanny_ops.control.db.database import Tx
from nanny_ops.control.losses import store as loss_store
from nanny_ops.control.losses.originals import KINDS, Account, Original
from nanny_ops.control.support import secret_box
from nanny_ops.errors import Conflict, Forbidden, NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic import schedule_words
from nanny_ops.protocol.loss import KEPT_DAYS, SavedCopy
from nanny_ops.protocol.text.clock import stamp

PURPOSE = b"saved copies"
#: The width of the column; an image with its digest can be longer.
MAX_NAME = 255


def id_of(tx: Tx, original: Original) -> str:
    """Return the ID of a copy. It follows from the content, so a read can name it just before the copy is kept."""
    return hmac.digest(tx.seal, PURPOSE + msgspec.json.encode(original), "sha256").hex()[:12]


def keep(tx: Tx, original: Original, now: datetime) -> str:
    """Store a copy, in place of an equal one, and return its ID."""
    key = id_of(tx, original)
    sealed = secret_box.seal(tx, PURPOSE, key, msgspec.json.encode(original))
    name = original.name[:MAX_NAME]
    loss_store.put(tx, loss_store.Row(key, original.team_id, original.kind, name, now, sealed))
    return key


def page(tx: Tx, person: Person, limit: int, offset: int, now: datetime) -> tuple[list[SavedCopy], int]:
    """Return a page of the copies for which a person has the role, newest first, and the total."""
    rows, shown = _visible(tx, person, now), []
    newest: dict[tuple[str, str], Original] = {}
    for row in rows[: offset + limit]:
        changes = "Unknown: the copy has another secret_key."
        whole = loss_store.get(tx, row.id, person.teams, now)
        if whole and (saved := _open(tx, whole)):
            changes = _changes(tx, saved, newest.setdefault((saved.kind, saved.id), saved), now)
        shown.append(replace(_to_response(row), changes=changes))
    return shown[offset:], len(rows)


def read(tx: Tx, person: Person, key: str, now: datetime) -> tuple[SavedCopy, Original]:
    """Return a copy that a person may restore, with its content. Raises NotFound, Forbidden, Conflict."""
    visible = _visible(tx, person, now)
    newest = next((one for one in visible if one.name == key), None)  # a name such as "db" is no prefix
    with_prefix = [] if newest else [one.id for one in visible if one.id.startswith(key)]
    if len(with_prefix) > 1:
        raise Conflict(f"The ids of several copies begin with {key!r}; give more of the id.")
    row = loss_store.get(tx, with_prefix[0] if with_prefix else key, person.teams, now)
    if row is None or _is_out_of_reach(tx, person, row, now):
        if newest:
            raise NotFound(
                Advice.of(
                    f"Give the id of a copy. For the newest of the {newest.kind} {key}, run ",
                    Action.UNDO(newest.id),
                    ".",
                )
            )
        raise NotFound(
            Advice.of(f"There is no copy {key[:64]!r}; ", Action.UNDO(), f" lists those of the last {KEPT_DAYS} days.")
        )
    kind = KINDS[row.kind]
    person.require(row.team_id, kind.role, "patch" if kind.role == "operator" else "admin")
    if (saved := _open(tx, row)) is None:
        raise Conflict(f"The copy was encrypted with another secret_key; create the {row.kind} again.")
    return _to_response(row), saved


def restore(tx: Tx, person: Person, key: str, now: datetime) -> SavedCopy:
    """Make an object as it is in a copy. Raises NotFound, Forbidden, Conflict, ValidationFailed."""
    shown, original = read(tx, person, key, now)
    original.restore(tx, person, now)
    audit.note(tx, "copy.restore", original.id, now, original.team_id, kind=original.kind, name=original.name)
    return shown


def _visible(tx: Tx, person: Person, now: datetime) -> list[loss_store.Row]:
    rows = loss_store.of_teams(tx, person.teams, now)
    with_role = [row for row in rows if row.team_id in person.teams_as(KINDS[row.kind].role)]
    return [row for row in with_role if not _is_out_of_reach(tx, person, row, now)]


def _is_out_of_reach(tx: Tx, person: Person, row: loss_store.Row, now: datetime) -> bool:
    """Return whether a copy is of an account that the person does not manage; its row names only one of its teams."""
    if row.kind != Account.kind:
        return False
    try:
        teams = account.reach(person)
    except Forbidden:
        return True
    if teams is None:
        return False
    whole = loss_store.get(tx, row.id, teams, now)
    saved = _open(tx, whole) if whole else None
    return not (isinstance(saved, Account) and saved.is_only_in(teams))


def _open(tx: Tx, row: loss_store.Row) -> Original | None:
    content = secret_box.unseal(tx, PURPOSE, row.id, row.sealed)
    return None if content is None else msgspec.json.decode(content, type=KINDS[row.kind])


def _changes(tx: Tx, saved: Original, newest: Original, now: datetime) -> str:
    """Say how the object differs from a copy; one that is gone was last as in its ``newest`` copy."""
    present = saved.read(tx, saved.id)
    changes = schedule_words.changed_settings(saved.settings(tx, now), (present or newest).settings(tx, now))
    return " ".join(changes if present else [*changes, saved.gone])


def _to_response(row: loss_store.Row) -> SavedCopy:
    times = {"created_at": stamp(row.created_at), "expires_at": stamp(row.created_at + loss_store.LIFETIME)}
    return SavedCopy(id=row.id, team_id=row.team_id, kind=row.kind, name=row.name, **times)
