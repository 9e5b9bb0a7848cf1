"""What a patch by hand says of suspects: how to install those that are held, and an offer to leave out the others."""

import shlex
import sys

from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import printable
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.rollout import RolloutPlan


def to_leave_out(plan: RolloutPlan) -> list[str]:
    """Ask whether to leave the plan's suspects out, and return the packages to exclude."""
    suspects = plan.suspects()
    if not (suspects and is_attended()):
        return []
    words = "is suspected of a failed patch. Leave it out?"
    if len(suspects) > 1:
        words = "are suspected of a failed patch. Leave them out?"
    question = printable(f"{plan_words.join(suspects.values())} {words}")
    return list(suspects) if prompt.confirm(question, default=True) else []


def how_to_install(plan: RolloutPlan) -> list[str]:
    """Return a line with the option that installs the suspects which a plan leaves; none if it leaves none."""
    names = ",".join(plan.held_suspects())
    return [f"To try what is held back, add --include-held {shlex.quote(names)}."] if names else []


def is_attended() -> bool:
    """Return whether a person answers; a script that pipes its one 'y' must not meet a further question."""
    return sys.stdin.isatty()
