"""The step from the guests of a report to their records in ``control/guests``, and back."""

from collections.abc import Mapping
from dataclasses import asdict, replace
from datetime import datetime
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.fleet_events import Change
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store import match_store, patch_status_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.guests import recognition, signs
from nanny_ops.control.guests.identity import Identity
from nanny_ops.control.guests.recognition import Recognised, Recognition, Sighting, Source
from nanny_ops.control.guests.store import record_store
from nanny_ops.protocol.pve.guest import GuestTasks
from nanny_ops.protocol.pve.proxmox import LxcReport, QemuReport
from nanny_ops.protocol.text.clock import from_seconds

#: The guests of a report with their decoded bodies, by VMID.
Reported = Mapping[int, tuple[LxcReport | QemuReport, Mapping[str, Any]]]


def recognise(tx: Tx, source: Source, reported: Reported, now: datetime) -> tuple[Recognition, list[Change]]:
    """Put the right record under each reported VMID; return the result, and the events of the guests that have left."""
    sightings = [_sighting(report, body) for report, body in reported.values()]
    found = recognition.recognise(tx, source, sightings, now)
    for sighting in sightings:
        guest, target = found.guests[sighting.vmid], f"{sighting.kind}:{sighting.vmid}"
        if guest.has_arrived and guest.before is not None:
            _make_obsolete(tx, source.scope, target, now, now)
        elif guest.decision.identity is Identity.SET_BACK:
            went_back_at = from_seconds(min(sighting.tasks.last_at, int(now.timestamp())))
            _make_obsolete(tx, source.scope, target, went_back_at, now)
        elif guest.decision.identity is Identity.COPY:
            for original in record_store.with_ids(tx, source.team_id, guest.decision.others):
                status = patch_status_store.find(tx, original.scope, original.target)
                fleet_installed.inherit_patches(tx, status, source.scope, target)
    for record in found.displaced:
        fleet_installed.forget(tx, record.id, record.target)
    return found, [fleet_events.for_guest("guest.destroyed", old) for old in found.displaced if old.gone_at is None]


def with_identity(row: Guest, guest: Recognised) -> Guest:
    """Return the new row of a guest with what its recognition has found."""
    went_back = guest.decision.identity in {Identity.SET_BACK, Identity.COPY}
    return replace(row, signs=asdict(guest.signs), set_back_at=row.updated_at if went_back else row.set_back_at)


def _make_obsolete(tx: Tx, scope: str, target: str, changed_at: datetime, now: datetime) -> None:
    """Make the last reading of a guest obsolete, and with it the CVEs; the matcher may rest for minutes."""
    fleet_installed.make_obsolete(tx, scope, target, changed_at)
    kept = patch_status_store.find(tx, scope, target)
    if kept is not None and (kept.body.get(fleet_installed.KEY) or {}).get(fleet_installed.OBSOLETE):
        match_store.make_unknown(tx, scope, target, fleet_installed.UNREAD, now)


def _sighting(report: LxcReport | QemuReport, body: Mapping[str, Any]) -> Sighting:
    return Sighting(
        vmid=report.vmid,
        kind="lxc" if isinstance(report, LxcReport) else "qemu",
        node=report.node,
        signs=signs.read(report.vmid, report.name, report.tags, body),
        tasks=report.last_tasks or GuestTasks(),
        is_live=report.status != "unknown",
    )
