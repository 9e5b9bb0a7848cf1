"""The gate: it collects the objections to a patch, and answers each by the table in ``rules``."""

from collections.abc import Collection, Iterable, Iterator
from datetime import datetime
from functools import cached_property
from typing import Self

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition, failure_history
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate import earlier_failures, schedule_limits
from nanny_ops.control.gate import store as gate_store
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.rules import Answer, Objection, Obstacle, Rule, Way
from nanny_ops.protocol.rollout import SERVICE_TAGS, RolloutRequest, RolloutTerms

_STOPS = frozenset({Answer.WAIT, Answer.WAIT_BRIEFLY, Answer.LEAVE_OUT})
#: What an admin is told beforehand; a wait that ends by itself is no news.
_WORTH_A_WARNING = frozenset({Answer.WARN, Answer.WAIT_BRIEFLY, Answer.LEAVE_OUT})
#: Of one target; a large service may have many members that are down.
MAX_WARNINGS = 5


class PatchGate:
    """The gate for one way of starting patches, within one transaction."""

    def __init__(self, fleet: Availability, way: Way, min_age_hours: int = 0) -> None:
        """Read nothing yet."""
        self.fleet = fleet
        self._way: Way = way
        self._min_age_hours = min_age_hours
        self._limits: dict[datetime, dict[TargetId, list[Objection]]] = {}

    @classmethod
    def for_rollout(cls, fleet: Availability, terms: RolloutTerms) -> Self:
        """Return the gate for the targets of a rollout."""
        return cls(fleet, "unattended" if terms.is_unattended else "named", terms.min_age_hours)

    @classmethod
    def for_orders(cls, tx: Tx, team_id: str, now: datetime) -> Self:
        """Return the gate for orders without a parent."""
        return cls(Availability(tx, team_id, service_tags(tx, team_id), now, counting="unchecked"), "single")

    def obstacle(self, machine: Candidate, step: str, *, is_of_search: bool = False) -> Obstacle | None:
        """Return why the present state of the fleet keeps a target's patch or reboot from beginning."""
        for objection in self.fleet.objections(machine, step):
            if is_of_search and objection.rule is Rule.SEARCH_RUNNING:  # a target has one search at a time
                continue
            if (answer := objection.answer(self._way)) in _STOPS:
                return Obstacle(answer, objection.reason)
        return None

    def refusal(self, machine: Candidate, ordered_at: datetime | None = None) -> str:
        """Return why a target is left out after an earlier failure; empty if it is not."""
        # The overview asks for every target, and a search for partners reads the whole cluster.
        if not self._troubled:
            return ""
        if not machine.tags and machine.place not in self._troubled:  # only tags make partners
            return ""
        return next(self._reasons(self._failures(machine, ordered_at), {Answer.LEAVE_OUT}), "")

    def doubt(self, machine: Candidate) -> str:
        """Return the earlier failure that speaks against a patch, also if that goes on; empty if there is none."""
        return next(self._reasons(self._failures(machine, None), _WORTH_A_WARNING), "")

    def warnings(self, machine: Candidate, start: datetime, *, reboots: bool = False) -> list[str]:
        """Return what else to tell whoever orders a patch that is to begin at ``start``."""
        fleet = self.fleet
        if start not in self._limits:
            self._limits[start] = schedule_limits.objections(fleet.tx, fleet.team_id, start, self._min_age_hours)
        found = [*self._limits[start].get(machine.place, ()), *fleet.maintenance_objections(machine)]
        if reboots:
            found.extend(fleet.reboot_objections(machine))
        found.extend(fleet.partner_objections(machine))
        return list(self._reasons(found, _WORTH_A_WARNING))[:MAX_WARNINGS]

    def may_begin_unasked(self, machine: Candidate, *, installs: bool) -> bool:
        """Return whether an agent may hold a target's order for a time at which it cannot ask this gate."""
        if self.fleet.services(machine):
            return False
        if not installs:
            return True
        if self.fleet.windows.of(machine.guest):  # the agent does not learn of a later blackout
            return False
        if self._min_age_hours:  # only the control plane knows the ages of versions
            return False
        # Packages of a node restart corosync: agents that all begin at the window's start would cost quorum.
        cluster = self.fleet.scope(machine.place.scope).cluster
        if machine.guest is None and cluster is not None and cluster.size > 1:
            return False
        return not (self.fleet.shared_service(machine) or self.doubt(machine))

    def _reasons(self, objections: Iterable[Objection], answers: Collection[Answer]) -> Iterator[str]:
        return (objection.reason for objection in objections if objection.answer(self._way) in answers)

    def _failures(self, machine: Candidate, ordered_at: datetime | None) -> Iterator[Objection]:
        return earlier_failures.objections(self.fleet, self._histories, machine, ordered_at)

    @cached_property
    def _troubled(self) -> set[TargetId]:
        return {place for place, own in self._histories.items() if condition.of(own).needs_attention}

    @cached_property
    def _histories(self) -> dict[TargetId, FailureHistory]:
        return failure_history.of_team(self.fleet.tx, self.fleet.team_id)


def service_tags(tx: Tx, team_id: str, terms: RolloutTerms | None = None) -> list[str]:
    """Return the patterns of service tags; for an order and a patch by hand, those of all schedules count too."""
    if terms is not None and not (isinstance(terms, RolloutRequest) and terms.by_hand):
        return terms.service_tags
    own = SERVICE_TAGS if terms is None else terms.service_tags
    return sorted({*own, *gate_store.service_tags_of_schedules(tx, team_id)})


def lock(tx: Tx, team_id: str) -> None:
    """Keep other control planes from letting a partner begin until this transaction has ended."""
    tx.lock(f"patch gate {team_id}")
