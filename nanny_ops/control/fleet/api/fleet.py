"""List and show clusters, nodes, guests, storages and failed tasks."""

from collections.abc import Callable
from dataclasses import asdict, replace
from typing import Annotated, Any, Literal, get_args

from fastapi import Query

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.fleet import fleet
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import GuestFilter
from nanny_ops.control.fleet.store.storage_store import StorageFilter
from nanny_ops.control.fleet.store.task_store import TaskFilter
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Page, Paging
from nanny_ops.control.http.problem import check_choice
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import patch_times
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.operation import parse_vmid
from nanny_ops.protocol.pve.proxmox import GuestStatus, StorageStatus
from nanny_ops.protocol.views import fleet as wire

router = Router(prefix="/api/proxmox", tags=["proxmox"])
UNKNOWN: dict[int | str, dict[str, Any]] = {404: {"description": "Not found in your teams"}}
UNKNOWN_SCOPE: dict[int | str, dict[str, Any]] = {404: {"description": "No cluster or node of that name in your teams"}}
Word = Annotated[str, Query(max_length=255)]
Gone = Annotated[bool, Query(description="List objects that are gone instead of existing ones")]
FactState = Annotated[
    Literal["", "ok", "absent", "forbidden", "failed", "stale"],
    Query(description="Only objects with a reported section in this state"),
]
Rows = Listed[dict[str, Any]]


@router.get("/clusters", response_model=Listed[wire.ClusterRow])
async def list_clusters(person: AsPerson, control: Control, page: Paging, name: Word = "") -> Rows:
    """List clusters; ``name`` is a part of the name."""
    now = control.clock()
    return await _list(control, page, lambda tx: fleet.clusters(tx, person, page.limit, page.offset, name, now))


@router.get("/nodes", response_model=Listed[wire.NodeRow], responses=UNKNOWN_SCOPE)
async def list_nodes(
    person: AsPerson,
    control: Control,
    page: Paging,
    cluster: Word = "",
    name: Word = "",
    status: Literal["", "online", "offline", "unknown"] = "",
    fact: FactState = "",
    gone: Gone = False,
) -> Rows:
    """List nodes; ``cluster`` is a cluster's id or name, ``name`` a part of the node's name."""
    now = control.clock()
    more = {"status": status, "fact": fact, "gone": gone}
    return await _list(
        control, page, lambda tx: fleet.nodes(tx, person, page.limit, page.offset, cluster, name, now, **more)
    )


@router.get("/guests", response_model=Listed[wire.GuestRow], responses=UNKNOWN_SCOPE)
async def list_guests(
    person: AsPerson,
    control: Control,
    page: Paging,
    cluster: Word = "",
    node: Word = "",
    kind: Literal["", "lxc", "qemu"] = "",
    status: Word = "",
    tag: Word = "",
    name: Word = "",
    pool: Word = "",
    lock: Word = "",
    template: bool | None = None,
    vmid: Annotated[int | None, Query(ge=1, le=999_999_999)] = None,
    vmids: Annotated[str, Query(max_length=5000, description="Only guests with one of these IDs: 101,102")] = "",
    fact: FactState = "",
    gone: Gone = False,
) -> Rows:
    """List guests; ``cluster`` is a cluster's id or name, ``name`` a part of the guest's name.

    ``status`` unknown finds guests whose state cannot be determined; they count as neither running nor stopped.
    """
    check_choice("status", status, get_args(GuestStatus))
    now = control.clock()
    wanted = GuestFilter(
        cluster=cluster,
        node=node,
        kind=kind,
        status=status,
        tag=tag,
        name=name,
        pool=pool,
        lock=lock,
        template=template,
        vmid=vmid,
        vmids=[number for part in vmids.split(",") if (number := parse_vmid(part))],
        fact=fact,
        gone=gone,
    )

    def read(tx: Tx) -> fleet.Page:
        found = fleet.guests(tx, person, page.limit, page.offset, wanted, now)
        return replace(found, items=_with_failure_details(tx, person, found.items))

    return await _list(control, page, read)


