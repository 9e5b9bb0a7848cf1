"""The result of a guest that downgrades have repaired: its failure, the held updates and the next step."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failure_details.interface import (
    downgraded_packages,
    held_after_repair,
    repair_record,
    verdict_after_bisection,
)
from nanny_ops.control.failures import condition, failure_history, held_versions
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.reports.ends.after_tries import End
from nanny_ops.control.reports.target_item import item_of, number_of_updates, verdict_of
from nanny_ops.control.rollouts import repair_result
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.package import GONE
from nanny_ops.protocol import result_record
from nanny_ops.protocol.report import ReportTarget
from nanny_ops.protocol.verdict import PASSED

_CODE = "downgraded"


def of(tx: Tx, target: ReportTarget) -> End | None:
    """Return the end of a target's repair; None if it has had none, or a later failure tells how it is."""
    verdict = verdict_of(target)
    patch = order_store.find(tx, target.order_id) if verdict.is_repaired and verdict.level in PASSED else None
    verdict = verdict_after_bisection(tx, verdict)
    if patch is None or (repair := verdict.repair) is None:
        return None
    # Each other warning has an item of its own.
    verdict = replace(verdict, reasons=[one for one in verdict.reasons if one.code == _CODE])
    packages, held = downgraded_packages(tx, patch, repair), held_after_repair(tx, patch, repair)
    fixes = sorted({one.name for one in packages if one.security})
    today = condition.of(failure_history.of_target(tx, patch))
    all_downgraded = downgraded_packages(tx, patch, verdict_of(target).repair or repair)
    told = target_details.of_verdict(patch.id, verdict).as_record()
    record = result_record.merged(told, repair_record(tx, patch, verdict)).adding(
        status=today.words if today.has_fault else "healthy",
        installed=_installed(tx, patch, has_downgraded=bool(packages)),
        pending=f"security updates: {join_names(fixes)}" if fixes else None,
        action=held_versions.for_urgent_fix(held) if fixes and held else None,
    )
    item = item_of(target, record)
    needs_attention = bool(item.advice) or today.may_be_broken
    return End(
        item=replace(item, tone="bad" if today.may_be_broken else "warn" if needs_attention else "ok"),
        result=target.result,
        held=held,
        missing={one.name for one in all_downgraded},
        fixes=fixes,
        has_lasting_failure=today.may_be_broken,
        needs_attention=needs_attention,
        codes=frozenset({_CODE}),
    )


def _installed(tx: Tx, patch: StoredOrder, *, has_downgraded: bool) -> str:
    """Return the number of updates that the guest has kept, with those that the bisection has installed again."""
    target = rollout_store.target_of_order(tx, patch.parent_id or "", patch.target, patch.id)
    changes = repair_result.changes(tx, target.orders if target else TargetOrders(patch=patch.id))
    kept = [one for one in changes if one.action not in GONE]
    noun = "other update" if has_downgraded else "update"
    return number_of_updates(len(kept), noun, sum(bool(one.security) for one in kept)) if kept else ""
