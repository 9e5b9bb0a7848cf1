"""What a report says of the container images that its patches have not updated."""

from collections.abc import Iterable, Iterator

from nanny_ops.control.reports.target_item import NAMED, place_of
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.views.upkeep import UpkeepRow


def left(item: ReportTarget, row: UpkeepRow, path: str) -> ReportItem:
    """Return the item of a guest whose packages are up to date, but not its images."""
    status = "image updates" if row.images and row.images.pending else "unknown"
    return ReportItem(name=item.name, place=place_of(item), status=status, lines=[row.why], path=path)


def unchecked(rows: Iterable[UpkeepRow | None]) -> Iterator[ReportItem]:
    """Yield one item for the guests with images that no registry was asked about, lest they pass as up to date."""
    if names := [row.name for row in rows if row and row.images and row.images.unchecked]:
        name = f"The container images of {counted(len(names), 'guest')} are not checked for updates"
        yield ReportItem(name=name, lines=[first_of(names, NAMED)], advice="'nanny-ops image enable' switches that on.")
