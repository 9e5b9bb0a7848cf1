"""The line about the weak symptoms of a target, which the overview, the report and a dry run share."""

from collections.abc import Sequence

from nanny_ops.protocol.regression import FAILS, Regression
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.text.shortening import shortened

#: The packages that the line names, and the characters of its quote.
NAMED, MAX_QUOTE = 3, 200


def line(symptoms: Sequence[Regression], named: str) -> str:
    """Return it for the first one whose service uses an update, or nothing; ``named`` is the target in a command."""
    failing = {one.service for one in symptoms if one.is_open and not one.is_weak}
    for symptom in symptoms:
        used = [one for one in symptom.suspects if one.is_installed and one.why != "neighbour"]
        is_explained = symptom.service in failing or any(one.kind == "stop" for one in symptom.later_changes)
        if symptom.is_weak and symptom.state == FAILS and used and not is_explained:
            packages = first_of([one.name for one in used if one.why == used[0].why], NAMED)
            step = f"If that does harm, see 'nanny-ops patch downgrade {named}'."
            quote = f" Its log: {shortened(symptom.quote, MAX_QUOTE)}" if symptom.quote else ""
            return f"{symptom.text} It uses the updated {packages}. {step}{quote}"
    return ""
