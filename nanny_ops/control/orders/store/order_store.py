"""Orders of every kind, in the table ``operations``."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cache
from typing import Any, TypeVar, get_args

import msgspec
from sqlalchemy import ColumnElement, Executable, Row, bindparam, case, func, insert, or_, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import IS_APPLIED_PATCH, operations
from nanny_ops.control.guests.store import guest_orders
from nanny_ops.protocol.operation import MOVES, OPEN, AnyKind, Status

T = TypeVar("T")
#: The expiry of orders that do not expire: the year 9999.
NEVER = datetime(9999, 1, 1, tzinfo=UTC)
#: The author of the orders that are only a regression check. No list, event or audit entry has them. It is also their
#: request key, by whose index they are found; retention deletes them after a day.
UNLISTED = "regression-check"
#: Prefixes of ids, for kinds where that is not their name.
ID_PREFIXES = {"generation": "gen", "synthetic": "synth", "investigation": "inv", "playbook": "run"}
#: Built once: on the path of every order the building of a statement costs more than its execution.
ADD = insert(operations)
OPEN_OF = (
    select(operations)
    .where(operations.c.agent_id.in_(bindparam("agents", expanding=True)) & operations.c.status.in_(OPEN))
    .order_by(operations.c.created_at, operations.c.id)
)

BY_ID = select(operations).where(operations.c.id == bindparam("id"))
OF_AGENT = BY_ID.where(operations.c.agent_id == bindparam("agent"))
OF_TEAMS = BY_ID.where(operations.c.team_id.in_(bindparam("teams", expanding=True)))
OF_KIND = OF_TEAMS.where(operations.c.kind == bindparam("kind"))
BY_REQUEST_KEY = (
    select(operations)
    .where((operations.c.request_key == bindparam("key")) & (operations.c.created_at >= bindparam("since")))
    .order_by(operations.c.created_at.desc())
    .limit(1)
)
SETTLED = select(operations.c.id).where(
    operations.c.id.in_(bindparam("ids", expanding=True)),
    operations.c.status.in_([status for status, moves in MOVES.items() if not moves]),
)
OVERDUE = (
    select(operations)
    .where(operations.c.status.in_(OPEN) & (operations.c.expires_at <= bindparam("now")))
    .order_by(operations.c.expires_at)
    .limit(bindparam("most"))
)


@dataclass(frozen=True, kw_only=True)
class CommonSpec:
    """What can be read from the request of an order of any kind; a kind that lacks a field has its default."""

    #: Which variant of its kind it is, such as ``dry-run`` or ``evacuate``.
    mode: str = ""
    action: str = ""
    timeout_seconds: int = 0
    args: list[str] = field(default_factory=list)
    #: What its parent calls the target, the target's node, and how long the parent expects it to run.
    name: str = ""
    node: str = ""
    estimate_seconds: int = 0
    #: How many orders of its parent for the same step have changed nothing before it.
    attempt: int = 0
    #: Whether it checks or rolls back a guest that may be broken, so that its parent lets it begin at any time.
    is_urgent: bool = False
    #: The reason with which an admin has let it begin outside the window of its guest.
    emergency: str = ""
    #: What spoke against it when it was placed or began, but has not stopped it.
    warnings: list[str] = field(default_factory=list)
    #: Since when its agent sees its guest on another node than the inventory does.
    missed_at: datetime | None = None
    #: The agents that it has left to follow its guest.
    former_agents: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class _Outputs:
    receipt: str | None = None


@dataclass(frozen=True)
class StoredOrder:
    """An order. ``target`` is ``host``, a guest such as ``lxc:101``, or ``fleet``, for which ``agent_id`` is empty.

    ``request`` and ``result`` are JSON as stored, which the API shows unchanged. Read them as the records of their
    kind, in which every field that a row may lack has a default.
    """

    id: str
    team_id: str
    agent_id: str
    kind: str
    status: str
    target: str
    request: dict[str, Any]
    created_by: str
    created_at: datetime
    updated_at: datetime
    expires_at: datetime
    outcome: str | None = None
    reason: str = ""
    vmid: int | None = None
    #: Set once its guest has left that VMID, which then stands for another guest or for none.
    guest_id: str | None = None
    script_id: str | None = None
    result: dict[str, Any] | None = field(default=None)
    delivered_at: datetime | None = None
    started_at: datetime | None = None
    finished_at: datetime | None = None
    lease_token: int = 0
    lease_until: datetime | None = None
    claim: str | None = None
    silent_at: datetime | None = None
    held_until: datetime | None = None
    asked_at: datetime | None = None
    request_key: str | None = None
    request_digest: str | None = None
    #: The parent order that has placed it.
    parent_id: str | None = None
    outputs_dropped_at: datetime | None = None
    #: Of a patch that has ended; read it with ``patch_records.verdict.of``.
    verdict: dict[str, Any] | None = None

    @property
    def spec(self) -> CommonSpec:
        """Return the fields of the request that do not depend on the kind."""
        return self.request_as(CommonSpec)

    @property
    def receipt(self) -> str | None:
        """Return the name under which the outputs of its result are stored, if it has any."""
        return self.result_as(_Outputs).receipt

    def request_as(self, record: type[T]) -> T:
        """Return the request as a record."""
        return msgspec.convert(self.request, record)

    def with_request(self, changed: object) -> "StoredOrder":
        """Return a draft whose request has the fields of a record; change one as in ``replace(spec, mode="dry-run")``.

        Only the fields that differ are written, so the request keeps those that the record does not have.
        """
        before = self.request_as(type(changed))
        differing = {name: value for name, value in vars(changed).items() if value != getattr(before, name)}
        return replace(self, request=self.request | msgspec.to_builtins(differing))

    def result_as(self, record: type[T]) -> T:
        """Return the result as a record, which has only defaults while there is no result."""
        return msgspec.convert(self.result or {}, record)


def add(tx: Tx, order: StoredOrder) -> None:
    """Write a new order."""
    tx.execute(ADD, vars(order))


def get(tx: Tx, order_id: str, kind: str | None, teams: Collection[str]) -> StoredOrder | None:
    """Find an order of these teams, of one kind or of any."""
    query = tx.held(OF_TEAMS if kind is None else OF_KIND)
    return _order(tx.connection.execute(query, {"id": order_id, "teams": list(teams), "kind": kind}).first())


def of_agent(tx: Tx, order_id: str, agent_id: str) -> StoredOrder | None:
    """Find an order of an agent."""
    return _order(tx.connection.execute(tx.held(OF_AGENT), {"id": order_id, "agent": agent_id}).first())


def find(tx: Tx, order_id: str) -> StoredOrder | None:
    """Find an order of anybody: only to distinguish a foreign order from an unknown id."""
    return _order(tx.connection.execute(BY_ID, {"id": order_id}).first())


def get_many(tx: Tx, ids: Collection[str]) -> dict[str, StoredOrder]:
    """Return these orders, of anybody, by id."""
    rows = tx.connection.execute(select(operations).where(operations.c.id.in_(ids))) if ids else ()
    return {row.id: StoredOrder(**row._mapping) for row in rows}


def settled(tx: Tx, ids: Collection[str]) -> set[str]:
    """Return those of these ids whose orders cannot change any more, without reading the orders."""
    return set(tx.connection.execute(SETTLED, {"ids": list(ids)}).scalars()) if ids else set()


def open_of(tx: Tx, agent_id: str) -> list[StoredOrder]:
    """Return an agent's open orders, oldest first."""
    return open_by_agent(tx, [agent_id])[agent_id]


