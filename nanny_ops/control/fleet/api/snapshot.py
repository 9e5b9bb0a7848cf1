"""List and show the snapshots and backups that orders made; :mod:`.prune` removes them."""

from datetime import timedelta
from typing import Annotated, Any

from fastapi import Query

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import snapshot
from nanny_ops.control.fleet.store import snapshot_store
from nanny_ops.control.fleet.store.snapshot_store import EXISTING_STATES, Filter
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.snapshots import need, rollback
from nanny_ops.control.state import Control
from nanny_ops.protocol.operation import parse_vmid
from nanny_ops.protocol.rollback import RollbackPreview
from nanny_ops.protocol.snapshot import SnapshotKind, SnapshotRow, SnapshotState

router = Router(prefix="/api/snapshots", tags=["snapshots"])
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such snapshot"}}


@router.get("")
async def list_snapshots(
    person: AsPerson,
    control: Control,
    paging: Paging,
    guest_id: Annotated[str, Query(max_length=64, description="Only those of the guest with this id.")] = "",
    vmid: Annotated[str | None, Query(max_length=64, description="Only those of guests with this VMID.")] = None,
    agent_id: Annotated[
        str, Query(max_length=64, description="Only those that this agent made, or whose guests it reports.")
    ] = "",
    cluster: Annotated[str, Query(max_length=255, description="Only those in this cluster, by id or name.")] = "",
    operation_id: Annotated[
        str, Query(max_length=64, description="Only snapshots that this task took, by its id.")
    ] = "",
    kind: Annotated[SnapshotKind | None, Query(description="Only snapshots, backups or kept states.")] = None,
    state: Annotated[SnapshotState | None, Query(description="Only those of this state.")] = None,
    older_than_hours: Annotated[int | None, Query(ge=0, le=87_600, description="Only those older than this.")] = None,
    past: Annotated[bool, Query(description="Include those that are removed or gone.")] = False,
    id_prefix: IdPrefix = "",
) -> Listed[SnapshotRow]:
    """List existing snapshots and backups made by tasks, or with the prefix of nanny-ops, newest first."""
    now = control.clock()
    before = None if older_than_hours is None else now - timedelta(hours=older_than_hours)
    wanted = Filter(
        guest_id=guest_id,
        vmid=parse_vmid(vmid),
        agent_id=agent_id,
        cluster=cluster,
        operation_id=operation_id,
        kind=kind or "",
        states=(state,) if state else () if past else EXISTING_STATES,
        before=before,
        id_prefix=id_prefix,
    )

    def read(tx: Tx) -> tuple[list[SnapshotRow], int]:
        rows, total = snapshot_store.page(tx, person.teams, wanted, paging.limit, paging.offset)
        return need.to_responses(tx, rows, now), total

    return paging.of(*await control.database.read(read))


@router.get("/{snapshot_id}", responses=MISSING)
async def get_snapshot(snapshot_id: str, person: AsPerson, control: Control) -> SnapshotRow:
    """Show a snapshot or backup: the task that made it, whether it exists, and the age of this information."""
    now = control.clock()
    return await control.database.read(
        lambda tx: need.to_responses(tx, [snapshot.get(tx, person, snapshot_id)], now)[0]
    )


@router.get("/{snapshot_id}/rollback", responses=MISSING)
async def preview_rollback(snapshot_id: str, person: AsPerson, control: Control) -> RollbackPreview:
    """Show what a rollback to a snapshot would discard, and what prevents it; ``POST /api/orders`` starts it."""
    return await agent_query.plan(control, lambda tx: rollback.preview(tx, person, snapshot_id, control.clock()))
