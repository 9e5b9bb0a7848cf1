"""What a try on a clone tells the search: which versions the clone had, and whether it failed as its guest did."""

from collections.abc import Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.control.patching.failure.search import reading
from nanny_ops.control.patching.failure.search.state import Search
from nanny_ops.control.patching.store import patch_store
from nanny_ops.diagnosis.profile import Item
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.rehearsal import NAMED
from nanny_ops.protocol.text.plural import first_of

#: Characters of the reason of a try that the search keeps.
MAX_REASON = 300


def after(tx: Tx, search: Search, order: StoredOrder, failed: Sequence[str]) -> Search:
    """Return the search after a try; ``failed`` are the IDs of the guest's failed patch and of its later checks."""
    report, *of_guest = (restored(patch_store.report_of(tx, key) or {}) for key in (order.id, *failed))
    clone = report.rehearsal
    if order.outcome != Outcome.NOTHING_TO_DO or clone is None or search.clones is None:
        return search.without_clones(order.reason[:MAX_REASON] or "A try has made no clone.")
    losses = {name: label for one in of_guest for name, label in _losses(one).items()}
    # The other updates could break these again, and no clone would warn of it.
    if unseen := [label for label in losses.values() if label in clone.unproven]:
        return search.without_clones(f"A clone proves nothing about {first_of(unseen, NAMED)}.")
    has_broken = clone.result == "broken"
    if has_broken and losses.keys().isdisjoint(_losses(report)):
        return search.without_clones(f"A clone failed in another way: {clone.reason[:MAX_REASON]}")
    changes = [*failure_history.on_clone(report), *failure_history.refused(report)]
    known = {(one.name, one.version): one for one in changes if (one.name, one.version) in search.clones.versions}
    changes = list(known.values())
    installed = reading.pool(tx, order, failure_history.rank(tx, order, changes), changes)
    return search.after_clone(installed, has_broken=has_broken)


def _losses(report: PatchReport) -> dict[str, str]:
    """Return what an order has found broken, by name, with the words that a rehearsal has for it."""
    lost = {one.name: Item(one.kind, one.name, "").label for one in report.losses()}
    excused = {"services", *(probe.name for probe in report.probes if probe.stage == "before" and not probe.healthy)}
    failing = {probe.name for probe in report.probes if probe.stage == "after" and probe.healthy is False}
    lost |= {name: f"probe {name}" for name in sorted(failing - excused)}
    lost |= {f"package {one.name}": one.name for one in report.failed_packages()}
    if report.rehearsal is not None:
        lost |= {name: name for name in report.rehearsal.lost}
    return lost
