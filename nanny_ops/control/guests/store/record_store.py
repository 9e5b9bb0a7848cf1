"""The records of guests, and the move of a record with everything that is filed under its place.

A place is a scope and a VMID. A guest whose VMID another one has taken is *set aside*: its scope is then its own id, so
that its rows stay together, and no query for the old place finds them.
"""

from collections.abc import Collection
from dataclasses import asdict, dataclass
from datetime import datetime
from typing import Any, NamedTuple

from sqlalchemy import ColumnElement, delete, func, or_, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.advisory import cve_targets, exposures
from nanny_ops.control.db.tables.core import agents, operations, packages
from nanny_ops.control.db.tables.patch import held_versions, upkeep
from nanny_ops.control.db.tables.proxmox import guests, snapshots
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.control.guests.signs import Signs
from nanny_ops.control.guests.store import guest_orders
from nanny_ops.protocol.operation import OPEN

STRANDED_BACKUP = "Its guest has left the VMID under which it was made; remove it in Proxmox VE when it is not needed."


@dataclass(frozen=True, kw_only=True)
class Record:
    """The columns of a guest that concern its identity."""

    id: str
    team_id: str
    scope: str
    #: The scope that it had before it was set aside; else None.
    former_scope: str | None
    vmid: int
    kind: str
    name: str
    node: str
    reported_by: str
    created_at: datetime
    updated_at: datetime
    gone_at: datetime | None
    unknown_since: datetime | None
    exclusion: dict[str, Any] | None
    signs: Signs

    @property
    def target(self) -> str:
        """Return its name as the target of an order."""
        return f"{self.kind}:{self.vmid}"

    @property
    def label(self) -> str:
        """Return its name for people, such as ``db (104)``."""
        return f"{self.signs.name or self.name} ({self.vmid})"


class Names(NamedTuple):
    """All that a guest can be called by."""

    id: str
    scope: str
    vmid: int
    name: str


_RECORDS = select(*(guests.c[name] for name in Record.__annotations__)).order_by(guests.c.vmid, guests.c.id)


def in_scope(tx: Tx, scope: str, vmids: Collection[int] | None = None) -> dict[int, Record]:
    """Return the guests of a scope by VMID, also those that are gone: all, or those of one report."""
    chosen = guests.c.scope == scope
    if vmids is not None:
        chosen &= guests.c.vmid.in_(vmids)
    return {record.vmid: record for record in _records(tx, chosen)}


def with_ids(tx: Tx, team_id: str, ids: Collection[str]) -> list[Record]:
    """Return some guests of a team."""
    return _records(tx, (guests.c.team_id == team_id) & guests.c.id.in_(ids)) if ids else []


def with_vmid(tx: Tx, team_id: str, vmid: int) -> list[Record]:
    """Return the guests that a VMID stands for in a team: in each scope, the last one that had it."""
    return _records(tx, (guests.c.team_id == team_id) & (guests.c.vmid == vmid) & guests.c.former_scope.is_(None))


def names(tx: Tx, team_id: str) -> list[Names]:
    """Return the names of a team's existing guests."""
    query = select(*(guests.c[name] for name in Names._fields))
    rows = tx.connection.execute(query.where(guests.c.team_id == team_id, guests.c.gone_at.is_(None)))
    return list(map(Names._make, rows))


def resembling(tx: Tx, team_id: str, wanted: Collection[Signs]) -> list[Record]:
    """Return the guests of a team that share a sign with one of these."""
    shared = [
        guests.c.signs[name].as_string().in_({getattr(signs, name) for signs in wanted} - {""})
        for name in ("uid", "name", "mac_address", "uuid")
    ]
    return _records(tx, (guests.c.team_id == team_id) & or_(*shared))


def revoked_agents(tx: Tx, team_id: str) -> set[str]:
    """Return the ids of a team's agents that will never report their guests again."""
    query = select(agents.c.id).where(agents.c.team_id == team_id, agents.c.status == "revoked")
    return set(tx.connection.execute(query).scalars())


def put_signs(tx: Tx, guest_id: str, signs: Signs) -> None:
    """Store the signs of a guest."""
    _change(tx, guest_id, signs=asdict(signs))


def put_exclusion(tx: Tx, guest_id: str, exclusion: dict[str, Any]) -> None:
    """Store the exclusion of a guest."""
    _change(tx, guest_id, exclusion=exclusion)


