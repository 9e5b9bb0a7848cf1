"""What a report says of the applications that its patches have not updated."""

from collections.abc import Iterable, Iterator

from nanny_ops.control.reports.target_item import NAMED
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.views.updater import ApplicationStatus
from nanny_ops.protocol.views.updates import UpkeepRow

HOW_TO_UPDATE = Advice.of(
    "To update applications, run ", Action.UPDATE_APPLICATIONS("GUEST"), ", or enable updaters in the schedule."
)
HOW_TO_ASK = Advice.of("To check applications for newer versions, enable the setting application_checks.")


def left(rows: Iterable[UpkeepRow | None]) -> Iterator[ReportItem]:
    """Yield items for outdated and for unchecked applications, so that they are not taken as up to date."""
    found = [(row, item) for row in rows if row for item in row.applications]
    for row, item in found:
        if not item.is_understood:
            yield ReportItem(name=f"The updater of {row.name} is not supported", lines=[item.reason])
    found = [(row, item) for row, item in found if item.is_understood]
    if old := [_named(row, item) for row, item in found if item.state == "pending"]:
        name = f"{counted(len(old), 'application')} not updated: {first_of(old, NAMED)}"
        yield ReportItem(name=name).with_advice(HOW_TO_UPDATE)
    if unknown := [(row, item) for row, item in found if item.state in ("unknown", "unchecked") and not item.obstacle]:
        names = first_of([_named(row, item) for row, item in unknown], NAMED)
        advice = HOW_TO_ASK if any(item.state == "unchecked" for _, item in unknown) else HOW_TO_UPDATE
        name = f"{counted(len(unknown), 'application')} not checked for updates: {names}"
        yield ReportItem(name=name).with_advice(advice)


def _named(row: UpkeepRow, item: ApplicationStatus) -> str:
    words = item.describe() if item.state == "pending" else item.label
    return words if row.name.lower() == item.name else f"{words} on {row.name}"
