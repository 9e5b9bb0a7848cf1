"""The functions and records of the private modules of ``holds`` that other packages use."""

from nanny_ops.control.holds.chosen_holds import ChosenHolds, HeldNames
from nanny_ops.control.holds.dangerous_pins import DangerousPins, dangerous_pins_of_teams
from nanny_ops.control.holds.held_suspects import HeldSuspect, held_suspects_of_teams
from nanny_ops.control.holds.hold import begin_with_holds, held_patterns_by_target, with_current_holds
from nanny_ops.control.holds.hold_admin import HoldReach, hold_response, remove_hold, visible_hold
from nanny_ops.control.holds.hold_pins import is_pin_pending, pin_coverage
from nanny_ops.control.holds.hold_proposal import find_proposed_holds, proposed_hold_warnings
from nanny_ops.control.holds.pinned_fixes import (
    PinnedFixes,
    describe_pinned_fixes,
    pinned_fixes_fact,
    pinned_fixes_of_team,
)
from nanny_ops.control.holds.store.pin_store import PINS_KEY
from nanny_ops.control.holds.suspects import Suspects
from nanny_ops.control.holds.unheld_pins import describe_unheld_pins, unheld_pins_of_teams
from nanny_ops.control.holds.unpin import remove_ended_pins, unpin_after_exclusion, update_due_pins

__all__ = [
    "PINS_KEY",
    "ChosenHolds",
    "DangerousPins",
    "HeldNames",
    "HeldSuspect",
    "HoldReach",
    "PinnedFixes",
    "Suspects",
    "begin_with_holds",
    "dangerous_pins_of_teams",
    "describe_pinned_fixes",
    "describe_unheld_pins",
    "find_proposed_holds",
    "held_patterns_by_target",
    "held_suspects_of_teams",
    "hold_response",
    "is_pin_pending",
    "pin_coverage",
    "pinned_fixes_fact",
    "pinned_fixes_of_team",
    "proposed_hold_warnings",
    "remove_ended_pins",
    "remove_hold",
    "unheld_pins_of_teams",
    "unpin_after_exclusion",
    "update_due_pins",
    "visible_hold",
    "with_current_holds",
]
