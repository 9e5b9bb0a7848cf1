"""A rollout within one transaction: its changes of state, each with its event."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Any, Self

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import broken_targets
from nanny_ops.control.holds.interface import Suspects
from nanny_ops.control.orders import lifecycle, parent
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.interface import (
    LOST_SERVICE_LABEL,
    UNPROTECTED_LABEL,
    caveat_sentence,
    patches_with_lost_service,
    unprotected_patches,
)
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store, tested_store
from nanny_ops.control.rollouts.store.rollout_store import Progress, ReasonCode, RingProgress, Target
from nanny_ops.control.rollouts.store.wait_store import LockedGuest, locked_guests
from nanny_ops.control.rollouts.tested import Tested
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.rollout import RolloutRequest, RolloutState
from nanny_ops.protocol.text.clock import stamp_optional

#: The states in which a rollout starts orders.
ACTIVE = frozenset({"waiting", "running", "baking"})


@dataclass(frozen=True)
class Origin:
    """What is stored with the request of a rollout: the one whose failed targets it tries again, if any."""

    retry_of: str = ""


def request_of(order: StoredOrder) -> RolloutRequest:
    """Return the request of a rollout."""
    return order.request_as(RolloutRequest)


def has_report(order: StoredOrder) -> bool:
    """Return whether an order is a rollout that has installed updates, or tried to, and has ended."""
    has_run = order.kind == "rollout" and order.started_at is not None and order.finished_at is not None
    return has_run and request_of(order).policy.mode == "apply"


def to_repair(tx: Tx, order: StoredOrder) -> list[str]:
    """Return the names of the targets that a rollout has left broken, also by an earlier patch."""
    return [target.name for target in _broken_targets(tx, order)]


def _broken_targets(tx: Tx, order: StoredOrder) -> list[rollout_store.Target]:
    places = broken_targets(tx, order.team_id, order.finished_at)
    targets = rollout_store.targets_among(tx, order.id, {key for _, key in places}) if places else []
    return [target for target in targets if target.place in places]


def summary(counts: Counter[str]) -> str:
    """Return numbers of targets as text: ``3 succeeded, 1 failed``."""
    return ", ".join(f"{number} {state}" for state, number in counts.most_common())


@dataclass
class Run:
    """A rollout whose order is locked; call :meth:`save` after changes."""

    tx: Tx
    order: StoredOrder
    progress: Progress
    request: RolloutRequest
    now: datetime
    _locked: dict[str, list[LockedGuest]] = field(default_factory=dict, init=False)
    #: The tested versions by platform, once this step has read them.
    tested: dict[str, Tested] | None = field(default=None, init=False)
    #: Likewise what is held back after failures.
    suspects: Suspects | None = field(default=None, init=False)
    #: And the names of the targets that have failed, and still get another try.
    undecided: list[str] | None = field(default=None, init=False)
    #: And the packages of each open bisection, by the name of its target.
    searches: dict[str, set[str]] | None = field(default=None, init=False)

    @classmethod
    def load(cls, tx: Tx, order: StoredOrder, now: datetime) -> Self:
        """Read the rollout of an order."""
        return cls(tx, order, rollout_store.get(tx, order.id), request_of(order), now)

    @property
    def ring(self) -> RingProgress:
        """Return the current ring."""
        return self.progress.rings[self.progress.ring]

    @property
    def is_last_ring(self) -> bool:
        """Return whether no ring follows the current one."""
        return self.progress.ring == len(self.progress.rings) - 1

    @property
    def repairs(self) -> bool:
        """Return whether guests that may be broken are still checked and repaired; only a person stops that."""
        return not (self.ring.skipped or self.progress.is_stopped_by_person)

    def ring_counts(self) -> Counter[str]:
        """Return the number of the current ring's targets by state."""
        return rollout_store.counts(self.tx, self.order.id)[self.progress.ring]

    def failures(self) -> list[Target]:
        """Return the failed targets that count against the error budget of the current ring."""
        return rollout_store.failures(self.tx, self.progress)

    def budget_counts(self) -> Counter[str]:
        """Return :meth:`ring_counts` as the error budget sees them."""
        counts = self.ring_counts()
        return rollout_ring.for_budget(counts, self.failures()) if counts["failed"] else counts

    def counts(self) -> Counter[str]:
        """Return the number of all targets by state."""
        return sum(rollout_store.counts(self.tx, self.order.id).values(), Counter())

    def locked_guests(self, scope: str) -> list[LockedGuest]:
        """Return the guests of a cluster or a standalone host that Proxmox VE has locked."""
        if scope not in self._locked:
            self._locked[scope] = locked_guests(self.tx, scope)
        return self._locked[scope]

    def unprotected(self) -> list[StoredOrder]:
        """Return its patches that ran without the protection that it asks for."""
        return [] if self.request.policy.protect == "none" else unprotected_patches(self.tx, self.order.id)

    def remarks(self) -> str:
        """Return a sentence that names its unprotected targets, after a space; empty if it has none."""
        return caveat_sentence(UNPROTECTED_LABEL, self.unprotected())

    def save(self) -> None:
        """Write the progress."""
        rollout_store.save(self.tx, self.progress)

    def enter(self, state: RolloutState, reason: str, event: str = "", *, code: ReasonCode | None = None) -> None:
        """Set state and reason; the event is emitted if the state is new."""
        is_new, self.progress.state = state != self.progress.state, state
        self.progress.reason_code = code
        if reason != self.order.reason:
            self.order = lifecycle.change(self.tx, self.order, reason=reason, updated_at=self.now)
        if is_new and event:
            self.emit(event)

    def emit(self, event: str, **more: Any) -> None:
        """Emit a fleet event."""
        progress = self.progress
        detail = {"state": progress.state, "reason": self.order.reason, "ring": self.ring.name}
        more = {**detail, "schedule_id": progress.schedule_id, "counts": dict(self.counts()), **more}
        if self.request.by_hand:
            more["by_hand"] = True
        if event in {"halted", "ended"}:
            more["verdict_counts"] = rollout_store.verdict_counts(self.tx, [self.order.id])[self.order.id]
        parent.emit(self.tx, progress.team_id, self.order.id, f"rollout.{event}", more, self.now, name=progress.name)

    def end(self, state: RolloutState, status: Status, outcome: Outcome, reason: str) -> None:
        """End the rollout; targets that are still pending are skipped."""
        rollout_verdict.skip_pending(self.tx, self.request, self.order.id, len(self.progress.rings), reason)
        self.progress.state, self.progress.bake_until, self.progress.approval_expires_at = state, None, None
        self.progress.reason_code = None
        tested_store.drop(self.tx, self.order.id)
        bare, lost = self.unprotected(), patches_with_lost_service(self.tx, self.order.id)
        reason += caveat_sentence(UNPROTECTED_LABEL, bare) + caveat_sentence(LOST_SERVICE_LABEL, lost)
        broken, named = _broken_targets(self.tx, self.order), {patch.id for patch in lost}
        if names := [one.name for one in broken if one.state == "succeeded" and one.orders.patch not in named]:
            reason += f" In need of repair: {join_names(names)}."
        values = {"outcome": outcome.value, "reason": reason, "result": {"counts": dict(self.counts())}}
        self.order = lifecycle.move(self.tx, self.order, status, self.now, **values)
        counts = {"unprotected": len(bare), "lost": len(lost), "to_repair": len(broken)}
        marks = {name: count for name, count in counts.items() if count}
        self.emit("ended", outcome=outcome.value, **marks)

    def request_approval(self, reason: str, kept: Sequence[dict[str, str]] = ()) -> None:
        """Drop all approvals but the ``kept`` ones, and request new ones."""
        expires_at = self.now + timedelta(hours=self.request.approval_hours)
        self.progress.approvals, self.progress.approval_expires_at = list(kept), expires_at
        self.enter("awaiting_approval", reason)
        self.emit("approval_requested", plan_hash=self.progress.plan_hash, expires_at=stamp_optional(expires_at))

    def current_plan(self) -> rollout_plan.Plan:
        """Plan again; it only reads, and needs no lock."""
        touched = any(ring.started or ring.skipped for ring in self.progress.rings)
        reselect = not touched and not self.order.request_as(Origin).retry_of
        return rollout_plan.replan(self.tx, self.progress, self.request, self.now, reselect=reselect)

    def has_stored(self, plan: rollout_plan.Plan) -> bool:
        """Return whether a plan equals the stored one. The stored hash cannot tell: an upgrade may change digests."""
        return plan.digest() == rollout_plan.load(self.tx, self.progress, self.request).digest()

    def refresh_plan(self) -> bool:
        """Plan again, and ask for approval again if the plan has changed; return whether it has."""
        plan = self.current_plan()
        if self.has_stored(plan):
            return False
        rollout_plan.save(self.tx, self.progress, plan)
        self.request_approval("The plan has changed and needs approval again.")
        return True