def open_by_agent(tx: Tx, agent_ids: Collection[str]) -> dict[str, list[StoredOrder]]:
    """Return the open orders of each of these agents, oldest first."""
    found: dict[str, list[StoredOrder]] = {agent_id: [] for agent_id in agent_ids}
    for row in tx.connection.execute(OPEN_OF, {"agents": list(found)}) if found else ():
        found[row.agent_id].append(StoredOrder(**row._mapping))
    return found


def open_of_kind(tx: Tx, team_id: str, kind: str) -> list[StoredOrder]:
    """Return a team's orders of a kind that have not ended, oldest first."""
    chosen = (operations.c.team_id == team_id) & (operations.c.kind == kind) & operations.c.status.in_(OPEN)
    rows = tx.connection.execute(select(operations).where(chosen).order_by(operations.c.created_at, operations.c.id))
    return [StoredOrder(**row._mapping) for row in rows]


def last_of_kind(tx: Tx, team_id: str, kind: str, limit: int) -> list[StoredOrder]:
    """Return a team's last orders of a kind, newest first."""
    chosen = select(operations).where(operations.c.team_id == team_id, operations.c.kind == kind)
    rows = tx.connection.execute(chosen.order_by(operations.c.created_at.desc()).limit(limit))
    return [StoredOrder(**row._mapping) for row in rows]


