"""The sentences that keep an answer such as "running" or "up to date" from hiding a broken guest."""

from collections.abc import Iterable

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.tool import listed


def name_troubled(view: FleetView, targets: Iterable[Target]) -> str:
    """Return a sentence for each condition with a fault or failure, with its targets; empty if all work."""
    groups: dict[str, list[Target]] = {}
    for target in targets:
        condition = view.details_of(target).condition
        if condition.needs_attention or condition.has_failure:
            groups.setdefault(condition.words, []).append(target)
    return " ".join(f"{words.capitalize()} after a patch: {listed(group)}." for words, group in groups.items())
