"""The canary of a rollout: a target that has updates, and whose failure hurts least. Each plan chooses it anew."""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import datetime

from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.rollout import PlannedTarget

TAG, PRODUCTION = "canary", frozenset({"prod", "production"})
TAGGED = f"The guest has the tag {TAG}."
SPARE = "The guest has updates, and is neither tagged prod nor managed by HA."
ONLY_NEEDED = f"Every target with updates is a database, a server or has a window of its own; tag a guest {TAG}."
NO_SPARE = (
    "All targets with updates are tagged prod, managed by HA, or hosts; to choose the canary yourself, tag a guest "
    f"{TAG}."
)
ONLY_SERVER = f"It serves {{}}, but no other target with updates fits; to choose one yourself, tag it {TAG}."
NO_UPDATES = "No target is known to have updates; the canary is chosen again for each run."
NO_FIT = "The target has no known updates, but no target with updates is suitable as the canary."


def choose(
    tx: Tx, targets: Sequence[Candidate], plans: Mapping[TargetId, PlannedTarget], now: datetime
) -> dict[TargetId, str]:
    """Return the canaries with the reason: those tagged so that have updates, else the one best suited.

    ``plans`` also has the targets that were kept from the first ring. Even a poor canary is better than none, with
    which several targets would be patched at once.
    """
    # A canary that is likely to fail, or cannot begin, would halt the rollout.
    delays = {target.place: _delays(tx, target, plans[target.place], now) for target in targets}
    least = min(delays.values(), default=None)
    ready = [target for target in targets if delays[target.place] == least]
    due = [target for target in ready if plans[target.place].has_updates]
    if tagged := [target for target in due if TAG in target.tags]:
        return {target.place: TAGGED for target in tagged}
    wanted = Counter(package.name for target in targets for package in plans[target.place].packages or ())

    def rank(target: Candidate) -> tuple[int, ...]:
        plan = plans[target.place]
        tried = sum(wanted[package.name] for package in plan.packages or ())
        is_safe, vmid = plan.protection == "snapshot", target.guest.vmid if target.guest else 0
        # If DNS or a storage breaks, every machine suffers. A broken application says nothing about packages.
        return (
            not plan.goes_alone,
            not plan.is_needed_by_others,
            not plan.windows,
            not plan.application_updates,
            _is_spare(tx, target),
            TAG in target.tags,
            plan.packages is None,
            is_safe,
            tried,
            -vmid,
        )

    best = max(due or ready, key=rank, default=None)
    if best is None:
        return {}
    if not due:
        return {best.place: NO_FIT if any(plan.has_updates for plan in plans.values()) else NO_UPDATES}
    if plans[best.place].goes_alone:
        return {best.place: ONLY_SERVER.format("DNS" if plans[best.place].serves_dns else "a storage")}
    if plans[best.place].is_needed_by_others or plans[best.place].windows:
        return {best.place: ONLY_NEEDED}
    return {best.place: SPARE if _is_spare(tx, best) else NO_SPARE}


def _delays(tx: Tx, target: Candidate, plan: PlannedTarget, now: datetime) -> tuple[bool, ...]:
    """Return whether a target is in doubt, waits for its window, has a silent agent, and is locked or down for HA."""
    agent, guest = target.agent, _guest(tx, target)
    is_held = guest is not None and bool(guest.lock or (guest.status != "running" and guest.body.get("ha_state")))
    return (
        bool(plan.doubt),
        plan.awaits_window,
        agent is None or bool(agent.last_seen and is_silent(agent, now)),
        is_held,
    )


def _is_spare(tx: Tx, target: Candidate) -> bool:
    guest = _guest(tx, target)
    return guest is not None and PRODUCTION.isdisjoint(target.tags) and not guest.body.get("ha_state")


def _guest(tx: Tx, target: Candidate) -> proxmox_store.Guest | None:
    return proxmox_store.known_guest(tx, target.guest.scope, target.guest.vmid) if target.guest else None
