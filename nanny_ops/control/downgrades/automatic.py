"""Start the search for the faulty update after a task has repaired its guest by downgrading several updates.

Two results are known at the start: the guest failed with all updates, and works without these. The test is the health
check of the patch.
"""

from dataclasses import replace
from datetime import datetime

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.downgrades import steps, symptoms
from nanny_ops.control.downgrades.progress import DowngradeSpec, Progress, SearchProgress
from nanny_ops.control.downgrades.search import bisection, ordering
from nanny_ops.control.failures import failure_history, recent_updates, searches
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store import order_store, wakeup_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.downgrade_run import SearchStep
from nanny_ops.protocol.logic import remedy
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.remedies import Remedy


def after_repair(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder | None:
    """Place the search that follows a task whose result was just stored; return None if no search follows."""
    if order.vmid is None or order.guest_id is not None or order.spec.mode != "apply":
        return None
    report = patch_store.read_report(tx, order.id)
    if not _needs_search(order, report) or search_of(tx, order) is not None:
        return None
    patch = order_store.find(tx, report.downgraded[0].patch_id) or order
    place, terms = status_update.place(tx, order), patch.request_as(PatchSpec)
    spec = DowngradeSpec(
        agent_id=order.agent_id,
        vmid=order.vmid,
        search=True,
        ignore_exclusion=terms.ignore_exclusion,
        emergency=patch.spec.emergency,
        name=failure_history.name_of(tx, order),
        place=place,
        options=replace(steps.options_of(patch, is_guest=True), start_stopped=terms.start_stopped),
        repaired_by=order.id,
    )
    undo = order.request_as(PatchSpec).undo
    reboots = undo is not None and undo.reboots
    # A failure that neither the patch nor its reboot has shown at once will not show at once after a step either.
    is_delayed = not reboots and (terms.bake_seconds > 0 or (undo is not None and patch.outcome in GOOD))
    progress = _start(report, failure_history.at(tx, place).units, is_delayed=is_delayed, reboots=reboots)
    search = downgrade_kind.KIND.build(order.team_id, msgspec.to_builtins(spec), order.created_by, now)
    search = lifecycle.create(tx, replace(search, id=searches.id_after(order.id), result=msgspec.to_builtins(progress)))
    wakeup_store.add(tx, search, now)
    recent_updates.remember_search(tx, place, search.id)
    return search


def search_of(tx: Tx, order: StoredOrder) -> StoredOrder | None:
    """Return the search that has followed a task; None without one."""
    return order_store.find(tx, searches.id_after(order.id))


def suspected_packages(search: SearchProgress) -> set[str]:
    """Return the packages that a search may still find faulty; the guest has passed a test with all others."""
    left = None if search.delayed else bisection.smallest_working(search.steps)  # a passed test may prove too short
    updates = (one for one in search.candidates if left is None or one.source in left)
    return {package.name for update in updates for package in update.packages}


def _needs_search(order: StoredOrder, report: PatchReport) -> bool:
    undo = order.request_as(PatchSpec).undo
    if report.remedies is None or (undo is not None and undo.for_clients):  # no health check sees a client's failure
        return False
    tried, count = _tried(report), len(report.downgraded)
    suspects = 0 if Remedy.DOWNGRADE_OTHERS in tried else count
    facts = remedy.Facts(works=report.end == StepEnd.DOWNGRADED, suspects=suspects, others=count - suspects)
    return facts.works and remedy.choose(facts, tried).remedy is Remedy.BISECT


def _tried(report: PatchReport) -> list[Remedy]:
    return [one for one in Remedy if report.remedies is not None and one in report.remedies.tried]


def _start(report: PatchReport, failing: list[str], *, is_delayed: bool, reboots: bool) -> Progress:
    """Return the first state. The report lists the likeliest update first, and the search reinstalls that last."""
    updates = report.downgraded
    sources = list(dict.fromkeys(one.source for one in updates))
    fixes = {one.source for one in updates if any(package.security for package in one.packages)}
    preferred = sorted(sources, key=lambda one: (one == sources[0], one not in fixes, -sources.index(one)))
    search = SearchProgress(
        candidates=updates,
        groups=ordering.groups(preferred, {one.source: one.needs or () for one in updates}),
        suspect="" if Remedy.DOWNGRADE_OTHERS in _tried(report) else sources[0],
        failing=failing,
        reboots=reboots,
        delayed=[symptoms.HEALTH] if is_delayed else [],
        steps=[SearchStep(downgraded=[], result="fails"), SearchStep(downgraded=sorted(sources), result="works")],
        is_checked=True,
    )
    lost = "\n".join(dict.fromkeys(one.text for one in report.losses()))
    return Progress(
        waiting=sources,
        on_trial=updates,
        symptoms=[symptoms.HEALTH],
        symptom="ended",
        descriptions={symptoms.HEALTH: lost or "the health check failed after the patch"},
        search=search,
    )