def waiting_for_repair(tx: Tx, team_id: str) -> list[StoredOrder]:
    """Return a team's running orders that have reported a wait for a repair, oldest first."""
    chosen = operations.c.status == Status.RUNNING
    chosen &= operations.c.request[("repair_wait", "until")].as_string().is_not(None)
    rows = tx.connection.execute(select(operations).where(chosen).order_by(operations.c.created_at, operations.c.id))
    # With the team in the query, SQLite may visit all its orders.
    return [StoredOrder(**row._mapping) for row in rows if row.team_id == team_id]


def by_request_key(tx: Tx, key: str, since: datetime) -> StoredOrder | None:
    """Find the newest order with this key since an instant, and lock the key against concurrent requests."""
    tx.lock(key)
    return _order(tx.connection.execute(BY_REQUEST_KEY, {"key": key, "since": since}).first())


def page(
    tx: Tx, kind: str | None, teams: Collection[str], limit: int, offset: int, **filters: Any
) -> tuple[list[StoredOrder], int]:
    """Return a page of one kind or of all, newest first, and how many there are.

    Filters are columns, or ``mode`` of the request, that must equal a value; for ``id`` a prefix is enough.
    ``vmid`` stands for the guest that has it now, in any cluster; ``guest`` is the id of one guest.
    """
    chosen: ColumnElement[bool] = operations.c.team_id.in_(teams)
    if kind is not None:
        chosen &= operations.c.kind == kind
    if typed := filters.pop("id", "").lower():
        prefixes = ["", *(f"{ID_PREFIXES.get(name, name)}-" for name in ([kind] if kind else get_args(AnyKind)))]
        chosen &= or_(*(operations.c.id.startswith(f"{prefix}{typed}", autoescape=True) for prefix in prefixes))
    if (vmid := filters.pop("vmid", None)) is not None:
        chosen &= guest_orders.of_vmid(vmid)
    if guest_id := filters.pop("guest", ""):
        chosen &= guest_orders.of_guest(guest_id)
    mode = filters.pop("mode", None)
    for name, value in filters.items():
        chosen &= operations.c[name] == value
    wanted = chosen if mode is None else chosen & _has_mode(kind, mode)
    listed = select(operations).where(wanted, operations.c.request_key.is_distinct_from(UNLISTED))
    newest = listed.order_by(operations.c.created_at.desc(), operations.c.id)
    found = [StoredOrder(**row._mapping) for row in tx.connection.execute(newest.limit(limit).offset(offset))]
    if (kind, mode) == ("patch", "dry-run"):  # only the other patches have an index
        return found, _count(tx, chosen) - _count(tx, chosen & IS_APPLIED_PATCH)
    return found, _count(tx, wanted)


def _has_mode(kind: str | None, mode: str) -> ColumnElement[bool]:
    return IS_APPLIED_PATCH if (kind, mode) == ("patch", "apply") else operations.c.request["mode"].as_string() == mode


def _count(tx: Tx, chosen: ColumnElement[bool]) -> int:
    """Count the unlisted orders apart, since an index alone can count all orders, but does not tell those."""
    unlisted = select(func.count(case((chosen, 1)))).where(operations.c.request_key == UNLISTED).correlate(None)
    count = select(func.count() - unlisted.scalar_subquery()).select_from(operations).where(chosen)
    return tx.connection.execute(count).scalar_one()


def overdue(tx: Tx, now: datetime, limit: int) -> list[StoredOrder]:
    """Return open orders whose expiry has passed, oldest first."""
    rows = tx.connection.execute(tx.held(OVERDUE, pass_over=True), {"now": now, "most": limit})
    return [StoredOrder(**row._mapping) for row in rows]


def change(tx: Tx, order_id: str, **values: Any) -> None:
    """Change fields of an order."""
    tx.execute(_update_statement(tuple(values)), {"the_id": order_id, **{f"new_{key}": values[key] for key in values}})


@cache
def _update_statement(names: tuple[str, ...]) -> Executable:
    """Return the statement that changes these fields, built once for all orders."""
    statement = update(operations).where(operations.c.id == bindparam("the_id"))
    return statement.values({name: bindparam(f"new_{name}") for name in names})


def _order(row: Row[Any] | None) -> StoredOrder | None:
    return None if row is None else StoredOrder(**row._mapping)
