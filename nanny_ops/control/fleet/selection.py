"""Selection of the targets of a rollout: all that match, and the reason for each that is skipped."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from fnmatch import fnmatchcase
from functools import cache

from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store, policy_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_status, left_alone, missing_agent
from nanny_ops.control.fleet.presence.absence import Absences
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store, selection_store, snapshot_store
from nanny_ops.control.fleet.store.patch_status_store import Pending, host_key
from nanny_ops.control.fleet.store.selection_store import DownGuest, GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.support.validators import tags
from nanny_ops.errors import NoScriptForTarget, ValidationFailed
from nanny_ops.patch_scripts.distribution import named
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.logic import nested_pool
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.selection import Select, Skipped, SkipReason

#: Maximum number of objects of one kind that are searched.
MAX_ROWS = 100_000
RANGE = re.compile(r"([1-9][0-9]{0,8})-([1-9][0-9]{0,8})")
#: Distribution families that Proxmox VE and /etc/os-release name differently.
FAMILIES = {
    **dict.fromkeys(("ubuntu", "devuan", "proxmox", "raspbian"), "debian"),
    **dict.fromkeys(("fedora", "centos", "rocky", "almalinux", "rhel"), "redhat"),
    **dict.fromkeys(("opensuse", "opensuse-leap", "opensuse-tumbleweed", "sles"), "suse"),
    "archlinux": "arch",
}
#: The reasons for which a guest is left out only because of its status.
FOR_STATUS = frozenset({"stopped", "unknown"})
#: The values of ``updates`` that select by the result of a check.
PENDING_UPDATES = frozenset({"security", "any"})
#: The daily check starts no guest, so the known updates of a stopped one are outdated after this time.
CHECK_LASTS = timedelta(days=1)
#: Common aliases of families.
DISTRIBUTION_ALIASES = {"rhel": "redhat", "archlinux": "arch", "opensuse": "suse"}
_Reason = tuple[SkipReason, str | Advice]


@dataclass(frozen=True, slots=True)
class Candidate:
    """A host or guest with all fields that a selection can match; ``agent`` would run its orders."""

    kind: str
    target: str
    name: str
    node: str
    cluster: Collection[str]
    agent: Agent | None
    pending: Pending | None
    guest: GuestSummary | None = None
    #: The distribution of a virtual machine, by its guest agent or its last check.
    system: str = ""

    @property
    def place(self) -> TargetId:
        """Return scope and target as in ``PatchStatus``."""
        if self.guest is not None:
            return TargetId(self.guest.scope, self.target)
        return (
            TargetId("", "")
            if self.agent is None
            else TargetId(self.agent.cluster_pk or self.agent.id, host_key(self.agent.id))
        )

    @property
    def tags(self) -> Collection[str]:
        """Return the tags in lower case."""
        if self.guest is not None:
            return tags(self.guest.tags)
        return [tag.lower() for tag in self.agent.tags] if self.agent else []

    @property
    def pools(self) -> Collection[str]:
        """Return its pool, and the pools in which that one is nested."""
        return nested_pool.with_parents(self.guest.pool) if self.guest else []

    @property
    def os(self) -> Collection[str]:
        """Return the names that match its operating system."""
        if self.guest is not None:
            return _os([self.guest.ostype, self.system])
        return _os([self.agent.platform, self.agent.platform_family]) if self.agent else []


@dataclass(frozen=True)
class _Lookup:
    """The data for candidates: cluster names by our id, updates by scope and target, systems by guest."""

    clusters: Mapping[str, str]
    pending: Mapping[TargetId, Pending]
    systems: Mapping[str, str]


@dataclass(frozen=True)
class SelectionResult:
    """The result of a selection."""

    targets: list[Candidate]
    skipped: list[Skipped]


@dataclass(frozen=True)
class Patching:
    """The patch for which targets are chosen, and when it begins."""

    terms: PatchTerms
    at: datetime
    #: Whether a dry run may decide first if a stopped guest has the wanted updates.
    checks_first: bool = False


def choose(
    tx: Tx,
    team_id: str,
    wanted: Select,
    unwanted: Select,
    *,
    start_stopped: bool,
    patching: Patching | None = None,
    can_wait: bool = False,
    scopes: Collection[str] | None = None,
) -> SelectionResult:
    """Return all matching targets of a team, ordered by node and VMID. Raises ValidationFailed.

    With ``can_wait``, a guest that is down only for a moment is a target too, as for a rollout, which waits for it.
    So is a stopped VM whose system has yet to decide, since a rollout reads that first; see also ``checks_first``.
    With ``patching``, the guests that an admin has excluded are left out.
    With ``scopes``, the agents of other scopes are not read, so that their hosts are left out and their guests have
    no agent.
    """
    ranges, excluded_ranges = _ranges("select", wanted), _ranges("exclude", unwanted)
    found, excludes = SelectionResult([], []), _has_criteria(unwanted)
    rebooting = cache(lambda: selection_store.rebooting(tx, team_id))
    down = cache(lambda: selection_store.down_guests(tx, team_id))
    absences = Absences(tx, team_id)
    for candidate in _candidates(tx, [team_id], wanted, unwanted, scopes=scopes):
        is_undecided = _is_os_undecided(candidate, wanted, unwanted, patching.terms if patching else None)
        criteria = _decidable(tx, candidate, replace(wanted, os=[]) if is_undecided else wanted, patching)
        if not _matches(candidate, criteria, ranges):
            continue
        if patching is not None and (alone := _left_alone(candidate, wanted, patching)):
            found.skipped.append(alone)
            continue
        reason = _skip_reason(tx, candidate, criteria, start_stopped=start_stopped)
        if reason and reason[0] == "stopped":
            state = down().get(candidate.place) if can_wait else None
            is_interrupted = state is not None and bool(guest_status.interruption(state))
            if is_interrupted or candidate.place in rebooting():
                reason = _skip_reason(tx, candidate, wanted, start_stopped=True)
        if patching is not None and candidate.guest is not None and candidate.guest.status != "running":
            needs_os = is_undecided and patching.terms.mode == "apply" and not can_wait
            reason = _reason_of_stopped(candidate, down().get(candidate.place), reason, needs_os=needs_os)
        if excludes and _matches_any(candidate, unwanted, excluded_ranges):
            reason = ("excluded", "The selection excludes this target.")
        if reason is None:
            found.targets.append(candidate)
            continue
        left_out = _with_way_out(tx, candidate, skipped(candidate, *reason), absences, patching)
        found.skipped.append(_with_kept_by(tx, candidate, left_out))
        if reason[0] in FOR_STATUS:
            query_service.record_doubt(team_id, candidate.place.scope)
    return found


def fits_by_os(candidate: Candidate, wanted: Select, unwanted: Select) -> bool:
    """Return whether the system of a target is wanted, and not excluded."""
    return (not wanted.os or _runs(candidate, wanted.os)) and not _runs(candidate, unwanted.os)


def fits_by_updates(tx: Tx, team_id: str, candidate: Candidate, wanted: Select) -> bool:
    """Return whether a target is known to have the wanted updates at this moment."""
    pending = selection_store.pending(tx, [team_id], [candidate.place.key]).get(candidate.place)
    return _has_updates(replace(candidate, pending=pending), wanted.updates)


def all_candidates(tx: Tx, team_id: str) -> list[Candidate]:
    """Return all hosts and guests of a team with their systems, but without their updates."""
    return list(tx.found(("candidates", team_id), lambda: tuple(_candidates(tx, [team_id], Select(os=["any"])))))


def matching(candidates: Iterable[Candidate], wanted: Select, unwanted: Select) -> Iterator[Candidate]:
    """Yield the matching candidates, also stopped ones and those without an agent. Raises ValidationFailed."""
    ranges, excluded_ranges = _ranges("select", wanted), _ranges("exclude", unwanted)
    for candidate in candidates:
        never = _is_gone(candidate) or (candidate.guest is not None and candidate.guest.template)
        if not never and _matches(candidate, wanted, ranges) and not _matches_any(candidate, unwanted, excluded_ranges):
            yield candidate


def may_match_once_started(
    candidates: Iterable[Candidate], wanted: Select, unwanted: Select, terms: PatchTerms
) -> bool:
    """Return whether a rollout would start one of these VMs to see if the selection takes its system."""
    undecided = (one for one in candidates if _is_os_undecided(one, wanted, unwanted, terms))
    return any(matching(undecided, replace(wanted, os=[]), unwanted))


def read_ahead(tx: Tx, team_id: str, targets: Sequence[Candidate]) -> None:
    """Prefetch, with a few queries, the data that the orders of all targets need."""
    guests = [(target.guest.scope, target.guest.vmid) for target in targets if target.guest is not None]
    selection_store.get_guests(tx, guests)
    snapshot_store.managed_of(tx, guests)
    patch_status_store.get_many(tx, [team_id], {target.place for target in targets})
    policy_store.read_ahead(tx, {target.agent.id for target in targets if target.agent is not None})


def skipped(candidate: Candidate, cause: SkipReason, reason: str | Advice) -> Skipped:
    """Return the record of a skipped target."""
    return Skipped(
        target=candidate.target,
        name=candidate.name,
        node=candidate.node,
        why=cause,
        reason=str(reason),
        actions=Advice.of(reason).actions,
    )


def without_script(candidate: Candidate, error: NoScriptForTarget) -> Skipped:
    """Return the record of a target for which no script was found."""
    return replace(skipped(candidate, "no_script", Advice.of_error(error)), kept_by=error.details.get("kept_by", ""))


def _left_alone(candidate: Candidate, wanted: Select, patching: Patching) -> Skipped | None:
    """Return the record of a guest that its exclusion keeps out; one that is named may still be checked."""
    exclusion = left_alone.exclusion_of(candidate.guest, patching.at)
    if exclusion is None or candidate.guest is None or candidate.guest.template or _is_gone(candidate):
        return None
    vmid = candidate.guest.vmid
    is_named = vmid in wanted.vmids or candidate.guest.id in wanted.guest_ids
    if is_named and (patching.terms.mode == "dry-run" or patching.terms.ignore_exclusion):
        return None
    reason = Advice.of(f"It {exclusion.describe()}. ", exclusion.how_to_end(vmid))
    return replace(skipped(candidate, "excluded", reason), kept_by="admin")


def _with_kept_by(tx: Tx, candidate: Candidate, left_out: Skipped) -> Skipped:
    """Return the record of a skipped guest; if it is left alone, with that in place of the advice of a dry run."""
    if candidate.guest is None or left_out.why not in {"unknown_updates", "no_script"}:
        return left_out
    alone = left_alone.of_guests(tx, [candidate.guest.id]).get(candidate.guest.id)
    return replace(left_out, reason=alone.reason, kept_by=alone.kept_by, actions=[]) if alone else left_out


def is_empty(select: Select) -> bool:
    """Return whether a selection is empty, and so would match everything."""
    return not _has_criteria(select)


def _candidates(
    tx: Tx, teams: Collection[str], *requested: Select, scopes: Collection[str] | None = None
) -> Iterator[Candidate]:
    """Yield all hosts, and the guests that may match the first selection; updates and systems only if needed."""
    found = agent_store.page(tx, teams, MAX_ROWS, 0)[0] if scopes is None else agent_store.in_scopes(tx, teams, scopes)
    by_id = {agent.id: agent for agent in found if agent.status != "revoked"}
    reporters = {place: by_id[agent] for place, agent in selection_store.reporting(tx, teams).items() if agent in by_id}
    homes = {agent.id: node for (_, node), agent in reporters.items()}
    known = _Lookup(
        clusters=proxmox_store.names(tx, teams, "cluster"),
        pending=selection_store.pending(tx, teams) if any(item.updates for item in requested) else {},
        systems=selection_store.systems(tx, teams) if any(item.os for item in requested) else {},
    )
    for agent in by_id.values():
        yield _host(agent, homes.get(agent.id, agent.hostname), known)
    first = requested[0] if requested else Select()
    vmids = [] if first.ranges or first.guest_ids else first.vmids
    guests = _narrow(selection_store.guest_summaries(tx, teams, gone=True, vmids=vmids, tags=first.tags), first)
    for guest in sorted(guests, key=lambda candidate: (candidate.scope, candidate.node, candidate.vmid)):
        if guest.former_scope is not None:  # its VMID stands for another guest
            continue
        agent_ = reporters.get((guest.scope, guest.node))
        if agent_ is None and guest.reported_by not in homes:  # an agent that reports single guests is on their node
            agent_ = by_id.get(guest.reported_by)
        yield _guest(guest, agent_, known)


def _narrow(guests: list[GuestSummary], wanted: Select) -> list[GuestSummary]:
    """Drop guests that cannot match: building a candidate of each takes most of the time of a small selection."""
    if nodes := set(wanted.nodes):
        guests = [guest for guest in guests if guest.node in nodes]
    if pools := set(wanted.pools):
        guests = [guest for guest in guests if pools.intersection(nested_pool.with_parents(guest.pool))]
    if wanted.tags:
        word = re.compile("|".join(re.escape(tag.lower()) for tag in wanted.tags))
        guests = [guest for guest in guests if word.search(guest.tags.lower())]
    return guests


def _host(agent: Agent, node: str, known: _Lookup) -> Candidate:
    return Candidate(
        kind="host",
        target="host",
        name=agent.hostname,
        node=node,
        cluster=_cluster(agent.cluster_pk, known.clusters),
        agent=agent,
        pending=known.pending.get(TargetId(agent.cluster_pk or agent.id, host_key(agent.id))),
    )


def _guest(guest: GuestSummary, agent: Agent | None, known: _Lookup) -> Candidate:
    target = f"{guest.kind}:{guest.vmid}"
    return Candidate(
        kind=guest.kind,
        target=target,
        name=guest.name,
        node=guest.node,
        cluster=_cluster(guest.cluster_pk, known.clusters),
        agent=agent,
        pending=known.pending.get(TargetId(guest.scope, target)),
        guest=guest,
        system=known.systems.get(guest.id, ""),
    )


def kinds_of(wanted: Select) -> Sequence[str]:
    """Return the kinds of targets that a selection takes."""
    return wanted.kinds or (["host"] if wanted.agents else ["lxc", "qemu"])


def _matches(candidate: Candidate, wanted: Select, ranges: list[range]) -> bool:
    """Return whether a target matches all given fields."""
    if candidate.kind not in kinds_of(wanted) or (_is_gone(candidate) and _vmid(candidate) not in wanted.vmids):
        return False
    return all(_answers(candidate, wanted, ranges))


def _matches_any(candidate: Candidate, unwanted: Select, ranges: list[range]) -> bool:
    """Return whether a target matches any given field."""
    if candidate.kind in unwanted.kinds:
        return True
    names = _used_criteria(unwanted)
    single = [replace(Select(), **{name: getattr(unwanted, name)}) for name in names if name != "ranges"]
    listed = any(all(_answers(candidate, select, [])) for select in single if _has_criteria(select))
    updates = bool(unwanted.updates) and _has_updates(candidate, unwanted.updates)
    return listed or updates or (bool(ranges) and _in(candidate, [], ranges))


def _answers(candidate: Candidate, wanted: Select, ranges: list[range]) -> Iterable[bool]:
    if wanted.agents:
        yield candidate.agent is not None and bool(
            {candidate.agent.id, candidate.agent.hostname, candidate.agent.enrolled_as}.intersection(wanted.agents)
        )
    if wanted.vmids or wanted.guest_ids or ranges:
        has_id = candidate.guest is not None and candidate.guest.id in wanted.guest_ids
        yield has_id or _in(candidate, wanted.vmids, ranges)
    if wanted.names:
        former = candidate.agent.enrolled_as if candidate.agent and candidate.guest is None else None
        yield _is_named(candidate.name, wanted.names) or bool(former and _is_named(former, wanted.names))
    if wanted.tags:
        yield bool(set(candidate.tags).intersection(tag.lower() for tag in wanted.tags))
    if wanted.pools:
        yield bool(set(candidate.pools).intersection(wanted.pools))
    if wanted.nodes:
        yield candidate.node in wanted.nodes
    if wanted.clusters:
        yield bool(set(candidate.cluster).intersection(wanted.clusters))
    if wanted.os:
        yield _runs(candidate, wanted.os)
    if wanted.updates:
        # A target with unknown updates may have some, so it is listed as skipped.
        yield candidate.pending is None or _has_updates(candidate, wanted.updates)


def _runs(candidate: Candidate, systems: Iterable[str]) -> bool:
    return not set(candidate.os).isdisjoint(DISTRIBUTION_ALIASES.get(word.lower(), word.lower()) for word in systems)


def _is_os_undecided(candidate: Candidate, wanted: Select, unwanted: Select, terms: PatchTerms | None) -> bool:
    """Return whether only the start of a VM for this patch can show if the selection takes its system."""
    if not (wanted.os or unwanted.os) or terms is None or candidate.guest is None:
        return False
    is_started = terms.start_stopped and candidate.guest.status == "stopped"
    return is_started and candidate.kind == "qemu" and not terms.script_id and not named(candidate.os)


def _decidable(tx: Tx, candidate: Candidate, wanted: Select, patching: Patching | None) -> Select:
    """Return a selection without its updates, if only the start of a guest for this patch can show them."""
    if patching is None or not (patching.checks_first and patching.terms.start_stopped):
        return wanted
    if wanted.updates not in PENDING_UPDATES or candidate.guest is None or candidate.guest.status != "stopped":
        return wanted
    status = patch_status_store.find(tx, *candidate.place) if candidate.pending else None
    if status is not None and status.looked_at is not None and patching.at - status.looked_at < CHECK_LASTS:
        return wanted
    return replace(wanted, updates="")


def _reason_of_stopped(
    candidate: Candidate, state: DownGuest | None, reason: _Reason | None, *, needs_os: bool
) -> _Reason | None:
    """Return why a guest that does not run gets no patch; ``reason`` is what speaks against any order."""
    if reason is not None and reason[0] not in {"stopped", "unknown_updates"}:
        return reason
    if state is not None and (suspension := guest_status.suspension(state)):
        return "stopped", suspension
    dry_run = f"'nanny-ops patch {_vmid(candidate)} --dry-run --start-stopped'"
    if reason is not None and reason[0] == "unknown_updates":
        return reason[0], f"Nothing is known of its updates, since it is stopped; run {dry_run}."
    if reason is None and needs_os:
        return "no_script", f"The selection depends on its operating system, which is not known yet; run {dry_run}."
    return reason


def _is_named(name: str, patterns: Collection[str]) -> bool:
    # A selection may list a thousand names, and equality is far cheaper than pattern matching.
    if "[" not in name and name in patterns:
        return True
    return any(fnmatchcase(name.lower(), pattern.lower()) for pattern in patterns)


def _skip_reason(tx: Tx, candidate: Candidate, wanted: Select, *, start_stopped: bool) -> _Reason | None:
    guest = candidate.guest
    if guest is not None:
        if guest.gone_at is not None:
            return "gone", "The guest no longer exists."
        if guest.template:
            return "template", "The guest is a template, and cannot run."
        if guest.unknown_since is not None:
            return "unknown", "Its status is unknown."
        if guest.status == guest_status.UNKNOWN and not start_stopped:
            return "unknown", guest_status.without_status(guest.node)
        if guest.status != "running" and not start_stopped:
            return "stopped", f"It is {guest.status}; with start_stopped it is started for the task and stopped again."
    if candidate.agent is None:
        return "no_agent", missing_agent.explain(tx, candidate.place.scope, candidate.node)
    if wanted.updates in PENDING_UPDATES and candidate.pending is None:
        return "unknown_updates", "Nothing is known of its updates; start a dry run."
    return None


def _with_way_out(
    tx: Tx, candidate: Candidate, left_out: Skipped, absences: Absences, patching: Patching | None
) -> Skipped:
    """Return the record of a skipped guest; if no agent reports it, with the cause and the way out."""
    if left_out.why != "unknown" or candidate.guest is None or candidate.guest.unknown_since is None:
        return left_out
    if candidate.agent is None:
        return skipped(candidate, "unknown", missing_agent.explain(tx, candidate.place.scope, candidate.node))
    cause = absences.why_unknown(candidate.agent, candidate.guest.unknown_since, patching.at if patching else None)
    return skipped(candidate, "unknown", cause) if cause else left_out


def _has_updates(candidate: Candidate, requested: str) -> bool:
    if requested == "unknown" or candidate.pending is None:
        return requested == "unknown" and candidate.pending is None
    pending = candidate.pending
    return (pending.security if requested == "security" else pending.count + pending.images + pending.applications) > 0


def _in(candidate: Candidate, vmids: Collection[int], ranges: list[range]) -> bool:
    vmid = _vmid(candidate)
    return vmid is not None and (vmid in vmids or any(vmid in subset for subset in ranges))


def _vmid(candidate: Candidate) -> int | None:
    return candidate.guest.vmid if candidate.guest is not None else None


def _is_gone(candidate: Candidate) -> bool:
    return candidate.guest is not None and candidate.guest.gone_at is not None


def _ranges(field: str, select: Select) -> list[range]:
    found = []
    for text in select.ranges:
        match = RANGE.fullmatch(text.replace(" ", ""))
        if match is None or int(match[1]) > int(match[2]):
            raise ValidationFailed(f"{field}.ranges: '{text}' is not a range such as 100-199.", field=f"{field}.ranges")
        found.append(range(int(match[1]), int(match[2]) + 1))
    return found


def _used_criteria(select: Select) -> list[str]:
    return [name for name, value in vars(select).items() if value and name not in {"kinds", "updates"}]


def _has_criteria(select: Select) -> bool:
    return select != Select()


def _cluster(key: str | None, clusters: Mapping[str, str]) -> list[str]:
    return [] if key is None else [key, clusters.get(key, "")]


def _os(words: Iterable[str]) -> set[str]:
    """Return distributions with their families, by their common names."""
    tokens = {part.lower() for word in words for part in word.split()}
    return (
        tokens
        | {FAMILIES[word] for word in tokens if word in FAMILIES}
        | {DISTRIBUTION_ALIASES[word] for word in tokens if word in DISTRIBUTION_ALIASES}
    )
