"""The audit log: an append-only chain of rows, each with the hash of the row before it.

A row's hash is SHA-256 over its canonical content and the hash of the row before it, so no row can be changed, added or
removed without changing all later hashes. The head (number and hash of the last row) is kept beside the log and signed
with a key that is not in the database, so somebody with access to the database alone cannot truncate or rewrite the
chain. Restoring an older copy of the whole database can only be detected by a hash that is kept elsewhere. Triggers
refuse UPDATE and DELETE; they protect against mistakes, not against the owner of the database.
"""

import hashlib
import hmac
import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache, partial
from operator import itemgetter
from typing import Any

from sqlalchemy import ColumnElement, String, func, insert, inspect, or_, select, true, update

from nanny_ops.control.db.audit_actor import Caller
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import audit, audit_head
from nanny_ops.protocol.text.clock import micros

#: Previous hash of the first row.
ZERO_HASH = "0" * 64
#: Action of the row that the log itself writes when the head's signature is not valid.
BROKEN = "audit.broken"
#: Rows read at once.
BATCH = 500
#: PostgreSQL advisory lock under which the first row is written: there is no head yet that could be locked.
FIRST_LOCK = 6_102_025
#: Built once, since that takes an entry from 430 to 125 microseconds.
HEAD = select(audit_head).where(audit_head.c.id == 1)
LOCKED_HEAD = HEAD.with_for_update()
INSERT = insert(audit)
MOVE = update(audit_head).where(audit_head.c.id == 1)
WIDTHS = {name: column.type.length for name, column in audit.c.items() if isinstance(column.type, String)}
LAST_SEQ = select(func.max(audit.c.seq))


@dataclass(frozen=True)
class Row:
    """One entry; ``at`` is the number of microseconds that its hash covers, ``detail`` is the text of a JSON object."""

    seq: int
    at: int
    kind: str
    actor: str
    name: str
    token_id: str
    action: str
    object: str
    team_id: str
    peer: str
    request_id: str
    detail: str
    prev: str
    hash: str


_HASHED_VALUES = itemgetter(*(name for name in Row.__dataclass_fields__ if name != "hash"))
_COMPACT, _SORTED = json.JSONEncoder(separators=(",", ":")), json.JSONEncoder(sort_keys=True)


@dataclass(frozen=True)
class Verdict:
    """The result of a verification; ``problem`` is empty if the chain is valid, else ``seq`` is the first bad row."""

    rows: int
    last: str
    seq: int = 0
    problem: str = ""


@dataclass(frozen=True)
class Filter:
    """Filter for rows; ``teams`` None means all, also those of no team."""

    teams: Collection[str] | None
    action: str = ""
    actor: str = ""
    object: str = ""
    since: datetime | None = None
    until: datetime | None = None
    #: Match parts of the values in any case, and find an object by the names in an entry's details too.
    is_partial: bool = False

    def where(self) -> ColumnElement[bool]:
        """Return the condition."""
        found: ColumnElement[bool] = true()
        if self.teams is not None:
            found &= audit.c.team_id.in_(self.teams)
        if self.action:
            found &= self._matches(self.action, "action")
        if self.object:
            found &= self._matches(self.object, "object", *(["detail"] if self.is_partial else []))
        if self.actor:
            found &= self._matches(self.actor, "actor", "name")
        if self.since is not None:
            found &= audit.c.at >= micros(self.since)
        if self.until is not None:
            found &= audit.c.at < micros(self.until)
        return found

    def _matches(self, text: str, *names: str) -> ColumnElement[bool]:
        columns = [audit.c[name] for name in names]
        return or_(*(one.icontains(text, autoescape=True) if self.is_partial else one == text for one in columns))


