"""The checks behind findings. They use the assistant's tools where one asks the same, so that both agree."""

import uuid
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store import policy_store
from nanny_ops.control.assistant import trend
from nanny_ops.control.assistant.fleet_view import GIB, FleetView, Target
from nanny_ops.control.assistant.target_filter import Check
from nanny_ops.control.assistant.tool import count, join_first, minute
from nanny_ops.control.assistant.tools import backups, nodes, updates
from nanny_ops.control.assistant.tools import capacity as capacity_tools
from nanny_ops.control.findings import store as finding_store
from nanny_ops.control.findings.tracking import SETTLE, Sighting
from nanny_ops.control.fleet.fleet import MAX_ROWS
from nanny_ops.control.fleet.storage import FULL, NO_LONGER_FULL
from nanny_ops.control.fleet.store import snapshot_store, task_store
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.snapshots.interface import thin_pools_in
from nanny_ops.protocol.agents.policy import has_chosen_scripts
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.finding import FindingKind
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text import units

#: Days within which a guest needs a backup, so that a weekly job is enough; days from which a snapshot is old.
BACKUP_DAYS, SNAPSHOT_DAYS = 8, 30
#: ACME certificates are renewed 30 days before their end, so that must have had its chance.
CERTIFICATE_DAYS = 21
#: Days until a storage is full at which its finding opens, and beyond which it is resolved.
FULL_DAYS, RELIEVED_DAYS = 14, 30
#: The share of LVM's limit for a thin pool's metadata at which the finding opens, and below which it is resolved.
#: It opens before patches are refused, which with the least metadata happens at 0.82.
METADATA_FULL, METADATA_RELIEVED = 0.8, 0.75
#: Characters of a detail; the steps for a restricted guest agent must fit.
DETAIL_CAP = 900
#: What is wrong with an object: empty if nothing is, None if that is unknown.
Details = Mapping[Target, str | None]


def run(view: FleetView, team_id: str) -> Iterator[Sighting]:
    """Yield what each check says of each object that it applies to."""
    machines = [item for item in view.targets if item.status != "template"]
    guests, hosts = [item for item in machines if item.vmid], [item for item in machines if item.is_node]
    storages, easing = _storages(view) if hosts else ({}, set())
    # These guests are nobody's to patch, so findings about their patches end.
    left_alone = {item: "" for item in guests if view.update_status[item].kept_by}
    by_choice = schedule_cover.unpatched_by_choice(view.tx, team_id, view.now)
    unpatched = left_alone | {item: "" for item in guests if item.id in by_choice}
    unreadable = {item: view.update_status[item].kept.unreadable for item in machines if item in view.update_status}
    vms = [item for item in guests if item.kind == "qemu"]
    found: dict[FindingKind, Details] = {
        "backup_failed": _failed_backups(view, team_id, guests, hosts),
        "storage_filling": storages,
        "certificate": _certificates(view, hosts) if hosts else {},
        "no_health_check": unreadable | unpatched,
        "restricted_agent": {item: "" if item.id in by_choice else _restriction(view, item) for item in vms},
        "no_backup": _missing_backups(view, guests) if guests else {},
        "end_of_life": {**_releases(view, machines), **left_alone} if machines else {},
        "no_schedule": {**_unscheduled(view, team_id, guests), **unpatched},
        "window_not_met": {**_unmet_windows(view, team_id, guests), **unpatched},
        "old_snapshot": {guest: _old_snapshots(view, guest) for guest in guests},
    }
    for kind, details in found.items():
        for item, detail in details.items():
            known = None if detail is None or item.status == "unknown" else plain(detail)[:DETAIL_CAP]
            yield Sighting(kind, item.scope, _key(item), _name(item), _path(item), known, opens=item not in easing)
    yield from _versions(hosts)
    yield from _open_policies(view, team_id)


def _restriction(view: FleetView, guest: Target) -> str:
    alone = view.update_status[guest].left_alone
    return alone.reason if alone and alone.kept_by == "restricted_agent" else ""


def _key(item: Target) -> str:
    """Return what a finding belongs to; a shared storage is the same through whichever node it is read."""
    if item.kind == "storage" and item.body["shared"]:
        return str(uuid.uuid5(uuid.NAMESPACE_URL, f"{item.scope}/{item.name}"))
    return item.id


def _name(item: Target) -> str:
    return plain(f"{item.name} ({item.vmid})" if item.vmid else item.ref if item.kind == "storage" else item.name)


def _path(item: Target) -> str:
    if item.kind == "storage":
        return "/console/storage"
    return f"/console/{'guests' if item.vmid else 'nodes' if item.is_node else 'agents'}/{item.id}"


