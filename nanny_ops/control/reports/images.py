"""What a report says of the container images that its patches have not updated."""

from collections.abc import Iterator, Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.target_item import NAMED
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.views.updates import UpkeepRow

#: As in ``ImageUpdate.why``: the patch has got the registry's answer, or there is nothing to ask.
_SETTLED = ("", "current", "pinned", "built", "stopped")


def unchecked(tx: Tx, children: Sequence[Child], rows: Sequence[UpkeepRow]) -> Iterator[ReportItem]:
    """Yield one item for the guests with images that no registry was asked about, lest they pass as up to date.

    A patch that has pulled an image has asked, even if the control plane may not.
    """
    guests = {(row.target, row.name) for row in rows if row.images and row.images.unchecked}
    orders = {child.id: guest for child in children if (guest := (child.target, child.guest or "")) in guests}
    pulled = report_store.excerpts(tx, orders, "images")
    for order_id, report in pulled.items():
        if all(image.digest or image.why in _SETTLED for image in report.images):
            guests.discard(orders[order_id])
    if names := sorted(name for _, name in guests):
        part = "Some" if any(orders[order_id] in guests for order_id in pulled) else "The"
        name = f"{part} container images of {counted(len(names), 'guest')} are not checked for updates"
        advice = Advice.of("To check images for updates, run ", Action.ENABLE_IMAGES(), ".")
        yield ReportItem(name=name, lines=[first_of(names, NAMED)]).with_advice(advice)