def append(tx: Tx, at: datetime, action: str, resource: str, team_id: str, detail: dict[str, Any]) -> None:
    """Add a row about an action of the transaction's caller; it is committed together with the change."""
    last, prev, genuine = tx.shared.get(audit_head.name) or _head(tx)
    if not genuine:
        last, prev = _add(tx, last, prev, at, BROKEN, "", "", {"head": last})
    last, prev = _add(tx, last, prev, at, action, resource, team_id, detail)
    tx.finish(audit_head.name, partial(_move_head, tx, last, prev))
    tx.shared[audit_head.name] = (last, prev, True)


def _move_head(tx: Tx, last: int, hashed: str) -> None:
    head = {"seq": last, "hash": hashed, "signature": _sign(tx.seal, last, hashed)}
    if tx.connection.execute(MOVE, head).rowcount == 0:
        tx.connection.execute(insert(audit_head), {"id": 1, **head})


def page(tx: Tx, wanted: Filter, limit: int, offset: int) -> tuple[list[Row], int]:
    """Return a page of rows, newest first, and how many there are."""
    where = wanted.where()
    newest = select(audit.c.seq).where(where).order_by(audit.c.seq.desc()).limit(limit).offset(offset)
    rows = tx.connection.execute(select(audit).where(audit.c.seq.in_(newest)).order_by(audit.c.seq.desc()))
    total = tx.connection.execute(select(func.count()).select_from(audit).where(where)).scalar_one()
    return [Row(**row._mapping) for row in rows], total


def after(tx: Tx, wanted: Filter, seq: int) -> list[Row]:
    """Return the next rows after ``seq``, oldest first, a bounded number at once."""
    where = wanted.where() & (audit.c.seq > seq)
    rows = tx.connection.execute(select(audit).where(where).order_by(audit.c.seq).limit(BATCH))
    return [Row(**row._mapping) for row in rows]


def actions_after(tx: Tx, seq: int | None) -> tuple[int, set[str]]:
    """Return the number of the last entry, and the actions after a given one; nothing for None."""
    last = tx.connection.execute(LAST_SEQ).scalar() or 0
    if seq is None or last <= seq:
        return last, set()
    done = select(audit.c.action).where((audit.c.seq > seq) & (audit.c.seq <= last)).distinct()
    return last, set(tx.connection.execute(done).scalars())


def is_logged(tx: Tx, action: str, resource: str, actor: str, since: datetime) -> bool:
    """Check whether an action of an actor on an object was logged after an instant."""
    condition = (
        (audit.c.object == resource)
        & (audit.c.action == action)
        & (audit.c.actor == actor)
        & (audit.c.at > micros(since))
    )
    return tx.connection.execute(select(audit.c.seq).where(condition).limit(1)).first() is not None


def verify(tx: Tx, behind: int = 0) -> Verdict:
    """Verify the chain, or the part after row ``behind``, and compare its last row with the signed head."""
    expected, prev, count = behind + 1, _hash_of(tx, behind), 0
    for row in _rows(tx, behind):
        if row.seq != expected:
            return Verdict(count, prev, expected, "is missing")
        if row.prev != prev:
            return Verdict(count, prev, row.seq, "does not match the hash of the row before it")
        if row.hash != digest(row):
            return Verdict(count, prev, row.seq, "was changed")
        if row.action == BROKEN:
            return Verdict(count, prev, row.seq, "marks a head that was not signed with this key")
        expected, prev, count = expected + 1, row.hash, count + 1
    return _compared(tx, Verdict(count, prev), expected - 1)


def has_table(tx: Tx) -> bool:
    """Check whether the database is new enough to have an audit log."""
    return inspect(tx.connection).has_table(audit.name)


def has_head(tx: Tx) -> bool:
    """Check whether anything has been logged and signed."""
    return tx.connection.execute(HEAD).first() is not None


def is_signed_with_own_key(tx: Tx) -> bool:
    """Check whether the head was signed with the key of this transaction."""
    head = tx.connection.execute(HEAD).first()
    return head is not None and hmac.compare_digest(head.signature, _sign(tx.seal, head.seq, head.hash))


