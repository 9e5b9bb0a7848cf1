"""What the windows of guests mean for a rollout.

A rollout that runs in a window of its own waits for a guest whose window opens before its own closes. A rollout that
somebody has started now does not wait. Every other guest is skipped until a later run, which is no failure.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.fleet import selection
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.gate import interruption
from nanny_ops.control.gate.availability import Availability
from nanny_ops.control.windows import guest_windows
from nanny_ops.control.windows.guest_windows import Allowance
from nanny_ops.control.windows.occurrence import Span
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.selection import Skipped
from nanny_ops.protocol.text import duration
from nanny_ops.protocol.text.clock import TICK


class Turn(NamedTuple):
    """From when until when a step may begin; or why it cannot, and whether a later run could do it."""

    start: datetime | None = None
    latest: datetime | None = None
    reason: str = ""
    never_fits: bool = False


def allowances(fleet: Availability, request: RolloutRequest, machine: Candidate, step: str) -> list[Allowance]:
    """Return the windows that a step has to keep."""
    if request.policy.mode != "apply" or request.policy.emergency.strip() or step not in {"patch", "reboot"}:
        return []
    return interruption.allowances(fleet, machine, step)


def turn(kept: Sequence[Allowance], now: datetime, until: datetime, needs: timedelta) -> Turn:
    """Return the first time up to ``until`` at which a step fits into the windows of its guests."""
    first = opening = guest_windows.common(kept, now, until)
    if first is not None and first.end - first.start <= needs:
        opening = guest_windows.common(kept, first.end, until)
    if opening is not None and opening.end - opening.start > needs:
        return Turn(opening.start, opening.end - needs, guest_windows.why_closed(kept, now) or kept[0].describe(now))
    if first is None:
        return Turn(reason=guest_windows.why_closed(kept, now))
    expected = f"The step is expected to take {duration.describe(int(needs.total_seconds()))}"
    for one in kept:
        whole = one.opening(first.start)
        if whole is not None and whole.end - whole.start <= needs:
            reason = f"{expected}, which does not fit into the window {one.names[0]}; extend the window."
            return Turn(reason=reason, never_fits=True)
    closing = min(kept, key=lambda one: (one.opening(first.start) or first).end)
    return Turn(reason=f"{expected}, and would not finish in time. {closing.describe(first.start)}")


def divide(
    fleet: Availability, request: RolloutRequest, targets: Sequence[Candidate], span: Span
) -> tuple[list[Candidate], list[Skipped]]:
    """Return the targets that may be patched at some time in a span, and the others with their next window."""
    met, skipped = [], []
    for target in targets:
        kept = allowances(fleet, request, target, "patch")
        if kept and guest_windows.common(kept, span.start, max(span.start, span.end - TICK)) is None:
            how = f" {interruption.HOW_TO_OVERRIDE}" if request.by_hand else ""
            skipped.append(selection.skipped(target, "window", guest_windows.why_closed(kept, span.start) + how))
        else:
            met.append(target)
    return met, skipped