def set_aside(tx: Tx, record: Record, now: datetime) -> None:
    """Free the place of a guest. Its orders are marked as its own, and rollouts under way find it gone."""
    members = select(agents.c.id).where(
        (func.coalesce(agents.c.cluster_pk, agents.c.id) == record.scope) | (agents.c.id == record.reported_by)
    )
    own = (operations.c.vmid == record.vmid) & operations.c.agent_id.in_(members) & operations.c.guest_id.is_(None)
    tx.connection.execute(update(operations).where(own).values(guest_id=record.id))
    tx.connection.execute(delete(packages).where(packages.c.agent_id.in_(members), packages.c.target == record.target))
    under_way = select(operations.c.id).where(operations.c.kind == "rollout", operations.c.status.in_(OPEN))
    planned = update(rollout_targets).filter_by(scope=record.scope, target=record.target)
    tx.connection.execute(planned.where(rollout_targets.c.operation_id.in_(under_way)).values(scope=record.id))
    # A node deletes a backup only for the guest under whose VMID it is listed.
    backups = update(snapshots).filter_by(scope=record.scope, vmid=record.vmid, kind="backup", state="kept")
    tx.connection.execute(backups.values(expires_at=None, reason=STRANDED_BACKUP))
    status = update(upkeep).filter_by(scope=record.scope, target=record.target)
    tx.connection.execute(status.values(looked_at=None, images=None, applications=None))
    _refile(tx, record.scope, record, record.id, record.vmid)
    # The name may be that of an unfinished successor.
    last_known = {"name": record.signs.name or record.name, "gone_at": record.gone_at or now}
    _change(tx, record.id, scope=record.id, former_scope=record.scope, cluster_pk=None, **last_known)


def bring_back(tx: Tx, record: Record, scope: str, vmid: int) -> None:
    """Give a free place to a guest that was set aside; it counts as gone until its report is stored."""
    _refile_over(tx, record, scope, vmid)
    _change(tx, record.id, scope=scope, vmid=vmid, former_scope=None)


def keep_orders(tx: Tx, agent_id: str) -> None:
    """Mark the ended orders of an agent that leaves its cluster as their guests'; its VMIDs will mean others."""
    own = update(operations).filter_by(agent_id=agent_id, guest_id=None).where(operations.c.vmid.is_not(None))
    tx.connection.execute(own.where(operations.c.status.not_in(OPEN)).values(guest_id=guest_orders.GUEST_ID))


def hand_over_history(tx: Tx, record: Record, heir: Record) -> None:
    """Give the orders, backups and patch status of a guest that was set aside to another record."""
    tx.connection.execute(update(operations).filter_by(guest_id=record.id).values(guest_id=heir.id))
    _refile_over(tx, record, heir.scope, heir.vmid)
    put_signs(tx, record.id, Signs(was_gone=True))  # a later restore is the heir's


def has_patch(tx: Tx, guest_id: str) -> bool:
    """Return whether a guest has got an order to install updates."""
    query = select(operations.c.id).where(guest_orders.of_guest(guest_id), operations.c.kind == "patch")
    return tx.connection.execute(query.where(operations.c.request["mode"].as_string() == "apply")).first() is not None


def rescope(tx: Tx, old: str, new: str) -> None:
    """Let the guests that were set aside follow their scope into another."""
    tx.connection.execute(update(guests).filter_by(former_scope=old).values(former_scope=new))


def _refile_over(tx: Tx, record: Record, scope: str, vmid: int) -> None:
    """File the rows of a guest that was set aside under a place, instead of what a first check has left there."""
    for table in (upkeep, held_versions):
        tx.connection.execute(delete(table).filter_by(scope=scope, target=f"{record.kind}:{vmid}"))
    own_names = select(snapshots.c.name).filter_by(scope=record.id)
    tx.connection.execute(delete(snapshots).filter_by(scope=scope, vmid=vmid).where(snapshots.c.name.in_(own_names)))
    _refile(tx, record.id, record, scope, vmid)


def _refile(tx: Tx, old_scope: str, record: Record, scope: str, vmid: int) -> None:
    target = f"{record.kind}:{vmid}"
    for table in (upkeep, held_versions, cve_targets, exposures):
        rows = update(table).filter_by(scope=old_scope, target=record.target)
        tx.connection.execute(rows.values(scope=scope, target=target))
    rows = update(snapshots).filter_by(scope=old_scope, vmid=record.vmid)
    tx.connection.execute(rows.values(scope=scope, target=target, vmid=vmid))


def _change(tx: Tx, guest_id: str, **values: Any) -> None:
    tx.connection.execute(update(guests).where(guests.c.id == guest_id).values(**values))


def _records(tx: Tx, chosen: ColumnElement[bool]) -> list[Record]:
    found = []
    for row in tx.connection.execute(_RECORDS.where(chosen)):
        signs = Signs(**row.signs) if row.signs else Signs(name=row.name)
        found.append(Record(**{**row._mapping, "signs": signs}))
    return found
