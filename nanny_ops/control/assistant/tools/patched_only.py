"""Answers about updates name the guests that nanny-ops cannot patch in one line, and do not call them unknown."""

from collections.abc import Sequence

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.target_filter import Check
from nanny_ops.control.assistant.tool import Verdict, extend, insufficient, tally
from nanny_ops.control.assistant.tools.conditions import name_troubled
from nanny_ops.protocol import kept_by
from nanny_ops.protocol.assistant import ToolResult


def is_left_alone(view: FleetView, target: Target) -> bool:
    """Return whether nanny-ops cannot patch a guest, so that no check would tell its updates."""
    return target in view.update_status and view.update_status[target].left_alone is not None


def tally_patched(
    view: FleetView, verdicts: Sequence[Verdict], args: Check, yes: str, no: str, unknown_why: str, source: str
) -> ToolResult:
    """Return the same as ``tally``, with such guests set apart if nothing is known of them, and broken ones named."""
    alone = {target for target, holds, _ in verdicts if holds is None and is_left_alone(view, target)}
    line = kept_by.line((target.ref, view.update_status[target].kept_by) for target in alone)
    line = f"{line} {name_troubled(view, (target for target, _, _ in verdicts))}".strip()
    others = [verdict for verdict in verdicts if verdict[0] not in alone]
    if not others:
        return extend(insufficient("nanny-ops cannot patch such guests, so it does not check them.", source), line)
    return extend(tally(others, args, yes, no, unknown_why, source), line)
