"""A guest that has not come back from the reboot after its patch, so that no health check could name a suspect."""

from dataclasses import asdict

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import boot_suspects
from nanny_ops.control.patching.store import patch_store
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch_report import restored


def name_suspects(tx: Tx, patch: StoredOrder) -> None:
    """Put the packages that take part in a start into the report of a patch, where all readers of suspects look."""
    body = patch_store.report_of(tx, patch.id)
    if body is None:
        return
    is_vm = target_key.parse(patch.target).is_vm
    suspects = boot_suspects.rank(patch_store.changes_of(tx, patch.id), restored(body).reboot_why, is_vm=is_vm)
    patch_store.replace_report(tx, patch.id, body | {"suspects": [asdict(suspect) for suspect in suspects]})
