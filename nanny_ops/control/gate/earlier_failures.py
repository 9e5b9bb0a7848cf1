"""The objections that follow from earlier patches; ``patching/failure`` decides when a failure has ended."""

from collections.abc import Iterator, Mapping
from datetime import datetime

from nanny_ops.control.failures import condition
from nanny_ops.control.failures.failure_history import FailureHistory
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.gate.rules import Objection, Rule
from nanny_ops.protocol.text.plural import counted


def objections(
    fleet: Availability, histories: Mapping[TargetId, FailureHistory], machine: Candidate, ordered_at: datetime | None
) -> Iterator[Objection]:
    """Yield whether a target or a partner needs repair; ``ordered_at`` is None for a patch that is only planned."""
    own = histories.get(machine.place) or FailureHistory()
    if condition.is_given_up(own):
        patches = counted(own.in_a_row, "patch was", "patches were")
        yield Objection(Rule.NEEDS_REPAIR, f"Its last {patches} rolled back.")
    elif condition.needs_repair_check(own):
        kind = "guest" if machine.guest else "host"
        yield Objection(Rule.NEEDS_REPAIR, f"The {kind} needs attention since its patch of {own.broken_at:%Y-%m-%d}.")
    if not histories:
        return
    for service, partner in fleet.partners(machine):
        history = histories.get(partner.place)
        if history is None or not condition.needs_repair_check(history):
            continue
        subject = f"{partner.name}, another member of {service},"
        # A target that is broken too keeps no service up, and its patch may be the repair.
        if ordered_at is not None and history.broken_at > ordered_at and not condition.needs_repair_check(own):
            yield Objection(Rule.PARTNER_JUST_BROKE, f"{subject} needs attention after its patch.")
        else:
            yield Objection(Rule.PARTNER_NEEDS_REPAIR, f"{subject} needs attention.")
