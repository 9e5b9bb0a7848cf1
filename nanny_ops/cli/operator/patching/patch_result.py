"""Print the record of a patch or a release upgrade; ``patch show`` adds the details."""

from collections.abc import Collection
from dataclasses import asdict

from nanny_ops.cli.terminal.record_view import print_record
from nanny_ops.cli.terminal.table import print_lines, shortened, show
from nanny_ops.protocol import result_record
from nanny_ops.protocol.logic import patch_description
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.rollout import RolloutTarget
from nanny_ops.protocol.verdict import TargetVerdict

PENDING_COLUMNS = {"package": "name", "from": "old_version", "to": "version", "security": "security"}


def record_of(order: PatchOperation) -> ResultRecord:
    """Return the record of a task; one that has not ended has only its status."""
    return order.record or result_record.of(order.status, note=order.reason)


def show_task(label: str, order: PatchOperation) -> None:
    """Print the result of a task that is not part of a rollout."""
    _show(label, record_of(order), order)
    _refer_to_details(order, order.outcome, order.verdict)


def show_target(label: str, target: RolloutTarget, order: PatchOperation | None, held: Collection[str] = ()) -> None:
    """Print the result of a rollout's target; ``held`` are the updates of a dry run that a patch would skip."""
    record = target.record or result_record.of(target.state, note=target.reason)
    if target.state == "pending":
        record = record.adding(note=["the run stopped before its end", target.reason])
    _show(label, record, order, held)
    if order is not None:
        _refer_to_details(order, target.outcome, target.verdict)


def _show(label: str, record: ResultRecord, order: PatchOperation | None, held: Collection[str] = ()) -> None:
    pending = order.package_list if order is not None and order.mode != "apply" else None
    rows = [asdict(package) | {"held_back": package.name in held} for package in pending or ()]
    columns = PENDING_COLUMNS
    if any(row["action"] != "upgrade" for row in rows):
        columns = columns | {"action": "action"}
    if count := sum(row["held_back"] for row in rows):
        columns = columns | {"held back": "held_back"}
        record = record.replacing(f"{record.headline}; {count:,} held")
    record = record.replacing(action=map(shortened, record.values("action")))
    print_record(label, patch_description.beside_table(record, pending or ()))
    if rows:
        show(rows, columns, as_json=False)


def _refer_to_details(order: PatchOperation, outcome: str | None, verdict: TargetVerdict | None) -> None:
    if outcome not in GOOD or (verdict and verdict.reasons):
        print_lines([f"Details: nanny-ops patch show {shortened(order.id)}"])
