"""Where the snapshots of a schedule for guests are still there when a schedule for nodes has to move those guests.

Both schedules say the same about it. This is a forecast from the inventory; the maintenance reads the cluster itself.
"""

import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import islice
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import left_alone
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import selection_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.maintenance import obstacle
from nanny_ops.control.schedules import forecast as schedule_forecast
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.control.snapshots import backup_storage, forecast_protection
from nanny_ops.control.snapshots.interface import allows_prune, is_pruning_switched_off, retention_hours
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.windows import occurrence
from nanny_ops.protocol.maintenance import MaintenanceOptions
from nanny_ops.protocol.pve.volume import storages_of
from nanny_ops.protocol.schedule import Schedule, ScheduleRequest

#: Coming maintenance windows that are compared; a day of the month meets most weekdays within a year.
WINDOWS = 12
REMOVES = (
    "If the snapshot of a patch prevents the migration of a healthy guest, that snapshot is removed early. A guest "
    "that is broken or recently failed keeps its snapshot."
)


class _Party(NamedTuple):
    definition: ScheduleRequest
    window_id: str


@dataclass(frozen=True)
class _Clash:
    """The names of the two schedules, the options of the maintenance, and the guests that cannot move."""

    for_guests: str
    for_nodes: str
    options: MaintenanceOptions
    guests: list[Candidate]

    @property
    def snapshots(self) -> str:
        names = join_names([guest.name or guest.target for guest in self.guests])
        return f"snapshots that the schedule {self.for_guests} takes of {names}"


def removals(tx: Tx, shown: Schedule, now: datetime) -> list[str]:
    """Return the lines of a schedule's preview about snapshots that a maintenance removes."""
    lines = [
        f"The schedule {clash.for_nodes} removes the {clash.snapshots} early if they prevent the migration of a "
        "healthy guest. A rollback to those snapshots is then no longer possible."
        for clash in _clashes(tx, shown, now)
        if not _remedy(tx, clash)
    ]
    options = _copying_options(shown)
    if not lines and options and options.remove_snapshots and not is_pruning_switched_off(tx):
        return [REMOVES]
    return lines


def warnings(tx: Tx, shown: Schedule, now: datetime) -> list[str]:
    """Return a warning for each clash that no maintenance ends by itself."""
    found = []
    for clash in _clashes(tx, shown, now):
        if remedy := _remedy(tx, clash):
            result = "they go down with their node" if clash.options.allow_downtime else "no node is patched"
            found.append(
                f"The {clash.snapshots} are still there when the schedule {clash.for_nodes} runs. "
                f"Guests with a snapshot on a local disk cannot move, so {result}. {remedy}"
            )
    return found


def _remedy(tx: Tx, clash: _Clash) -> str:
    """Return what the admin has to do; empty if the maintenance removes the snapshots."""
    if is_pruning_switched_off(tx):
        return "The setting snapshot_prune is off, so remove them with 'nanny-ops snapshot prune' before each run."
    keep_none = _change(clash.for_guests, "--snapshot-keep", "0")
    if not all(guest.agent and allows_prune(tx, guest.agent) for guest in clash.guests):
        return f"A node's policy does not allow prune. To keep no snapshot after a good patch, run: {keep_none}"
    if clash.options.remove_snapshots:
        return ""
    return (
        f"Give the schedule {clash.for_guests} --snapshot-keep 0, or have them removed only where they are in the way: "
        + _change(clash.for_nodes, "--remove-snapshots")
    )


def _change(name: str, *options: str) -> str:
    return shlex.join(["nanny-ops", "schedule", "change", name, *options])


def _clashes(tx: Tx, shown: Schedule, now: datetime) -> Iterator[_Clash]:
    if shown.next is None and not shown.starts_now:
        return
    own = _Party(shown, shown.window_id)
    if _copying_options(shown):
        pairs = [(other, own) for other in _others(tx, shown, for_nodes=False)]
    else:
        pairs = [(own, other) for other in _others(tx, shown, for_nodes=True)]
    for patches, maintenance in pairs:
        options = _copying_options(maintenance.definition)
        if options is None or not _leaves_snapshots(tx, patches, maintenance, now):
            continue
        hosts = schedule_forecast.targets(tx, shown.team_id, maintenance.definition)
        drained = {(host.place.scope, host.node) for host in hosts}
        selected = schedule_forecast.targets(tx, shown.team_id, patches.definition)
        moving = [target for target in selected if (target.place.scope, target.node) in drained]
        if guests := _held_among(tx, moving, options, now):
            yield _Clash(patches.definition.name, maintenance.definition.name, options, guests)


def _others(tx: Tx, shown: Schedule, *, for_nodes: bool) -> list[_Party]:
    """Return the team's other schedules of one kind that will run again; the overview asks for each schedule."""

    def read() -> dict[str, _Party]:
        return {
            stored.id: _Party(stored.definition, stored.window_id)
            for stored in schedule_store.filter_by(tx, team_id=shown.team_id)
            if stored.next_at and (stored.definition.maintenance is not None) == for_nodes
        }

    found = tx.found(("coming schedules", shown.team_id, for_nodes), read)
    return [party for key, party in found.items() if key != shown.id]


def _copying_options(definition: ScheduleRequest) -> MaintenanceOptions | None:
    """Return the options of a maintenance that copies local disks; no other one is hindered by a snapshot."""
    options = definition.maintenance
    return options if options and options.with_local_disks and definition.policy.mode == "apply" else None


def _leaves_snapshots(tx: Tx, patches: _Party, maintenance: _Party, now: datetime) -> bool:
    """Return whether a snapshot of a good patch may exist in one of the coming maintenance windows."""
    policy = patches.definition.policy
    if policy.mode != "apply" or not policy.protect.endswith("snapshot"):
        return False
    if is_pruning_switched_off(tx):
        return True
    if policy.snapshot_keep == 0:
        return False
    nights = occurrence.load(tx, patches.window_id)
    reach = timedelta(hours=retention_hours(policy), seconds=nights.window.duration_seconds)
    for window in islice(occurrence.load(tx, maintenance.window_id).allowed_after(now), WINDOWS):
        night = next(nights.allowed_after(window.start - reach), None)
        if night is not None and night.start < window.end:
            return True
    return False


def _held_among(tx: Tx, targets: list[Candidate], options: MaintenanceOptions, now: datetime) -> list[Candidate]:
    """Return the guests that get a snapshot, and that could move without it."""
    by_place = {(target.guest.scope, target.guest.vmid): target for target in targets if target.guest}
    guests = selection_store.get_guests(tx, by_place)
    held = [guest for _, guest in sorted(guests.items()) if _is_held(tx, guest, options)]
    alone = left_alone.of_guests(tx, [guest.id for guest in held])
    patched = [guest for guest in held if guest.id not in alone and not left_alone.exclusion_of(guest, now)]
    return [by_place[guest.scope, guest.vmid] for guest in patched]


def _is_held(tx: Tx, guest: Guest, options: MaintenanceOptions) -> bool:
    if (
        guest.status != "running"
        or guest.cluster_pk is None
        or (guest.kind == "lxc" and not options.restart_containers)
    ):
        return False
    storages = backup_storage.on_node(tx, guest)
    if forecast_protection.of_disks(guest.body, storages, bind_snapshots=False).kind != "snapshot":
        return False
    is_replicated = bool(guest.body.get("replication"))
    return any(
        not storage.shared and not obstacle.takes_snapshots_along(guest.kind, storage.kind, is_replicated=is_replicated)
        for storage in filter(None, map(storages.get, storages_of(guest.body)))
    )
