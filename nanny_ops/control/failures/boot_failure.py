"""The suspects of a guest that fails at the reboot after its patch, where no health check can name any."""

from dataclasses import asdict

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import boot_suspects
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import RebootProof
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch_report import restored


def note_applied_changes(tx: Tx, patch_id: str, reboot: StoredOrder) -> None:
    """Put the pending changes that a reboot has applied into the report of its patch."""
    changes = reboot.result_as(RebootProof).applied_changes
    if changes and (body := patch_store.report_of(tx, patch_id)) is not None:
        patch_store.replace_report(tx, patch_id, body | {"applied_changes": changes})


def name_boot_suspects(tx: Tx, patch: StoredOrder) -> None:
    """Put the packages that take part in a start into the report of a patch, where all readers of suspects look."""
    body = patch_store.report_of(tx, patch.id)
    if body is None or restored(body).suspected_changes:
        return
    is_vm = target_key.parse(patch.target).is_vm
    suspects = boot_suspects.rank(patch_store.changes_of(tx, patch.id), restored(body).reboot_why, is_vm=is_vm)
    patch_store.replace_report(tx, patch.id, body | {"suspects": [asdict(suspect) for suspect in suspects]})
