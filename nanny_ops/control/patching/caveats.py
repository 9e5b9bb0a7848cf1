"""The caveats of a patch that has succeeded: no protection, a lost service, and a failed pull or updater.

They fill ``unprotected``, ``lost`` and ``not_updated``; whatever judges a patch reads its verdict instead.
"""

from collections.abc import Sequence

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec, PatchSummary
from nanny_ops.control.patching.store import caveat_store
from nanny_ops.control.support.name_list import join_names
from nanny_ops.diagnosis import profile
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.patch import ResultMetadata
from nanny_ops.protocol.patch_report import PatchReport

UNPROTECTED_LABEL, LOST_SERVICE_LABEL = "Patched without a snapshot or backup", "Lost a service"
#: Characters of a loss that are kept with an order; its report has the rest.
MAX_TEXT = 1000


def why_unprotected(tx: Tx, order: StoredOrder, metadata: ResultMetadata, outcome: Outcome) -> str:
    """Return why a result's patch had no protection; empty if it had one, asked for none, or changed nothing."""
    spec = order.request_as(PatchSpec)
    protection = metadata.report.protection if metadata.report else None
    if spec.mode != "apply" or spec.protect == "none" or (protection and protection.kind != "none"):
        return ""
    if spec.undo is not None:  # the snapshot of its patch still protects the guest
        return ""
    if not (metadata.package_list or outcome in {Outcome.OK, Outcome.PARTIAL}):
        return ""
    parent = order_store.find(tx, order.parent_id) if order.parent_id and order.vmid is None else None
    if parent is not None and parent.kind == "maintenance":  # it patches only nodes, which never have one
        return ""
    if protection and protection.why_not:
        return protection.why_not
    return "Its agent has reported none."


def what_is_lost(report: PatchReport | None, outcome: Outcome) -> str:
    """Return the sentence on what a successful patch has lost; with the probe ``services`` most such patches fail."""
    if report is None or outcome not in GOOD:
        return ""
    return profile.losses(report.changed_services(lost=True))[:MAX_TEXT]


def caveats_of(order: StoredOrder) -> PatchSummary:
    """Return the stored result of a patch, which has both caveats."""
    return order.result_as(PatchSummary)


def unprotected_patches(tx: Tx, parent_id: str) -> list[StoredOrder]:
    """Return the patches of a rollout that ran without their protection, one for each target."""
    patches = caveat_store.of_parents(tx, [parent_id])[parent_id]
    return list({(order.agent_id, order.target): order for order in patches}.values())


def patches_with_lost_service(tx: Tx, parent_id: str) -> list[StoredOrder]:
    """Return the patches of a rollout that have lost a service."""
    return caveat_store.of_parents(tx, [parent_id], caveat_store.LOST_SERVICE_COLUMN)[parent_id]


def caveat_sentence(caveat: str, patches: Sequence[StoredOrder]) -> str:
    """Return a sentence that names the targets with a caveat, after a space; empty if there are none."""
    if not patches:
        return ""
    return f" {caveat}: {join_names(order.spec.name or order.target for order in patches)}."


def what_has_failed(report: PatchReport | None) -> str:
    """Return a sentence on the images and applications whose update has failed; empty if none has."""
    failed = report.describe_failed_updates() if report else ""
    return f"{failed[0].upper()}{failed[1:]}." if failed else ""
