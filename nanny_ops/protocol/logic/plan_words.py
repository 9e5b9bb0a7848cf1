"""The plan of a rollout in plain words: what happens to which target, and which of them cannot be protected."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from itertools import islice

from nanny_ops.protocol import kept_by, kept_state
from nanny_ops.protocol.agents.policy import ALLOW_BIND_SNAPSHOTS
from nanny_ops.protocol.application import WHY_LEFT
from nanny_ops.protocol.logic import remedy
from nanny_ops.protocol.logic.remedy import NO_PROTECTION, Facts, lacks_protection
from nanny_ops.protocol.patch_order import ANY_COUNT
from nanny_ops.protocol.remedies import Remedy
from nanny_ops.protocol.rollout import (
    IMAGES,
    RESTART_SERVICES,
    UPDATERS,
    VERSIONS,
    PlannedRing,
    PlannedTarget,
    Ring,
    RolloutPlan,
    RolloutTerms,
)
from nanny_ops.protocol.text import duration
from nanny_ops.protocol.text.plural import at_least, counted
from nanny_ops.protocol.updater import WHY_NOT_UPDATED

#: Names in one sentence, and sentences about targets that are unprotected or left out.
MAX_NAMES, MAX_REASONS = 12, 10
UNPROTECTED = "Cannot be protected"
DRY_RUN = "The run only scans for updates, and installs nothing."
_LEFT_OUT = {"excluded": "Not selected here; other patches may include it.", "stopped": "Not running."}
#: What becomes of an update that no canary got, by ``if_untested``.
_IF_UNTESTED = {
    "install": "Updates that no canary tested are installed anyway.",
    "skip": "Updates that no canary tested are skipped.",
    "halt": "An update that no canary tested halts the run.",
}


def describe(plan: RolloutPlan) -> list[str]:
    """Return what a plan does, as short paragraphs in the order in which it happens."""
    targets, policy = plan.targets, plan.request.policy
    lines = [NO_PROTECTION] if lacks_protection(policy.mode, policy.protect) else []
    lines += [_ring(plan, ring) for ring in plan.rings if ring.targets]
    lines += _timing(plan)
    if policy.mode == "apply":
        lines += [*_name_servers(targets), *_dependencies(targets)]
        lines += [*_protection(plan.request, targets), *_steps(plan.request, targets), *_after_failure(plan)]
    else:
        lines.append(DRY_RUN)
    return [*lines, *_left_out(plan)]


def brief(plan: RolloutPlan) -> list[str]:
    """Return the targets of a plan and what is peculiar to them, without the steps that every patch has."""
    targets, policy = plan.targets, plan.request.policy
    lines = [NO_PROTECTION] if lacks_protection(policy.mode, policy.protect) else []
    lines += [_ring_targets(plan, ring) for ring in plan.rings if ring.targets]
    lines += _timing(plan)
    if policy.mode == "apply":
        lines += [*_name_servers(targets), *_dependencies(targets)]
        lines += [*exceptions(plan), _reboots(plan.request, targets)]
    else:
        lines.append(DRY_RUN)
    return [*lines, *_left_out(plan)]


def alarms(plan: RolloutPlan) -> list[str]:
    """Return the lines that a page sets off, if the description of the plan has them."""
    return list(_unprotected(plan.targets))


def outline(plan: RolloutPlan) -> list[str]:
    """Return the updates and snapshots of a plan that somebody is asked to confirm, and whether a reboot may follow."""
    targets = plan.targets
    lines = [f"To patch: {_names(targets, 'no updates at the last scan')}.", *planned_snapshots(plan)]
    if plan.request.reboot != "never":
        lines.append(_reboots(plan.request, targets))
    return lines


def planned_snapshots(plan: RolloutPlan) -> list[str]:
    """Return a line that says which targets get a snapshot and how long it stays; none if no target gets one."""
    targets = plan.targets
    if not any(target.protection == "snapshot" for target in targets):
        return []
    sentences = [*_sure_snapshots(targets), *_snapshot_lifetime(plan.request)]
    return [" ".join(sentences)] if sentences else []


def exceptions(plan: RolloutPlan) -> list[str]:
    """Return only where a plan falls short of a patch with a snapshot: protection, what is left, and known doubts."""
    targets = plan.targets
    weak = () if plan.request.policy.protect == "none" else _weak_protection(targets)
    left = [*_images_left(targets), *_applications_left(targets)]
    return [*weak, *left, *_cautions(targets), *_doubts(targets), *_held_back(targets)]


def left_updates(plan: RolloutPlan) -> list[str]:
    """Return only the images, applications and suspects that a plan does not update."""
    targets = plan.targets
    return [*_images_left(targets), *_applications_left(targets), *_held_back(targets)]


def unsaid(warnings: Iterable[str], described: Sequence[str]) -> list[str]:
    """Return the warnings of a forecast, each ``names: text``, that a description does not contain."""
    return [text for text in warnings if not any(line.endswith(text.split(": ", 1)[-1]) for line in described)]


def join(names: Iterable[str]) -> str:
    """Return names as ``a, b and c``; of many, the first ones and the number of the others."""
    listed = list(names)
    if len(listed) > MAX_NAMES:
        listed[MAX_NAMES - 1 :] = [f"{len(listed) - MAX_NAMES + 1} more"]
    return " and ".join(filter(None, (", ".join(listed[:-1]), *listed[-1:])))


def pace(ring: Ring | PlannedRing) -> str:
    """Return how many targets of a ring are patched at a time."""
    return f"{ring.concurrency} at a time and then more" if ring.widen else f"{ring.concurrency} at a time"


def _timing(plan: RolloutPlan) -> Iterator[str]:
    if names := join(target.name for target in plan.targets if target.was_missed and not target.doubt):
        yield f"Patched first in their ring, because the last run missed them: {names}."
    if plan.time_warning:
        yield plan.time_warning


def _name_servers(targets: Sequence[PlannedTarget]) -> list[str]:
    names = [target.name for target in targets if target.serves_dns]
    if not names or len(targets) == 1:
        return []
    return [f"{join(names)} {'serves DNS, and is' if len(names) == 1 else 'serve DNS, and each is'} patched alone."]


def _dependencies(targets: Sequence[PlannedTarget]) -> list[str]:
    clients: dict[str, list[str]] = {target.name: [] for target in targets}
    for target in targets:
        for server in clients.keys() & target.uses:
            clients[server].append(target.name)
    servers = sorted((name for name in clients if clients[name]), key=lambda name: -len(clients[name]))
    if not servers:
        return []
    parts = [f"{name} (used by {join(clients[name])})" for name in servers[:MAX_REASONS]]
    if len(servers) > MAX_REASONS:
        parts.append(f"{len(servers) - MAX_REASONS} more")
    return [f"Servers are patched first in their ring, never together with their clients: {'; '.join(parts)}."]


def _left_out(plan: RolloutPlan) -> Iterator[str]:
    others = [item for item in plan.skipped if item.why != "template" and not item.kept_by]
    yield from _by_reason("Skipped", [(_LEFT_OUT.get(item.why, item.reason), item.name) for item in others])
    if line := kept_by.line((item.name, item.kept_by) for item in plan.skipped if item.kept_by):
        yield line
    excluded = [item for item in plan.skipped if item.kept_by == "admin"]
    yield from (f"{item.name}: {item.reason}" for item in excluded[:MAX_REASONS])


def _why_canary(plan: RolloutPlan, ring: PlannedRing) -> str:
    return "" if ring is plan.rings[-1] else ring.targets[0].canary  # if nothing follows, it is no canary


def _ring_targets(plan: RolloutPlan, ring: PlannedRing) -> str:
    why, size = _why_canary(plan, ring), len(ring.targets)
    done = "To patch" if plan.request.policy.mode == "apply" else "To scan"
    place = "" if len(plan.rings) == 1 else " first" if ring is plan.rings[0] else " next"
    how = ", as the canary" if why else f", {pace(ring)}" if size > ring.concurrency else ""
    waits = plan.request.min_age_hours and plan.request.policy.mode == "apply"
    none = "no updates that are old enough" if waits else "no updates at the last scan"
    sentences = []
    if due := [target for target in ring.targets if not target.is_left_out]:
        sentences.append(f"{done}{place}{how}: {_names(due, none)}.")
    if left_out := [target.name for target in ring.targets if target.is_left_out]:
        sentences.append(f"Only after a repair: {join(left_out)}.")
    return " ".join(sentences)


def _ring(plan: RolloutPlan, ring: PlannedRing) -> str:
    is_last, size, why = ring is plan.rings[-1], len(ring.targets), _why_canary(plan, ring)
    parts = [_ring_targets(plan, ring), why]
    if ring.widen and size > ring.concurrency:
        parts.append("Each success allows one more concurrent patch, up to the node, storage and cluster limits.")
    if plan.request.versions == "tested" and plan.request.policy.mode == "apply" and ring is not plan.rings[0]:
        parts.append(_versions(ring.targets))
        is_canary_idle = not any(target.may_have_work for target in plan.rings[0].targets)
        if is_canary_idle and any(target.packages and VERSIONS not in target.lacks for target in ring.targets):
            parts.append(_IF_UNTESTED.get(plan.request.if_untested, ""))
    if why and size == 1 and plan.request.continues:
        parts.append("If the canary fails, the run halts, unless the faulty update is found and held.")
    elif ring.error_budget and ring.error_budget < size:
        parts.append(f"The run halts if more than {counted(ring.error_budget, 'of them fails', 'of them fail')}.")
    elif not ring.error_budget and (size > 1 or not is_last):
        parts.append(f"The run halts if {'it' if size == 1 else 'one of them'} fails.")
    if ring.bake_seconds:
        parts.append(f"A wait of {duration.write(ring.bake_seconds)} follows.")
    return " ".join(filter(None, parts))


def _versions(targets: Sequence[PlannedTarget]) -> str:
    start, but = "It gets" if len(targets) == 1 else "They get", _but(targets, VERSIONS)
    if but is None:
        return f"{start} the newest versions, not those of the canary."
    return f"{start} the versions that the canary got{but}."


def _but(targets: Sequence[PlannedTarget], feature: str) -> str | None:
    """Return the end of a promise that needs a feature: the targets that lack it. None if all do."""
    lacking = [target.name for target in targets if feature in target.lacks]
    if len(lacking) == len(targets):
        return None
    return f"; not on {join(lacking)}" if lacking else ""


def _names(targets: Sequence[PlannedTarget], none: str) -> str:
    """Name targets with their updates; several that have none share one remark, after the others."""
    idle = [target for target in targets if not target.may_have_work]
    if len(idle) < 2:
        return join(_with_updates(target, none) for target in targets)
    due = join(_with_updates(target, none) for target in targets if target.may_have_work)
    rest = f"{join(target.name for target in idle)}, with {none}"
    return f"{due}; also {rest}" if due else rest


def _with_updates(target: PlannedTarget, none: str) -> str:
    others = _beside_packages(target)
    if not target.packages:
        return f"{target.name} ({'updates unknown' if target.packages is None else others or none})"
    security = sum(bool(package.security) for package in target.packages)
    unrated = sum(package.security is None for package in target.packages)
    fixes = f", {at_least(security, unrated)} for security" if security else ""
    return f"{target.name} ({counted(len(target.packages), 'update')}{fixes}{others and f', and {others}'})"


def _beside_packages(target: PlannedTarget) -> str:
    parts = [counted(len(target.image_updates), "image")] if target.image_updates else []
    due = [item for item in target.applications if not item.why]
    parts += [f"{item.name} {item.newest}" if item.newest else f"the updater of {item.name}" for item in due]
    return join(parts)


def _protection(terms: RolloutTerms, targets: Sequence[PlannedTarget]) -> Iterator[str]:
    if terms.policy.protect == "none":
        return
    yield from _sure_snapshots(targets)
    yield from _weak_protection(targets)


def _sure_snapshots(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    snapshots = [target for target in targets if target.protection == "snapshot"]
    if names := join(target.name for target in snapshots if not target.protection_gap):
        yield f"A snapshot is taken: {names}."


def _weak_protection(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    snapshots = [target for target in targets if target.protection == "snapshot"]
    yield from _by_reason(
        "A snapshot may fail", [(one.protection_gap, one.name) for one in snapshots if one.protection_gap]
    )
    if names := join(target.name for target in targets if target.protection == "backup"):
        yield f"Only a backup, which is not restored automatically: {names}."
    yield from _unprotected(targets)
    if names := join(one.name for one in targets if one.needs_bind_snapshots and not one.served_storages):
        yield f"No automatic rollback yet: {names}. {ALLOW_BIND_SNAPSHOTS}"


def _unprotected(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    return _by_reason(UNPROTECTED, [(one.protection_gap, one.name) for one in targets if one.protection == "none"])


def _images_left(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    left = [
        (WHY_LEFT.get(item.why, item.why), f"{item.image} on {one.name}")
        for one in targets
        for item in one.images
        if item.why
    ]
    yield from _by_reason("Images not updated", [(f"Reason: {why}.", name) for why, name in dict.fromkeys(left)])


def _applications_left(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    left = []
    for target in targets:
        for item in target.applications:
            if item.why in ("", "suspect"):  # a suspect is named with the packages that are held back
                continue
            reason = f"Reason: {WHY_NOT_UPDATED.get(item.why, item.why)}."
            if item.why == "no_snapshot":
                reason += " To update one without a rollback, name it with --accept-outside-data."
            left.append((reason, f"{item.name} on {target.name}"))
    yield from _by_reason("Applications not updated", left)


def _reboots(terms: RolloutTerms, targets: Sequence[PlannedTarget]) -> str:
    expected = join(target.name for target in targets if target.reboot == "yes")
    probably = f", probably on {expected}" if expected else ""
    left = join(target.name for target in targets if target.served_storages and target.reboot == "no")
    but = f", except on {left}" if left else ""
    return {
        "never": "Nothing is rebooted.",
        "always": f"A reboot follows each patch{but}.",
        "if-required": f"A reboot follows where the updates require it{probably}.",
    }.get(terms.reboot, f"The rule for reboots is '{terms.reboot}'.")


def _further_updates(terms: RolloutTerms, targets: Sequence[PlannedTarget]) -> Iterator[str]:
    policy = terms.policy
    if policy.update_images and (but := _but(targets, IMAGES)) is not None:
        yield f"The images of Docker Compose projects are updated too{but}."
        yield from _images_left(targets)
    if policy.run_updaters and (but := _but(targets, UPDATERS)) is not None:
        yield f"The updaters of applications run too{but}. They may run unsigned code from the internet in their guest."
        yield from _applications_left(targets)


def _steps(terms: RolloutTerms, targets: Sequence[PlannedTarget]) -> Iterator[str]:
    policy, snapshots = terms.policy, any(target.protection == "snapshot" for target in targets)
    if policy.security_only:
        yield "Only security updates are installed."
    yield from _further_updates(terms, targets)
    if policy.cves:
        yield f"Only the updates that fix {join(policy.cves)} are installed."
    if terms.min_age_hours and (but := _but(targets, VERSIONS)) is not None:
        age = duration.write(terms.min_age_hours * 3600)
        yield f"A version is installed {age} after a scan first found it, unless it fixes an exploited CVE{but}."
    if policy.rehearse:
        yield "Only containers are patched. Each is tested on a clone first, and is not changed if the test fails."
    if policy.restart_services and (but := _but(targets, RESTART_SERVICES)) is not None:
        excepted = f", except {join(policy.restart_except)}" if policy.restart_except else ""
        yield f"Services that still use replaced files are restarted where that is safe{excepted}{but}."
    is_checked = policy.probes or policy.update_images or policy.run_updaters
    if is_checked or any(hook.stage == "post" for hook in policy.hooks):
        yield from _ways_back(terms, targets, has_snapshots=snapshots)
        yield from _watch(terms)
    else:
        yield "No health check runs after the patch, so nothing is rolled back."
    if len(targets) > 1 and policy.mode == "apply":
        yield "A target with a failed service, or whose health is unknown, counts as failed."
    yield _reboots(terms, targets)
    if snapshots:
        yield from _snapshot_lifetime(terms)


def _snapshot_lifetime(terms: RolloutTerms) -> Iterator[str]:
    policy = terms.policy
    if policy.snapshot_keep != 0 and policy.snapshot_max_age_hours:
        time = counted(policy.snapshot_max_age_hours, "hour")
        if policy.snapshot_keep and policy.snapshot_keep < ANY_COUNT:
            time += f", or until the guest has {counted(policy.snapshot_keep, 'newer one')}"
        yield f"The snapshot of a successful patch stays for {time}."
    yield f"A snapshot {kept_state.PREVENTS}."


def _ways_back(terms: RolloutTerms, targets: Sequence[PlannedTarget], *, has_snapshots: bool) -> Iterator[str]:
    policy = terms.policy
    only_services = not policy.hooks and all(probe.kind == "services" for probe in policy.probes)
    failure = "a service or port that ran before the patch is gone" if only_services else "a health check fails"
    has_guests = any(not one.target.startswith("host") for one in targets)
    facts = Facts(is_allowed=policy.rollback == "auto" and has_guests, has_snapshot=has_snapshots)
    first = remedy.choose(replace(facts, suspects=int(policy.saves_packages))).remedy
    servers = [one.name for one in targets if one.served_storages and one.protection == "snapshot"]
    rollback = f"a guest with a snapshot is rolled back{f', except {join(servers)}' if servers else ''}"
    if first is Remedy.ALERT:
        yield f"If {failure} afterwards, the patch fails."
    elif first is Remedy.ROLL_BACK:
        yield f"If {failure} afterwards, {rollback}."
    else:
        yield f"If {failure} afterwards, the updates are downgraded, and the harmless ones are installed again."
    if remedy.why_no_rollback(facts) is None:
        last_resort = "" if first is Remedy.ROLL_BACK else f"If a downgrade is unsafe or does not help, {rollback}. "
        yield f"{last_resort}The state that a rollback discards is kept until you remove it or get a reminder."


def _watch(terms: RolloutTerms) -> Iterator[str]:
    if not any(probe.kind == "services" for probe in terms.policy.probes):
        return
    again = "" if terms.reboot == "never" else ", and is repeated after a reboot"
    yield f"The health check waits for services to start and to stay up{again}."
    if terms.recheck_minutes:
        later = counted(terms.recheck_minutes, "minute")
        yield f"The health check is repeated {later} after the last patch."


def _doubts(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    targets = [target for target in targets if not target.is_cause_held]
    shared = Counter(target.doubt for target in targets)
    # A doubt is a sentence on one target.
    words = {doubt: f"For each: {doubt}" if number > 1 else doubt for doubt, number in shared.items()}
    return _by_reason("In doubt", [(words[target.doubt], target.name) for target in targets if target.doubt])


def _cautions(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    return _by_reason("Caution", [(text, target.name) for target in targets for text in target.cautions])


def _held_back(targets: Sequence[PlannedTarget]) -> Iterator[str]:
    held = [f"{item.name} {item.version} on {one.name}" for one in targets for item in one.held_back]
    for target in targets:
        for application in target.applications:
            if application.why == "suspect":
                release = f"{application.name} {application.newest}".rstrip()
                held.append(f"the application {release} on {target.name}")
    if held:
        yield f"Held by nanny-ops: {join(held)}."


def _after_failure(plan: RolloutPlan) -> Iterator[str]:
    yield from _cautions(plan.targets)
    yield from _doubts(plan.targets)
    yield from _held_back(plan.targets)
    if plan.request.continues:
        yield "After a failure, the run continues without the suspected updates. No guest is rolled back twice."


def _by_reason(label: str, reasons: Iterable[tuple[str, str]]) -> Iterator[str]:
    names: dict[str, list[str]] = {}
    for reason, name in reasons:
        names.setdefault(reason, []).append(name)
    for reason, some in islice(names.items(), MAX_REASONS):
        yield f"{label}: {join(some)}. {reason}"
    if others := [name for some in islice(names.values(), MAX_REASONS, None) for name in some]:
        yield f"{label}, for other reasons: {join(others)}."
