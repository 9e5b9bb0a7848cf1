"""Patch status of targets: pending updates, required reboots, and end of support.

A target that was never scanned, or not recently, is unknown and never up to date; neither is one on which an order has
left a security fix uninstalled, nor a guest that is left alone. ``update_status.status_update`` writes what this module
reads.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store import agent_store, reporting_agents_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import end_of_life as fleet_end_of_life
from nanny_ops.control.fleet import left_alone, old_qemu
from nanny_ops.control.fleet.end_of_life import EndOfLife
from nanny_ops.control.fleet.left_alone import LeftAlone
from nanny_ops.control.fleet.store import end_of_life_store, patch_status_store, proxmox_store, selection_store
from nanny_ops.control.fleet.store.evidence_store import Evidence
from nanny_ops.control.fleet.store.patch_status_store import PINNED, PatchStatus, Pending, host_key
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.exclusion import Exclusion
from nanny_ops.protocol.kept_by import KeptBy
from nanny_ops.protocol.logic import not_running
from nanny_ops.protocol.patch_report import AUTOMATIC_UPDATES, KERNEL_PINNED, NOT_CHECKED, System
from nanny_ops.protocol.text.clock import age_seconds, stamp_optional
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.views.image import ImageCounts
from nanny_ops.protocol.views.update_state import UpdateState
from nanny_ops.protocol.views.updater import ApplicationStatus
from nanny_ops.protocol.views.updates import UpkeepRow

#: The age from which the result of a scan is stale.
STALE = timedelta(days=7)
#: Maximum targets examined for one response.
MAX_ROWS = 100_000
#: Packages that a sentence names.
NAMED = 10
NONE_PENDING = Pending(0, 0, 0)
AnyGuest = proxmox_store.Guest | selection_store.GuestSummary | selection_store.ListedGuest
NEVER = "No update check has run yet."
REVOKED = "The agent that checked it last, on {}, was revoked; the next check needs a new agent on its node."
SILENT = "The agent that checked it last, on {}, is not responding."
UNREPORTED = "No agent reports it now."


@dataclass(frozen=True, kw_only=True)
class TargetFilter:
    """Filter for targets; None and an empty string match everything."""

    state: str = ""
    support: str = ""
    security: bool | None = None
    restart: bool | None = None


@dataclass(frozen=True)
class _Lookup:
    """The data for the rows of one response."""

    update_status: Mapping[TargetId, PatchStatus]
    pending: Mapping[TargetId, Pending]
    #: The agents that scanned, by id.
    agents: Mapping[str, Agent]
    silent: Collection[str]
    now: datetime
    instant: datetime
    #: The version of Proxmox VE, by the ``target`` of the hosts that are nodes.
    proxmox: Mapping[str, str]
    tx: Tx
    #: The guests that are left alone, by scope and target.
    left_alone: Mapping[TargetId, LeftAlone]
    exclusions: Mapping[TargetId, Exclusion]
    #: The support status of each distinct system, computed once.
    _ends: dict[System | None, EndOfLife] = field(default_factory=dict)

    def support(self, system: System | None) -> EndOfLife:
        """Return until when a system is supported."""
        if system not in self._ends:
            self._ends[system] = fleet_end_of_life.get_status(
                system, self.now.date(), end_of_life_store.fetched(self.tx)
            )
        return self._ends[system]


class Assessment(NamedTuple):
    """The patch status of a target, by which lists are filtered and sorted."""

    kept: PatchStatus
    waits: Pending
    package_state: UpdateState
    why: str
    #: The version of Proxmox VE if the target is a node.
    proxmox: str | None = None
    old_qemu: bool = False
    #: What keeps a guest current that nanny-ops does not patch; nothing else is known of it then.
    left_alone: LeftAlone | None = None
    #: Of a guest that an admin has excluded; its updates are known as those of any other.
    exclusion: Exclusion | None = None
    #: A sentence for each update of a node that is installed, but does not run.
    not_running: Sequence[str] = ()

    @property
    def kept_by(self) -> KeptBy:
        """Return what keeps a guest current that is left alone; empty for other targets."""
        if self.left_alone:
            return self.left_alone.kept_by
        return "admin" if self.exclusion else ""

    @property
    def images(self) -> ImageCounts | None:
        """Return the numbers of its container images; None if it has none."""
        return ImageCounts(**self.kept.images) if self.kept.images else None

    @property
    def applications(self) -> list[ApplicationStatus]:
        """Return its applications that have an updater."""
        return self.kept.application_statuses

    @property
    def state(self) -> UpdateState:
        """Return its state by packages, images and applications; those that nobody has asked for do not count."""
        if self.package_state != "up_to_date":
            return self.package_state
        applications, images = self.applications, self.images
        if self.not_running or any(item.is_outdated for item in applications):
            return "pending"
        if any(item.fault and item.may_have_update for item in applications):
            return "pending" if images and images.pending else "unknown"
        if images is None:
            return "up_to_date"
        return "pending" if images.pending else "unknown" if images.unknown else "up_to_date"

    @property
    def needs_restart(self) -> bool:
        """Return whether it needs a reboot, a restart of services, or a new QEMU process."""
        return bool(self.kept.body.get("reboot_required") or self.kept.body.get("services") or self.old_qemu)

    @property
    def system(self) -> System | None:
        """Return the system whose support counts: Proxmox VE on a node, else what the last check found."""
        found = System(**self.kept.body["system"]) if self.kept.body.get("system") else None
        return fleet_end_of_life.supported_as(found, self.proxmox, self.kept.body.get("kernel_running", ""))

    @property
    def left(self) -> str:
        """Return a sentence on the security fixes that orders have left uninstalled; empty if there are none."""
        return str(self.kept.body.get("not_installed", "")) if self.waits.count else ""

    @property
    def unchecked(self) -> list[str]:
        """Return its software whose updates nothing checks."""
        return [caution.subject for caution in self.kept.cautions if caution.code == NOT_CHECKED]

    @property
    def pinned(self) -> list[str]:
        """Return the updates that its package manager holds or pins, and that do not count as pending."""
        return list(self.kept.body.get(PINNED, ()))

    @property
    def automatic_updates(self) -> list[str]:
        """Return the other programs that install updates on it."""
        return sorted({caution.subject for caution in self.kept.cautions if caution.code == AUTOMATIC_UPDATES})

    @property
    def coverage(self) -> str:
        """Return sentences on what lies outside its state; empty if nothing is known to."""
        named = {
            "Not checked for updates": self.unchecked,
            "Held or pinned in the package manager": self.pinned,
        }
        return " ".join(f"{label}: {first_of(names, NAMED)}." for label, names in named.items() if names)

    @property
    def pending(self) -> int | None:
        """Return the number of pending updates; None if no scan has seen the present disk of the target."""
        return self.waits.count if self.kept.is_read else None

    @property
    def security(self) -> int | None:
        """Return how many of them are known to be security fixes; None if none is known, but there may be some."""
        if not self.kept.is_read:
            return None
        if self.waits.security:
            return self.waits.security
        return None if self.unrated or self.kept.is_inconclusive else 0

    @property
    def unrated(self) -> int:
        """Return how many of them come from a repository that does not mark security fixes."""
        return self.waits.undecided

    @property
    def brief(self) -> dict[str, Any]:
        """Return the fields that lists of hosts and of guests share."""
        restart = self.kept.body.get("reboot_required")
        return {
            "pending": self.pending,
            "security": self.security,
            "unrated": self.unrated,
            "restart_required": restart,
        }


def page(
    tx: Tx, person: Person, wanted: TargetFilter, limit: int, offset: int, now: datetime
) -> tuple[list[UpkeepRow], int]:
    """Return a page of targets in a person's teams, the worst first, and the total.

    These are hosts with an agent, and guests that are not templates.
    """
    enrolled, _ = agent_store.page(tx, person.teams, MAX_ROWS, 0)
    hosts = [item for item in enrolled if item.status != "revoked"]
    guests = selection_store.listed_guests(tx, person.teams)
    needs_reports = bool(wanted.support) or wanted.restart is not None
    kept = (
        patch_status_store.of_teams(tx, person.teams)
        if needs_reports
        else patch_status_store.without_reports(tx, person.teams)
    )
    if not needs_reports:  # the state of a node depends on its report
        kept |= patch_status_store.get_many(tx, person.teams, [place_of(item) for item in hosts])
    known = _known(tx, kept, patch_status_store.pending(tx, person.teams), enrolled, guests, now)
    mute = unreported(tx, guests, now) | {item.id for item in hosts if _has_fallen_silent(item, now)}
    targets: list[Agent | AnyGuest] = [*hosts, *guests]
    assessed = ((_assess(known, place_of(item), unknown=item.id in mute), item) for item in targets)
    if wanted != TargetFilter():
        assessed = (pair for pair in assessed if _matches(pair[0], wanted, known))
    found = sorted((*_severity(*pair), position, pair[1]) for position, pair in enumerate(assessed))
    shown = [item for *_, item in found[offset : offset + limit]]
    if not needs_reports:
        known = replace(
            known, update_status=patch_status_store.get_many(tx, person.teams, [place_of(item) for item in shown])
        )
    clusters = proxmox_store.cluster_names(tx, {item.cluster_pk for item in shown if item.cluster_pk})
    rows = [_row(_assess(known, place_of(item), unknown=item.id in mute), item, known, clusters) for item in shown]
    return rows, len(found)


def rows_of(tx: Tx, teams: Collection[str], ids: Collection[str], now: datetime) -> dict[str, UpkeepRow]:
    """Return the rows of some guests by their ids, and of hosts by those of their agents."""
    hosts = [item for item in agent_store.page(tx, teams, MAX_ROWS, 0)[0] if item.id in ids]
    guests = [item for item in selection_store.listed_guests(tx, teams) if item.id in ids]
    targets: list[Agent | AnyGuest] = [*hosts, *guests]
    assessed, known = assess(tx, hosts, guests, unreported(tx, guests, now), now), _known(tx, {}, {}, hosts, (), now)
    clusters = proxmox_store.cluster_names(tx, {item.cluster_pk for item in targets if item.cluster_pk})
    return {item.id: _row(assessed[item.id], item, known, clusters) for item in targets}


def of_guests(tx: Tx, guests: Sequence[proxmox_store.Guest], now: datetime) -> dict[str, dict[str, Any]]:
    """Return the patch status of each guest for lists, by our id."""
    return {
        key: {"upkeep": _of_guest(found)}
        for key, found in assess(tx, (), guests, unreported(tx, guests, now), now).items()
    }


def _of_guest(found: Assessment) -> dict[str, Any]:
    beside: dict[str, Any] = {} if found.images is None else {"images_pending": found.images.pending}
    if old := [item.name for item in found.applications if item.is_outdated]:
        beside["applications_pending"] = old
    if found.unchecked:
        beside["unchecked"] = found.unchecked
    if found.kept_by:
        beside["kept_by"] = found.kept_by
    if found.exclusion:
        beside["exclusion"] = asdict(found.exclusion)
    return {"state": found.state, **found.brief, **beside, "looked_at": stamp_optional(found.kept.looked_at)}


def assess(
    tx: Tx, hosts: Sequence[Agent], guests: Sequence[AnyGuest], mute: Collection[str], now: datetime
) -> dict[str, Assessment]:
    """Return the patch status of hosts by agent id and of guests by our id; ``mute`` is from :func:`unreported`."""
    if not (hosts or guests):
        return {}
    teams = {item.team_id for item in hosts} | {item.team_id for item in guests}
    keys = {item.id: place_of(item) for item in hosts} | {item.id: place_of(item) for item in guests}
    scopes, targets = ({key[part] for key in keys.values()} for part in (0, 1))
    # Clusters share VMIDs, so few names may match many guests; each name is looked up for each agent.
    pending = patch_status_store.pending(
        tx, teams, scopes, targets if len(keys) <= patch_status_store.MAX_KEYS_PER_QUERY else None
    )
    known = _known(tx, patch_status_store.get_many(tx, teams, keys.values()), pending, hosts, guests, now)
    unknown = {item.id for item in guests if item.id in mute}
    unknown |= {item.id for item in hosts if _has_fallen_silent(item, now)}
    return {name: _assess(known, key, unknown=name in unknown) for name, key in keys.items()}


def assess_fleet(
    tx: Tx,
    teams: Collection[str],
    hosts: Sequence[Agent],
    guests: Sequence[selection_store.GuestSummary],
    reports: Sequence[Mapping[str, Any]],
    mute: Collection[str],
    now: datetime,
) -> tuple[dict[str, Assessment], list[Assessment], list[Mapping[str, Any]]]:
    """Do the same for whole teams, with one read of each table; ``reports`` has ``Evidence.reported`` of each guest.

    Return the hosts by agent id, the guests in their order, and the body of each guest's stored status.
    """
    kept, places = patch_status_store.of_teams(tx, teams), list(map(place_of, guests))
    checks: list[Mapping[str, Any]] = [status.body if status else {} for status in map(kept.get, places)]
    alone = left_alone.among(
        (guest.id, Evidence(guest.kind, guest.ostype, report, check))
        for guest, report, check in zip(guests, reports, checks, strict=True)
    )
    known = _known(tx, kept, patch_status_store.pending(tx, teams), hosts, guests, now, alone)
    return (
        {host.id: _assess(known, place_of(host), unknown=_has_fallen_silent(host, now)) for host in hosts},
        [_assess(known, place, unknown=guest.id in mute) for place, guest in zip(places, guests, strict=True)],
        checks,
    )


def scanned_by(kept: PatchStatus | None, known: Mapping[str, Agent]) -> Agent | None:
    """Return the agent that last scanned a target; None if there is none, or it is unknown."""
    return known.get(kept.agent_id or "") if kept is not None else None


def _known(
    tx: Tx,
    kept: Mapping[TargetId, PatchStatus],
    pending: Mapping[TargetId, Pending],
    read_before: Sequence[Agent],
    guests: Sequence[AnyGuest],
    now: datetime,
    alone: Mapping[str, LeftAlone] | None = None,
) -> _Lookup:
    scanners = {item.id: item for item in read_before}
    scanners |= agent_store.get_many(tx, {item.agent_id for item in kept.values() if item.agent_id} - scanners.keys())
    silent = {item.id for item in scanners.values() if _has_fallen_silent(item, now)}
    versions = selection_store.proxmox_versions(tx, {item.team_id for item in read_before}) if read_before else {}
    proxmox = {host_key(agent_id): version for agent_id, version in versions.items()}
    by_id = left_alone.of_guests(tx, [guest.id for guest in guests]) if alone is None else alone
    by_key = {place_of(guest): by_id[guest.id] for guest in guests if guest.id in by_id}
    exclusions = {place_of(guest): found for guest in guests if (found := left_alone.exclusion_of(guest, now))}
    return _Lookup(kept, pending, scanners, silent, now, now, proxmox, tx, by_key, exclusions)


def unreported(tx: Tx, guests: Sequence[AnyGuest], now: datetime) -> set[str]:
    """Return the guests that no agent reports now."""
    return reporting_agents_store.unreported_ids(tx, "guest", guests, now) | {
        item.id for item in guests if item.unknown_since is not None
    }


def _has_fallen_silent(agent: Agent, now: datetime) -> bool:
    return agent.last_seen is not None and is_silent(agent, now)


def place_of(target: Agent | AnyGuest) -> TargetId:
    """Return the key under which the status and the history of a host or guest are stored."""
    if isinstance(target, Agent):
        return TargetId(target.cluster_pk or target.id, host_key(target.id))
    return TargetId(target.scope, f"{target.kind}:{target.vmid}")


def _assess(known: _Lookup, key: TargetId, *, unknown: bool) -> Assessment:
    """Return the patch status of a target; ``unknown`` means that no agent reports it now."""
    exclusion = known.exclusions.get(key)
    if alone := known.left_alone.get(key):
        blank = PatchStatus(scope=key[0], target=key[1], team_id="", trouble=alone.reason)
        return Assessment(blank, NONE_PENDING, "unknown", alone.reason, left_alone=alone, exclusion=exclusion)
    kept = known.update_status.get(key) or PatchStatus(scope=key[0], target=key[1], team_id="")
    scanner = scanned_by(kept, known.agents)
    if scanner is not None and scanner.status == "revoked":
        kept = PatchStatus(scope=key[0], target=key[1], team_id="", trouble=REVOKED.format(scanner.hostname))
    waits = known.pending.get(key, NONE_PENDING)
    state, reason = _state(kept, waits, known.instant)
    is_silent_now = scanner is not None and scanner.id in known.silent
    if kept.looked_at is not None and state != "unknown" and (is_silent_now or unknown):
        caveat = SILENT.format(scanner.hostname) if scanner is not None and is_silent_now else UNREPORTED
        state, reason = "unknown", f"{caveat} {reason}".strip()
    if kept.applications:
        reason = " ".join([reason, *(item.fault for item in kept.application_statuses if item.fault)])
    reason = reason.strip()
    if exclusion is not None:
        reason = f"It {exclusion.describe()}. {reason}".strip()
    has_old_qemu = old_qemu.runs(known.tx, kept)
    proxmox = known.proxmox.get(key[1])
    waiting = () if proxmox is None else _not_running(known.tx, kept, scanner)
    return Assessment(kept, waits, state, reason, proxmox, has_old_qemu, None, exclusion, waiting)


def _not_running(tx: Tx, node: PatchStatus, agent: Agent | None) -> list[str]:
    """Return what the last check of a node has found; after a reboot its agent knows the kernel sooner."""
    kernel = node.body.get("kernel_newest", "")
    is_running = kernel in (node.body.get("kernel_running"), agent and agent.kernel_version)
    return not_running.describe(
        kernel="" if is_running else kernel,
        pin=node.body.get(KERNEL_PINNED, ""),
        daemons=not_running.ceph_daemons(node.body.get("services", ())),
        vmids=old_qemu.on_node(tx, node),
    )


def _row(found: Assessment, target: Agent | AnyGuest, known: _Lookup, clusters: Mapping[str, str]) -> UpkeepRow:
    """Return a target as the API shows it."""
    kept, is_host = found.kept, isinstance(target, Agent)
    system = found.system
    support = known.support(system)
    images = found.images.describe() if found.images else ""
    return UpkeepRow(
        target="host" if isinstance(target, Agent) else kept.target,
        name=target.hostname if isinstance(target, Agent) else target.name,
        node=target.hostname if isinstance(target, Agent) else target.node,
        vmid=None if isinstance(target, Agent) else target.vmid,
        guest_id=None if is_host else target.id,
        agent_id=target.id if is_host else None,
        cluster_name=clusters.get(target.cluster_pk or ""),
        state=found.state,
        why=" ".join(filter(None, (found.left, found.why, *found.not_running, images, found.coverage))),
        unchecked=found.unchecked,
        pinned=found.pinned,
        automatic_updates=found.automatic_updates,
        images=found.images,
        applications=found.applications,
        package_state=found.package_state,
        pending=found.pending,
        security=found.security,
        unrated=found.unrated,
        left=kept.body.get("left"),
        restart_required=kept.body.get("reboot_required"),
        restart_why=[*kept.body.get("reboot_why", []), *([old_qemu.WHY] if found.old_qemu else [])],
        old_qemu=found.old_qemu,
        not_running=list(found.not_running),
        services=kept.body.get("services", []),
        system=found.left_alone.system if found.left_alone else _name_of(system),
        kept_by=found.kept_by,
        support=support.state,
        supported_until=support.day,
        looked_at=stamp_optional(kept.looked_at),
        age_seconds=None if kept.looked_at is None else age_seconds(kept.looked_at, known.instant),
        operation_id=kept.operation_id,
        undone_patches=kept.body.get(patch_status_store.UNDONE_PATCHES, []),
    )


def _name_of(system: System | None) -> str:
    return "" if system is None else system.name or f"{system.id} {system.version}".strip()


def _state(kept: PatchStatus, waits: Pending, instant: datetime) -> tuple[UpdateState, str]:
    if not kept.is_read:
        return "unknown", kept.trouble or NEVER
    age = instant - (kept.looked_at or instant)
    if age > STALE:
        return "unknown", f"Last checked {age.days} days ago. {kept.trouble}".strip()
    if waits.count:
        return "pending", kept.trouble
    return "unknown" if kept.is_inconclusive else "up_to_date", kept.trouble


def _matches(found: Assessment, wanted: TargetFilter, known: _Lookup) -> bool:
    return (
        wanted.state in ("", found.state)
        and (not wanted.support or wanted.support == known.support(found.system).state)
        and wanted.security in (None, bool(found.security))
        and wanted.restart in (None, found.needs_restart)
    )


def _severity(found: Assessment, target: Agent | AnyGuest) -> tuple[bool, int, int, str]:
    name = target.hostname if isinstance(target, Agent) else target.name
    return found.state != "pending", -(found.security or 0), -(found.pending or 0), name
