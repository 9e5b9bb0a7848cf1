"""What is installed on each target, and what of it does not run yet; it is kept with the target's patch status.

A target without it is unknown: it was never checked, or only by NannyAgent, or with a script that reports no packages.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, TypeVar

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import evidence_store, kernel_set_store, package_set_store, patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import SET_BACK, PatchStatus
from nanny_ops.protocol.cve import ID as CVE_ID
from nanny_ops.protocol.installed import InstalledPackage, InstalledReport, KernelChangelog
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import PatchReport, System
from nanny_ops.protocol.text.clock import EPOCH, parse_stamp, stamp

#: The key in the body of a patch status, and the digest with which an order asks for the whole list.
KEY, NO_DIGEST = "installed", "none"
#: The key there that makes a check due at once, until one has been tried.
CHECK_DUE = "check_due"
#: The key there with the patches whose versions are held if they turn out to be missing.
RECENT_PATCHES = "recent_patches"
#: The key in the record of a list that was read before a rollback or restore in Proxmox VE.
OBSOLETE = "is_obsolete"
UNREAD = "No update check has run since its rollback or restore."
#: The packages that are kept of each stale service.
MAX_STALE_PACKAGES = 100
T = TypeVar("T", InstalledReport, KernelChangelog, System)


@dataclass(frozen=True)
class Installed:
    """The packages of a target; ``scope`` and ``target`` as in ``PatchStatus``."""

    scope: str
    target: str
    team_id: str
    set_id: str
    #: When an order last reported the set; when one first did, and which.
    seen_at: datetime
    changed_at: datetime
    order_id: str = ""
    #: The script's name for the list.
    digest: str = ""
    #: The distribution with its version, and the machine's architecture.
    system: str = ""
    architecture: str = ""
    #: ``uname -r`` and ``uname -v``, in a container those of its node; empty from a reboot until the next check.
    kernel: str = ""
    kernel_build: str = ""
    in_container: bool = False
    #: The set of Proxmox's kernels with their changelogs; it is outdated while ``kernel`` is empty.
    kernels_id: str = ""
    #: The processes that use replaced files, each with the packages of those files; None if that is unknown.
    stale: Mapping[str, Sequence[str]] | None = None
    #: When a reboot or the restart of a service last changed ``stale`` without a check.
    restarted_at: datetime | None = None
    #: When an order last rebooted the target, if it has had this set since.
    booted_at: datetime | None = None

    @property
    def not_running(self) -> frozenset[str]:
        """Return the packages of which some process still runs an older version."""
        return frozenset(name for names in (self.stale or {}).values() for name in names)


def of(kept: PatchStatus | None) -> Installed | None:
    """Return what a patch status says is installed."""
    if kept is None or not (found := kept.body.get(KEY)) or found.get(OBSOLETE):
        return None
    return _read(kept.scope, kept.target, kept.team_id, found)


def of_teams(tx: Tx, teams: Collection[str] | None) -> dict[tuple[str, str], Installed]:
    """Return what is installed in some teams or in all, by scope and target; guests that are gone may be among them."""
    return {row[:2]: _read(*row) for row in package_set_store.references(tx, teams) if not row[3].get(OBSOLETE)}


def body(set_id: str, now: datetime, **more: Any) -> dict[str, Any]:
    """Return the part of a patch status for a set that a target has from now on; ``more`` are fields of the record."""
    return {KEY: {"set_id": set_id, "seen_at": stamp(now), "changed_at": stamp(now), "stale": {}, **more}}


def forget(tx: Tx, scope: str, target: str) -> None:
    """Drop the packages and the system of a destroyed guest: it may come back from any of its backups."""
    kept = patch_status_store.find(tx, scope, target)
    if kept is not None and any(kept.body.get(key) for key in (KEY, *evidence_store.CHECKED)):
        body = {key: value for key, value in kept.body.items() if key not in evidence_store.CHECKED}
        patch_status_store.put(tx, replace(kept, body={**body, KEY: None, CHECK_DUE: True}))


def make_obsolete(tx: Tx, scope: str, target: str, changed_at: datetime) -> None:
    """Make a guest unknown until a check, which is due, unless an order has looked at it since its disk was replaced.

    The reading is marked and not deleted: the rollback may be that of a running patch, which restores the read state.
    """
    kept = patch_status_store.find(tx, scope, target)
    if kept is None or (kept.tried_at or EPOCH) > changed_at:
        return
    marks: dict[str, Any] = {KEY: {**kept.body[KEY], OBSOLETE: True}} if kept.body.get(KEY) else {}
    if kept.looked_at is not None and not kept.is_inconclusive:
        kept = replace(kept, trouble=UNREAD, trouble_outcome=SET_BACK)
        marks |= {"reboot_required": None, "reboot_why": [], "services": []}
    patch_status_store.put(tx, replace(kept, body={**kept.body, **marks, CHECK_DUE: True}))


def in_force(found: Mapping[str, Any]) -> dict[str, Any]:
    """Return the record of a list that an order has shown to be current again."""
    return {name: value for name, value in found.items() if name != OBSOLETE}


def inherit_patches(tx: Tx, original: PatchStatus | None, scope: str, target: str) -> None:
    """Expect of a copy what the last patches of its original have installed; its backup may be from before them."""
    if original is None or not original.body.get(RECENT_PATCHES):
        return
    kept = patch_status_store.find(tx, scope, target) or PatchStatus(scope, target, original.team_id)
    patch_status_store.put(tx, replace(kept, body={**kept.body, RECENT_PATCHES: original.body[RECENT_PATCHES]}))


def known_digest(kept: PatchStatus | None) -> str:
    """Return what an order tells its script, so that an unchanged list is not sent again."""
    return str((kept and (kept.body.get(KEY) or {}).get("digest")) or NO_DIGEST)


def after_order(tx: Tx, kept: PatchStatus, report: PatchReport, order_id: str, now: datetime) -> dict[str, Any] | None:
    """Store the set of a report, and return what the patch status keeps of it; None if the list is incomplete."""
    if report.installed is None:
        return None
    found, before = _plain(report.installed), kept.body.get(KEY) or {}
    system = _plain(report.system or System())
    if not found.rows:
        set_id = before.get("set_id") if found.digest == before.get("digest") else None
    elif packages := _packages(found):
        set_id = package_set_store.put(tx, system.id, system.version, found.architecture, found.manager, packages, now)
    else:
        set_id = None
    if set_id is None:
        return None
    since = in_force(before) if set_id == before.get("set_id") else {"changed_at": stamp(now), "order_id": order_id}
    stale = {plain(item.name): [plain(name) for name in item.packages[:MAX_STALE_PACKAGES]] for item in report.stale}
    return {
        **since,
        **{name: getattr(found, name) for name in ("digest", "architecture", "kernel", "kernel_build", "in_container")},
        "set_id": set_id,
        "kernels_id": _put_kernels(tx, found, now),
        "seen_at": stamp(now),
        "system": f"{system.id} {system.version}".strip(),
        "stale": stale if found.processes_read else None,
    }


def _put_kernels(tx: Tx, found: InstalledReport, now: datetime) -> str:
    if found.in_container or not found.kernels:
        return ""
    kernels = [replace(_plain(one), fixes=sorted(set(filter(CVE_ID.fullmatch, one.fixes)))) for one in found.kernels]
    return kernel_set_store.put(tx, kernels, now)


def _plain(record: T) -> T:
    """Return a record whose texts a database and a terminal can take."""
    texts: dict[str, Any] = {name: plain(value) for name, value in vars(record).items() if isinstance(value, str)}
    return replace(record, **texts)


def _packages(found: InstalledReport) -> list[InstalledPackage]:
    """Return the packages of a whole list, else none: a part would pass for a target without the others."""
    if len(found.rows) != found.count:
        return []
    try:
        return [InstalledPackage.from_row(plain(row)) for row in found.rows]
    except ValueError:
        return []


def _read(scope: str, target: str, team_id: str, values: Mapping[str, Any]) -> Installed:
    times = {name: parse_stamp(value) for name, value in values.items() if name.endswith("_at")}
    return Installed(scope, target, team_id, **{**values, **times})
