"""What a report says of regression checks: which targets get them, the minor failures, and what could not be read."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.observation.interface import unwatched_parts
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.text.plural import counted, first_of

#: The failures and targets that the report lists.
NAMED = 5


def marked(tx: Tx, team_id: str, targets: Sequence[ReportTarget]) -> list[ReportTarget]:
    """Return the targets, with the fact ``observed`` on those whose observation period has begun with this work."""
    begun = unwatched_parts(tx, team_id)
    found = []
    for target in targets:
        search = target.verdict.search if target.verdict else None
        patches = [target.order_id, *(one.order_id for one in (search.kept if search else ()))]
        patch = next((key for key in patches if key in begun), None)
        found.append(_observed(target, begun[patch]) if patch and "checked" in target.facts else target)
    return found


def _observed(target: ReportTarget, unwatched: list[str]) -> ReportTarget:
    facts = target.facts | {"observed": []}
    if unwatched:
        facts["unwatched"] = [" ".join(unwatched)]
    facts = patch_facts.ordered(facts)
    return replace(target, facts=facts, notes=patch_facts.notes(facts))


def weak_symptoms(tx: Tx, team_id: str) -> Iterator[ReportItem]:
    """Yield an item for each of the first few failures that need no attention."""
    lines = target_details.weak_symptoms(tx, [team_id])
    yield from (ReportItem(name=f"Failure on {line}") for line in lines[:NAMED])
    if others := lines[NAMED:]:
        yield ReportItem(name=f"'nanny-ops status' lists {counted(len(others), 'further failure')}")


def unread(tx: Tx, team_id: str) -> Iterator[ReportItem]:
    """Yield one item for the targets whose last regression check was incomplete."""
    if found := target_details.unread(tx, [team_id]):
        name = f"The last monitoring check was incomplete on {first_of(list(found), NAMED)}"
        yield ReportItem(name=name, lines=[f"{target}: {why}" for target, why in found.items()][:NAMED])