def _of_tool(
    targets: list[Target], result: ToolResult, describe: Callable[[Target, dict[str, Any]], str | None]
) -> Details:
    """Return the details from a tool that lists one row for each target that it has found."""
    rows, unknown = dict(zip(result.subjects, result.rows, strict=False)), set(result.unknown)
    return {
        item: describe(item, rows[item.ref]) if item.ref in rows else None if item.ref in unknown else ""
        for item in targets
    }


def _missing_backups(view: FleetView, guests: list[Target]) -> Details:
    def describe(guest: Target, row: dict[str, Any]) -> str | None:
        # The backups of a guest that was restored under another VMID stay listed under the former one.
        last = {"never": "It has no backup under this VMID.", "unknown": ""}.get(
            row["last_backup"], f"Its last backup is from {row['last_backup']}."
        )
        if row["in_backup_job"] is False:
            return f"No backup job includes it. {last}".rstrip()
        is_new = view.now - guest.created_at < timedelta(days=BACKUP_DAYS)
        return "" if is_new and row["in_backup_job"] and row["last_backup"] == "never" else last

    return _of_tool(guests, backups.backup_coverage(view, backups.BackupCheck(days=BACKUP_DAYS)), describe)


def _certificates(view: FleetView, hosts: list[Target]) -> Details:
    def describe(_: Target, row: dict[str, Any]) -> str:
        return f"{row['certificate']} {'expired' if row['days_left'] < 0 else 'expires'} on {row['expires']}."

    return _of_tool(hosts, nodes.cert_expiry(view, nodes.ExpiryCheck(days=CERTIFICATE_DAYS)), describe)


def _releases(view: FleetView, machines: list[Target]) -> Details:
    def describe(_: Target, row: dict[str, Any]) -> str:
        return (
            f"Security support of {row['system']} {'ended' if row['support'] == 'ended' else 'ends'} on {row['until']}."
        )

    return _of_tool(machines, updates.end_of_life(view, Check()), describe)


def _failed_backups(view: FleetView, team_id: str, guests: list[Target], hosts: list[Target]) -> Details:
    """Return failures without a later backup. A job's task names no guest, and counts for its node."""
    by_vmid, by_node = {(item.scope, str(item.vmid)): item for item in guests}, defaultdict(list)
    for guest in guests:
        if (guest.body.get("backup") or {}).get("covered") is not False:
            by_node[guest.scope, guest.node].append(guest)
    found: dict[Target, str] = dict.fromkeys([*guests, *hosts], "")
    tasks, _ = task_store.page(view.tx, view.person.teams, MAX_ROWS, 0, task_store.TaskFilter(kind="vzdump"))

    def lacks_backup(owner: Target, since: datetime, reported: datetime) -> bool:
        # A guest that was made later was not in the job.
        saved = [owner] if owner.vmid else by_node[owner.scope, owner.node]
        saved = [item for item in saved if item is owner or item.created_at <= reported + SETTLE]
        return not all(_has_backup(view, item, since) for item in saved)

    with_task = set()
    for task in reversed(tasks):
        owner = by_vmid.get((task.scope, task.about)) if task.about else view.nodes.get((task.scope, task.node))
        if owner is None:
            continue
        with_task.add(owner)
        since = (task.about and task.ended_at) or task.started_at  # the job may have saved its other guests
        if lacks_backup(owner, since, task.created_at):
            found[owner] = f"The backup of {minute(task.started_at)} failed: {task.status.rstrip('.')}."
    # Old tasks are deleted, which is no backup.
    others = {item.id: item for item in found if item not in with_task}
    for row in finding_store.of_teams(view.tx, [team_id]):
        owner = others.get(row.object_id) if row.kind == "backup_failed" and not row.resolved_at else None
        if owner and lacks_backup(owner, row.first_seen_at, row.first_seen_at):
            found[owner] = row.detail
    return found


def _has_backup(view: FleetView, guest: Target, since: datetime) -> bool:
    """Return whether a guest has a backup since a time; its node lists them hourly, so those of orders count too."""
    if ((guest.body.get("backup") or {}).get("last_at") or 0) >= since.timestamp():
        return True
    ours = snapshot_store.of_guests(view.tx, guest.scope, [guest.vmid or 0])
    return any(row.kind == "backup" and row.made_at and row.made_at >= since for row in ours)


def _storages(view: FleetView) -> tuple[Details, set[Target]]:
    """Return the details, and the storages between the limits at which a finding opens and is resolved."""
    easing: set[Target] = set()
    storages = capacity_tools.select_storages(view, capacity_tools.Forecast())
    history, found = view.history(storages, capacity_tools.Forecast().days), dict[Target, str | None]()
    for item in storages:
        used, size = item.usage.get("disk"), item.usage.get("maxdisk")
        if used is None or not size:
            found[item] = None
            continue
        growth = capacity_tools.disk_growth(history[item])
        days, share = trend.days_to_full(used, size, growth if growth and growth > 0 else None), used / size
        detail = f"It is {share:.0%} full, with {(size - used) / GIB:.0f} GiB free."
        if days is not None and 0 < days <= RELIEVED_DAYS:
            detail += f" At its present growth it is full in {count(max(1, round(days)), 'day')}."
        if share >= FULL or (days is not None and days <= FULL_DAYS):
            found[item] = detail
        elif share >= NO_LONGER_FULL or (days is not None and days <= RELIEVED_DAYS):
            found[item] = detail
            easing.add(item)
        else:
            found[item] = ""
    for item in storages:
        _add_metadata(view, item, found, easing)
    return found, easing


