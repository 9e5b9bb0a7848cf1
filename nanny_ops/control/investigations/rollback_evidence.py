"""Find the patches that have broken a target, and what a model is told of each. Nothing here asks a machine."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.investigations import store as investigation_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.interface import is_release_upgrade
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.target_orders import NO_ORDERS
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.clock import EPOCH, stamp
from nanny_ops.protocol.verdict import CERTAINTY

#: How long an investigation is told of a failed patch.
PERIOD = timedelta(days=7)
#: Texts of saved evidence for an explanation, and for an investigation, which has its own measures beside them.
MAX_TEXTS, MAX_TEXTS_BESIDE = 8, 3
#: Suspects, and changes of packages or images, that a model is told; a release upgrade has hundreds.
MAX_SUSPECTS, MAX_CHANGES = 10, 80
_UNDONE = (Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED)


@dataclass(frozen=True)
class Failure:
    """A patch that has broken its target or a clone of it."""

    patch: StoredOrder
    #: The order with which it has ended: the patch itself, or the rollback after a reboot.
    last: StoredOrder
    #: The ID of the order that has saved the evidence: the patch itself, or the check after a reboot.
    check_id: str
    #: Whether the target is as it was before the patch.
    is_undone: bool

    @property
    def ended_at(self) -> datetime:
        """Return when its last order has ended."""
        return self.last.finished_at or EPOCH


def undone_since(tx: Tx, since: datetime) -> list[Failure]:
    """Return the rollbacks and failed rehearsals of all teams since a time, oldest first; not those of tries."""
    failures = _failures(tx, investigation_store.setbacks_since(tx, since))
    return [found for found in failures if found.is_undone and not found.patch.request_as(PatchSpec).follows]


def for_investigation(tx: Tx, order: StoredOrder, now: datetime) -> dict[str, Any]:
    """Return the last failed patch of an investigation's target as a part of its context; empty if there is none."""
    place, ended = status_update.place(tx, order), investigation_store.setbacks_since(tx, now - PERIOD, like=order)
    found = next(_failures(tx, (one for one in reversed(ended) if status_update.place(tx, one) == place)), None)
    return {"last_failed_patch": sections(tx, found, MAX_TEXTS_BESIDE)} if found else {}


def sections(tx: Tx, failure: Failure, texts: int = MAX_TEXTS) -> dict[str, Any]:
    """Return what is known of a failure. Its texts are whole, since a cut could part a secret from what marks it."""
    patch = failure.patch
    report, check = patch_store.read_report(tx, patch.id), patch_store.read_report(tx, failure.check_id)
    suspects = (check.suspects or report.suspects)[:MAX_SUSPECTS]
    changes = _packages(tx, patch, report)
    names = {suspect.name for suspect in suspects}
    changes.sort(key=lambda change: change.name not in names)
    images = [f"{one.project}/{one.service}: {one.headline()}" for one in report.images if one.why in {"", "damaged"}]
    found = {
        "patch": _facts(failure, report, check),
        "saved_evidence": [
            {"of": saved.subject, "kind": saved.kind, "error_line": saved.line, "text": "\n".join(saved.lines())}
            for saved in check.evidence[:texts]
        ],
        "suspects": [f"{one.name} {one.version} ({CERTAINTY.get(one.why, 'a guess')})" for one in suspects],
        "package_changes": _first(list(map(_describe, changes))),
        "image_changes": _first(images),
    }
    return {name: value for name, value in found.items() if value}


def _failures(tx: Tx, ended: Iterable[StoredOrder]) -> Iterator[Failure]:
    for order in ended:
        if found := _of_patch(order) if order.kind == "patch" else _of_rollback(tx, order):
            yield found


def _of_patch(patch: StoredOrder) -> Failure | None:
    """Return the failure of a patch. Checks, and the tries of a search on clones, are dry runs and have none."""
    verdict = patch_verdict.of(patch)
    is_undone = verdict.level != "degraded" and verdict.reason(*_UNDONE) is not None
    has_failed = patch.spec.mode == "apply" and (is_undone or verdict.breakage is not None)
    return Failure(patch, patch, patch.id, is_undone) if has_failed else None


def _of_rollback(tx: Tx, rollback: StoredOrder) -> Failure | None:
    """Return the failure for which a rollout has rolled a guest back after its reboot."""
    target = rollout_store.target_of_order(tx, rollback.parent_id or "", rollback.target, rollback.id)
    orders = target.orders.round_of(rollback.id) if target else NO_ORDERS
    patch = order_store.find(tx, orders.patch)
    return Failure(patch, rollback, orders.failed_check, is_undone=True) if patch and orders.failed_check else None


def _facts(failure: Failure, report: PatchReport, check: PatchReport) -> dict[str, Any]:
    patch, upgrade = failure.patch, report.release_upgrade
    if patch.outcome == Outcome.REHEARSAL_FAILED:
        state = "The update broke a clone, which has no network. The target itself was not changed."
    elif failure.is_undone:
        state = "The target was rolled back, and has its old packages and files again."
    else:
        state = "The target was left broken, or a rollback has not made it healthy."
    is_later = failure.check_id != patch.id
    facts = {
        "ended": stamp(failure.ended_at),
        "target": patch.target,
        "system": report.system.name if report.system else "",
        "release_upgrade": f"from Debian {upgrade.old} to {upgrade.new}" if upgrade else "",
        "result": state,
        "reason": f"Not healthy after the reboot: {check.watch.reason}" if is_later and check.watch else patch.reason,
        "lost": check.changed_services(lost=True)[:MAX_SUSPECTS],
        "configuration_not_installed": _first(report.conffiles),
    }
    return {name: value for name, value in facts.items() if value}


def _packages(tx: Tx, patch: StoredOrder, report: PatchReport) -> list[PackageChange]:
    changes = [change for change in failure_history.tried(tx, patch) if is_for_package_manager(change.name)]
    if not changes and report.rehearsal and is_release_upgrade(patch):  # which no search has a use for
        pairs = (entry.partition("=") for entry in report.rehearsal.versions)
        return [PackageChange(name=name, version=version) for name, _, version in pairs]
    return changes


def _describe(change: PackageChange) -> str:
    versions = " to ".join(filter(None, [change.old_version, change.version]))
    return " ".join(filter(None, [change.action, change.name, versions]))


def _first(entries: list[str]) -> list[str]:
    rest = len(entries) - MAX_CHANGES
    return [*entries[:MAX_CHANGES], f"and {rest} more"] if rest > 0 else entries
