"""Patches that ran without the protection that was asked for: they succeed, and every summary says so."""

from collections.abc import Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.spec import PatchSpec, PatchSummary
from nanny_ops.control.patching.store import unprotected_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import ResultMetadata

WORDS = "Patched without a snapshot or backup"


def cause_in(order: StoredOrder, metadata: ResultMetadata, outcome: Outcome) -> str:
    """Return why a result's patch had no protection; empty if it had one, asked for none, or changed nothing."""
    spec, shield = order.request_as(PatchSpec), metadata.report and metadata.report.protection
    if spec.mode != "apply" or spec.protect == "none" or (shield and shield.kind != "none"):
        return ""
    if not (metadata.package_list or outcome in {Outcome.OK, Outcome.PARTIAL}):
        return ""
    return (shield and shield.why_not) or "Its agent has reported none."


def cause_of(order: StoredOrder) -> str:
    """Return the cause that was stored with an order's result."""
    return order.result_as(PatchSummary).unprotected


def of_parent(tx: Tx, parent_id: str) -> list[StoredOrder]:
    """Return such patches of a batch or rollout, one for each target."""
    found = unprotected_store.of_parents(tx, [parent_id])[parent_id]
    return list({(order.agent_id, order.target): order for order in found}.values())


def sentence(found: Sequence[StoredOrder]) -> str:
    """Return a sentence that names the targets of such patches, after a space; empty if there are none."""
    names = join_names(order.spec.name or order.target for order in found)
    return f" {WORDS}: {names}." if found else ""
