"""What a report says of the limits of its patches: automatic updates, unchecked software, pins and failing hooks.

None of it is an alarm. The summary has the same items as the full report, so each is for all targets that share it.
"""

from collections.abc import Iterable, Iterator, Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.reports.target_item import NAMED
from nanny_ops.protocol.patch_report import ALREADY_FAILED, AUTOMATIC_UPDATES, REFRESH_HOOK, Caution
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.views.updates import UpkeepRow

#: The earlier runs of a schedule that are searched for the same automatic updates; a guest may have missed some.
EARLIER_RUNS = 8
#: Different texts of one kind that get an item of their own.
MAX_TEXTS = 5
UPDATES = "/console/updates"
#: The name of a target, by its place and one of its cautions.
Cautions = dict[tuple[tuple[str, str], Caution], str]


def items(tx: Tx, subject: Subject, found: Cautions, rows: Sequence[UpkeepRow]) -> Iterator[ReportItem]:
    """Yield the items for the cautions of a report, and for the patch status of its targets."""
    yield from _by_text("Service failed before the patch", _with_code(found, ALREADY_FAILED))
    yield from _by_text("Failing hook", _with_code(found, REFRESH_HOOK))
    yield from _by_text("Automatic updates", _untold(tx, subject, _with_code(found, AUTOMATIC_UPDATES)))
    if pinned := [row for row in rows if row.pinned]:
        packages = first_of(sorted({name for row in pinned for name in row.pinned}), NAMED)
        names = first_of([row.name for row in pinned], NAMED)
        yield ReportItem(name=f"Held or pinned in the package manager of {names}: {packages}", path=UPDATES)
    for software, owners in _grouped((software, row.name) for row in rows for software in row.unchecked)[:MAX_TEXTS]:
        yield ReportItem(name=f"Not checked for updates: {software} on {first_of(owners, NAMED)}")


def already_failed(found: Cautions) -> list[str]:
    """Return the names of the targets on which a service had failed before the patch."""
    return sorted(set(_with_code(found, ALREADY_FAILED).values()))


def cautions_of(tx: Tx, children: Sequence[Child]) -> Cautions:
    """Return the cautions of some orders."""
    reports = report_store.excerpts(tx, [child.id for child in children], "cautions")
    return {
        (child.place, caution): child.hostname if child.target == "host" else child.guest or child.target
        for child in children
        if child.id in reports
        for caution in reports[child.id].cautions
    }


def _with_code(found: Cautions, code: str) -> Cautions:
    return {(place, caution): name for (place, caution), name in found.items() if caution.code == code}


def _untold(tx: Tx, subject: Subject, found: Cautions) -> Cautions:
    """Leave out what an earlier run of the schedule has found too: to keep automatic updates is the admin's choice."""
    if subject.run is None or not found:
        return found
    for run in report_store.earlier_runs(tx, subject.run, EARLIER_RUNS):
        places = {place for place, _ in found}
        orders = [one for one in report_store.children(tx, subject.team_id, run.order_id, run) if one.place in places]
        told = cautions_of(tx, orders)
        found = {key: name for key, name in found.items() if key not in told}
        if not found:
            break
    return found


def _by_text(label: str, found: Cautions) -> Iterator[ReportItem]:
    groups = _grouped((caution.text, name) for (_, caution), name in found.items())
    for text, names in groups[:MAX_TEXTS]:
        yield ReportItem(name=f"{label} on {first_of(names, NAMED)}", lines=[text])
    if others := sorted({name for _, names in groups[MAX_TEXTS:] for name in names}):
        yield ReportItem(
            name=f"{label} on {first_of(others, NAMED)}", lines=["The task of each guest or host has the details."]
        )


def _grouped(pairs: Iterable[tuple[str, str]]) -> list[tuple[str, list[str]]]:
    """Return the names that go with each text, the commonest text first."""
    groups: dict[str, list[str]] = {}
    for text, name in sorted(pairs):
        groups.setdefault(text, []).append(name)
    return sorted(groups.items(), key=lambda group: -len(group[1]))