def _add_metadata(view: FleetView, item: Target, found: dict[Target, str | None], easing: set[Target]) -> None:
    """Add the metadata of a thin pool to the detail of its storage; it can run out while the data is nearly empty."""
    node = view.nodes.get((item.scope, item.node))
    pool = thin_pools_in(node.body).get(item.name) if node and node.is_up else None
    if pool is None or pool.metadata_used < pool.metadata_limit * METADATA_RELIEVED:
        return
    if pool.metadata_used >= pool.metadata_limit * METADATA_FULL:
        easing.discard(item)
    elif not found[item]:
        easing.add(item)
    found[item] = f"{pool.metadata_level} {pool.metadata_remedy} {found[item] or ''}".rstrip()


def _unscheduled(view: FleetView, team_id: str, guests: list[Target]) -> Details:
    cover = schedule_cover.with_cron(view.tx, team_id, view.now)

    def detail(guest: Target) -> str | None:
        system = (guest.body.get("guest_agent") or {}).get("os_id")
        if (guest.scope, guest.order_target) in cover.scheduled:
            return ""
        can_be_patched = guest.is_up and (guest.kind == "lxc" or system)
        if not can_be_patched:
            return None
        if name := cover.paused.get((guest.scope, guest.order_target)):
            return f"Its schedule '{name}' is paused; 'nanny-ops schedule resume' ends the pause."
        return "No schedule installs its updates."

    return {guest: detail(guest) for guest in guests}


def _unmet_windows(view: FleetView, team_id: str, guests: list[Target]) -> Details:
    unmet = schedule_cover.with_unmet_window(view.tx, team_id, view.now)
    never = "No schedule runs during its maintenance window {}, so the guest gets no updates."
    return {guest: never.format(", ".join(unmet[guest.id].names)) if guest.id in unmet else "" for guest in guests}


def _old_snapshots(view: FleetView, guest: Target) -> str | None:
    if (snapshots := guest.body.get("snapshots")) is None:
        return None
    before = (view.now - timedelta(days=SNAPSHOT_DAYS)).timestamp()
    old = sorted((item["at"], item["name"]) for item in snapshots if item.get("at") and item["at"] < before)
    return join_first([f"{name} of {minute(at)}" for at, name in old]) + "." if old else ""


def _versions(hosts: list[Target]) -> Iterator[Sighting]:
    clusters: dict[tuple[str, str], dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
    for node in (host for host in hosts if host.cluster):
        version = units.release(node.body.get("pve_version")) if node.is_up and node.body.get("pve_version") else ""
        clusters[node.scope, node.cluster][version].append(node.name)
    for (scope, name), versions in clusters.items():
        unknown = versions.pop("", None)
        parts = [f"{version} on {join_first(sorted(names))}" for version, names in sorted(versions.items())]
        detail = plain(f"Proxmox VE {'; '.join(parts)}.")[:DETAIL_CAP] if parts[1:] else None if unknown else ""
        yield Sighting("version_drift", scope, scope, plain(name), "/console/nodes", detail)


def _open_policies(view: FleetView, team_id: str) -> Iterator[Sighting]:
    """Yield one sighting for all nodes whose owners have not decided whose scripts run there."""
    if not view.agents:
        return
    policy_store.read_ahead(view.tx, view.agents)
    open_nodes, too_old, is_known = list[str](), list[str](), True
    for agent in sorted(view.agents.values(), key=lambda agent: agent.hostname):
        policy, knows_key = policies.get_policy(view.tx, agent), capability.is_current(agent)
        if policy is None and (knows_key or agent.last_seen is None):
            is_known = False
        elif policy is None or not has_chosen_scripts(policy):
            open_nodes.append(agent.hostname)
            if not knows_key:
                too_old.append(agent.hostname)
    detail = "" if is_known else None
    if open_nodes:
        detail = f"Whoever takes over the control plane can run code as root on {join_first(open_nodes)}."
        upgrade = f" Upgrade the agent first on {join_first(too_old)}."[: DETAIL_CAP // 2] if too_old else ""
        detail = plain(detail[: DETAIL_CAP - len(upgrade)] + upgrade)
    # The name is fixed, since a finding that returns under another name loses its mute.
    yield Sighting("not_strict", team_id, team_id, "the nodes", "/console/agents", detail)