@router.get("/storages", response_model=Listed[wire.StorageRow], responses=UNKNOWN_SCOPE)
async def list_storages(
    person: AsPerson,
    control: Control,
    page: Paging,
    cluster: Word = "",
    node: Word = "",
    kind: Word = "",
    status: Word = "",
    name: Word = "",
    full: bool | None = None,
) -> Rows:
    """List storages, a row for each node that has one; ``kind`` is zfspool, dir and so on."""
    check_choice("status", status, get_args(StorageStatus))
    now = control.clock()
    wanted = StorageFilter(cluster=cluster, node=node, kind=kind, status=status, name=name, full=full)
    return await _list(control, page, lambda tx: fleet.storages(tx, person, page.limit, page.offset, wanted, now))


@router.get("/tasks", response_model=Listed[wire.TaskRow], responses=UNKNOWN_SCOPE)
async def list_tasks(
    person: AsPerson,
    control: Control,
    page: Paging,
    cluster: Word = "",
    node: Word = "",
    kind: Word = "",
    about: Word = "",
    id_prefix: IdPrefix = "",
    guest_id: Annotated[str, Query(max_length=64, description="Only those of the guest with this id.")] = "",
) -> Rows:
    """List tasks that failed, newest first; ``kind`` is vzdump, qmigrate and so on, ``about`` a VMID."""
    now = control.clock()
    wanted = TaskFilter(cluster=cluster, node=node, kind=kind, about=about, guest_id=guest_id, id_prefix=id_prefix)
    return await _list(control, page, lambda tx: fleet.tasks(tx, person, page.limit, page.offset, wanted, now))


@router.get("/clusters/{key}", response_model=wire.ClusterDetail, responses=UNKNOWN)
async def get_cluster(key: str, person: AsPerson, control: Control) -> dict[str, Any]:
    """Show one cluster with all reported data and the quality of each section."""
    return await control.database.read(lambda tx: fleet.cluster(tx, person, key, control.clock()))


@router.get("/nodes/{key}", response_model=wire.NodeDetail, responses=UNKNOWN)
async def get_node(key: str, person: AsPerson, control: Control) -> dict[str, Any]:
    """Show one node with all reported data and the quality of each section."""
    return await control.database.read(lambda tx: fleet.node(tx, person, key, control.clock()))


@router.get("/guests/{key}", response_model=wire.GuestDetail, responses=UNKNOWN)
async def get_guest(key: str, person: AsPerson, control: Control) -> dict[str, Any]:
    """Show one guest with all reported data and the quality of each section."""
    now = control.clock()

    def read(tx: Tx) -> dict[str, Any]:
        (guest,) = _with_failure_details(tx, person, [fleet.guest(tx, person, key, now)])
        times = patch_times.of_guest(tx, proxmox_store.guest(tx, guest["id"], person.teams), now)
        return guest | {"patch_times": times and asdict(times)}

    return await control.database.read(read)


@router.get("/storages/{key}", response_model=wire.StorageDetail, responses=UNKNOWN)
async def get_storage(key: str, person: AsPerson, control: Control) -> dict[str, Any]:
    """Show one storage and the quality of its data."""
    return await control.database.read(lambda tx: fleet.storage(tx, person, key, control.clock()))


@router.get("/tasks/{key}", response_model=wire.TaskDetail, responses=UNKNOWN)
async def get_task(key: str, person: AsPerson, control: Control) -> dict[str, Any]:
    """Show one task that failed, by id or UPID."""
    return await control.database.read(lambda tx: fleet.task(tx, person, key, control.clock()))


def _with_failure_details(tx: Tx, person: Person, guests: list[dict[str, Any]]) -> list[dict[str, Any]]:
    all_details, rows = target_details.by_id(tx, person.teams), []
    for guest in guests:
        own = all_details.get(guest["id"], target_details.SOUND)
        rows.append({**guest, "condition": asdict(own.condition), "story": asdict(own.story) if own.story else None})
    return rows


async def _list(control: State, page: Page, query: Callable[[Tx], fleet.Page]) -> Rows:
    found = await control.database.read(query)
    return page.of(found.items, found.total)
