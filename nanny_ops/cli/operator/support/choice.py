"""Options that take one of a few values: help names them, completion offers them, errors list them."""

from collections.abc import Iterable
from typing import Annotated, Any

import typer

from nanny_ops.protocol.operation import Outcome, Status
from nanny_ops.protocol.text.choice import refusal

#: Maximum number of choices listed in the help of an option.
MAX_LISTED = 8


def choice(of: Iterable[str], text: str, *names: str, **more: Any) -> Any:
    """Return an option of which each value is one ``of`` these, written in any case; ``text`` is its help."""
    known = tuple(str(choice) for choice in of if choice)

    def checked(value: Any) -> Any:
        if isinstance(value, list | tuple):
            return [checked(part.strip()) for text in value for part in text.split(",")]
        if not value or value in known:
            return value
        if value.lower() in known:
            return value.lower()
        raise typer.BadParameter(refusal(value, known))

    def offered(incomplete: str) -> list[str]:
        return [choice for choice in known if choice.startswith(incomplete)]

    listed = f"{text}: {', '.join(known[:-1])} or {known[-1]}." if len(known) <= MAX_LISTED else f"{text}."
    return typer.Option(*names, help=listed, callback=checked, autocompletion=offered, **more)


#: The levels of verdicts at which each value of ``--fail-on`` fails.
FAILING = {"degraded": ("degraded", "unknown", "failed"), "warning": ("degraded", "unknown", "failed", "warning")}
FAIL_ON_HELP = "Wait, and fail if the health result is this or worse"
#: Filters of every list of orders.
OrderStatus = Annotated[str, choice(Status, "Only with this status", "--status")]
OrderOutcome = Annotated[str, choice(Outcome, "Only with this result, as in docs/reference/outcomes.md", "--outcome")]
