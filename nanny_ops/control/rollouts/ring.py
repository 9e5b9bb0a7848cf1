"""Rings: which targets each one takes, and when it has failed."""

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from fnmatch import fnmatchcase
from math import ceil

from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.rollouts.store.rollout_store import RingProgress, Target
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.rollout import Ring
from nanny_ops.protocol.text.plural import counted

#: No ring may accept an outcome after which a target may not be serving.
ACCEPTABLE = sorted(
    {outcome.value for outcome in Outcome}
    - {
        "unhealthy",
        "rollback_failed",
        "target_lost",
        "target_stopped",
        "not_rebooted",
        "timed_out",
        "unknown",
        "expired",
    }
)
OWN_RING = "control plane"


def check(rings: Sequence[Ring]) -> None:
    """Raise ValidationFailed for invalid rings."""
    reached = 0
    for number, ring in enumerate(rings):
        field = f"rings.{number}"
        if reached == 100:
            raise ValidationFailed(f"{field}: the ring before takes all targets; give it a percentage.", field=field)
        if ring.canary and (number or ring.percent is not None):
            message = "only the first ring can be the canary, and it takes no percentage"
            raise ValidationFailed(f"{field}.canary: {message}.", field=field, path=f"{field}.canary")
        if ring.name and ring.name in {earlier.name for earlier in rings[:number]}:
            raise ValidationFailed(f"{field}: two rings are named '{ring.name}'; rename one.", field=field)
        if invalid := sorted(set(ring.accept).difference(ACCEPTABLE)):
            message = f"'{invalid[0]}' cannot count as success; name an outcome such as partial or blocked"
            raise ValidationFailed(f"{field}.accept: {message}.", field=field, path=f"{field}.accept")
        if ring.percent is not None and ring.percent <= reached:
            message = f"percentages include the earlier rings, as in 10, 50, 100; write more than {reached}"
            raise ValidationFailed(f"{field}.percent: {message}.", field=field, path=f"{field}.percent")
        if not (ring.names or ring.tags or ring.canary):
            reached = ring.percent or 100


def divide(
    rings: Sequence[Ring],
    targets: Sequence[Candidate],
    *,
    strict: bool = True,
    own: Collection[TargetId] = (),
    canaries: Callable[[list[Candidate]], Collection[TargetId]] = lambda _: (),
) -> list[tuple[RingProgress, list[Candidate]]]:
    """Return the rings that have targets. With ``strict``, raises ValidationFailed if the canary ring has none.

    The control plane's ``own`` guests get a last ring, unless they are all that the first ring has.
    ``canaries`` chooses among the targets of a ring with ``canary``.
    """
    own_targets, others = ([item for item in targets if (item.place in own) is mine] for mine in (True, False))
    if own_targets and any(matches(rings[0] if rings else Ring(), target) for target in others):
        found = divide(rings, others, strict=strict, canaries=canaries)
        ring = Ring(name=OWN_RING, concurrency=1, accept=rings[-1].accept if rings else [])
        return [*found, (to_progress(ring, len(own_targets)), own_targets)]
    # Not by node: a migration must not move a guest to another ring.
    left = sorted(
        targets, key=lambda item: (not item.guest, item.guest.vmid if item.guest else 0, item.name, item.place)
    )
    last = Ring(name="all")
    if rings:
        last = replace(rings[-1], name="rest", canary=False, names=[], tags=[], percent=None, bake_seconds=0)
    found = []
    for number, ring in enumerate([*rings, last]):
        taken = [target for target in left if matches(ring, target)]
        if strict and number == 0 and not taken:
            message = f"no selected target that runs matches {', '.join(ring.names + ring.tags)}; name another canary"
            raise ValidationFailed(f"rings.0: {message}.", field="rings.0")
        if ring.canary and (chosen := canaries(taken)):
            taken = [target for target in taken if target.place in chosen]
        if ring.percent is not None:
            del taken[max(0, ceil(len(targets) * ring.percent / 100) - (len(targets) - len(left))) :]
        if places := {target.place for target in taken}:
            found.append((to_progress(ring, len(taken)), taken))
            left = [target for target in left if target.place not in places]
    return found


def failure_reason(ring: RingProgress, counts: Counter[str], *, is_last: bool) -> str:
    """Return why a ring halts its rollout; empty if it does not."""
    if ring.skipped:
        return ""
    if counts["failed"] > bearable(ring):
        failed = f"{counts['failed']} of {counted(counts.total(), 'target')} failed"
        return f"{failed} in ring {ring.name}, whose error budget is {ring.error_budget}."
    proved_nothing = not (counts["succeeded"] or counts["pending"] or counts["running"])
    if proved_nothing and not is_last and counts.total() > ring.accepted_failed + ring.accepted_missed:
        return f"No target in ring {ring.name} was patched successfully."
    return ""


def for_budget(counts: Counter[str], failures: Sequence[Target]) -> Counter[str]:
    """Return the counts of a ring in which only these have failed; an incomplete target is like a missed one."""
    incomplete = counts["failed"] - len(failures)
    return counts - Counter(failed=incomplete) + Counter(missed=incomplete)


def bearable(ring: RingProgress) -> int:
    """Return how many failed targets a ring may have."""
    return max(ring.error_budget + ring.excused, ring.accepted_failed)


def matches(ring: Ring, target: Candidate) -> bool:
    """Return whether a ring may take a target."""
    if not (ring.names or ring.tags):
        return True
    by_name = any(fnmatchcase(target.name.lower(), pattern.lower()) for pattern in ring.names)
    return by_name or any(tag.lower() in target.tags for tag in ring.tags)


def _unnamed(ring: Ring) -> str:
    return "canary" if ring.canary else f"{ring.percent or 100}%"


def to_progress(ring: Ring, size: int) -> RingProgress:
    """Return a ring of a size that has not started."""
    return RingProgress(
        name=ring.name or ",".join(ring.tags + ring.names)[:64] or _unnamed(ring),
        concurrency=ring.concurrency,
        widen=ring.widen,
        bake_seconds=ring.bake_seconds,
        error_budget=max(ring.max_failures, size * ring.max_failure_percent // 100),
        accept=list(ring.accept),
        started=False,
        baked=False,
        skipped=False,
        accepted_failed=0,
        accepted_missed=0,
    )