def has_hash(tx: Tx, hashed: str) -> bool:
    """Check whether an entry has this hash. A hash kept elsewhere proves that no older copy was restored."""
    return tx.connection.execute(select(audit.c.seq).where(audit.c.hash == hashed).limit(1)).first() is not None


def digest(row: Row) -> str:
    """Return the hash that a row must have."""
    return _hash(_HASHED_VALUES(vars(row)))


def _hash(values: Sequence[int | str]) -> str:
    return hashlib.sha256(_COMPACT.encode(values).encode()).hexdigest()


def _head(tx: Tx) -> tuple[int, str, bool]:
    found = tx.connection.execute(LOCKED_HEAD).first()
    if found is None and tx.connection.dialect.name == "postgresql":  # SQLite has one writer anyway
        tx.connection.execute(select(func.pg_advisory_xact_lock(FIRST_LOCK)))
        found = tx.connection.execute(LOCKED_HEAD).first()
    if found is not None and hmac.compare_digest(found.signature, _sign(tx.seal, found.seq, found.hash)):
        return found.seq, found.hash, True
    newest = tx.connection.execute(LAST_SEQ).scalar_one() or 0
    if found is None:
        return newest, ZERO_HASH, newest == 0
    return max(found.seq, newest), found.hash, False


def _add(
    tx: Tx, last: int, prev: str, at: datetime, action: str, resource: str, team_id: str, detail: dict[str, Any]
) -> tuple[int, str]:
    texts = {"action": action, "object": resource, "team_id": team_id}
    row = {"seq": last + 1, "at": micros(at), **_caller_columns(tx.caller), **_fitted(texts)}
    row["detail"], row["prev"] = _SORTED.encode(detail), prev
    hashed = row["hash"] = _hash(_HASHED_VALUES(row))
    tx.execute(INSERT, row)
    return last + 1, hashed


@lru_cache(maxsize=1)  # a batch writes a thousand rows for one caller
def _caller_columns(caller: Caller) -> dict[str, Any]:
    texts = {"kind": caller.kind, "actor": caller.id, "name": caller.name, "token_id": caller.token_id}
    return _fitted({**texts, "peer": caller.peer, "request_id": caller.request_id})


def _fitted(texts: dict[str, str]) -> dict[str, Any]:
    return {name: _sanitize(text)[: WIDTHS[name]] for name, text in texts.items()}


def _compared(tx: Tx, walked: Verdict, last: int) -> Verdict:
    head = tx.connection.execute(HEAD).first()
    if head is None:
        return Verdict(walked.rows, walked.last, last, "is not followed by a signed head")
    if not hmac.compare_digest(head.signature, _sign(tx.seal, head.seq, head.hash)):
        return Verdict(walked.rows, walked.last, last, "is followed by a head that is not signed with this key")
    if head.seq > last:
        return Verdict(walked.rows, walked.last, last + 1, "is missing, and all rows after it")
    if (head.seq, head.hash) != (last, walked.last):
        return Verdict(walked.rows, walked.last, head.seq, "is the last signed row, but more rows follow")
    return walked


def _rows(tx: Tx, behind: int) -> Iterator[Row]:
    unfiltered = Filter(teams=None)
    while found := after(tx, unfiltered, behind):
        yield from found
        behind = found[-1].seq


def _hash_of(tx: Tx, seq: int) -> str:
    if seq == 0:
        return ZERO_HASH
    return tx.connection.execute(select(audit.c.hash).where(audit.c.seq == seq)).scalar() or ""


def _sign(key: bytes, seq: int, hashed: str) -> str:
    return hmac.new(key, f"audit head|{seq}|{hashed}".encode(), hashlib.sha256).hexdigest()


def _sanitize(text: str) -> str:
    # PostgreSQL rejects NUL characters, lone surrogates and texts longer than the column.
    if text.isascii() and "\0" not in text:
        return text
    return text.replace("\0", "\N{REPLACEMENT CHARACTER}").encode("utf-8", "replace").decode()
