"""A rollout that applies a dry-run rollout: the patch of each target follows the dry run of that target."""

from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSummary
from nanny_ops.control.patching.interface import INHERITED_FIELDS
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.patch import PatchRequest, PatchTerms
from nanny_ops.protocol.rollout import RolloutRequest

#: The options that choose the packages and the script; a dry run has turned its CVEs into packages.
SHOWN_OPTIONS = (*INHERITED_FIELDS, "cves")


def check(tx: Tx, team_id: str, request: RolloutRequest) -> None:
    """Raise NotFound or ValidationFailed unless a request can apply the dry run that it names."""
    dry_run = order_store.find(tx, request.as_shown) if request.as_shown.isprintable() else None
    if dry_run is None or (dry_run.team_id, dry_run.kind) != (team_id, "rollout"):
        raise NotFound(f"There is no rollout '{request.as_shown[:64]}'.")
    shown = dry_run.request_as(RolloutRequest).policy
    if (shown.mode, request.policy.mode) != ("dry-run", "apply"):
        raise ValidationFailed("as_shown: name a dry run, and use the mode apply.", field="as_shown")
    for name in SHOWN_OPTIONS:
        if getattr(request.policy, name) != getattr(shown, name):
            raise ValidationFailed(f"policy.{name}: give the value that the dry run of as_shown has.", field="policy")


def dry_runs(tx: Tx, rollout_id: str) -> dict[TargetId, StoredOrder]:
    """Return the last order of each target of a dry-run rollout that has had one."""
    targets = rollout_store.targets_among(tx, rollout_id, None)
    orders = order_store.get_many(tx, [target.orders.patch for target in targets])
    found = ((target, orders.get(target.orders.patch)) for target in targets)
    return {target.place: order for target, order in found if order and order.team_id == target.team_id}


def has_updates(dry_run: StoredOrder) -> bool:
    """Return whether a dry run has succeeded, and shows a package."""
    return dry_run.status == Status.COMPLETED and bool(dry_run.result_as(PatchSummary).package_count)


def places(tx: Tx, rollout_id: str) -> set[TargetId]:
    """Return the targets of a dry run that are not up to date; one whose dry run has failed is listed as skipped."""
    orders = dry_runs(tx, rollout_id).items()
    idle = {place for place, order in orders if order.status == Status.COMPLETED and not has_updates(order)}
    return {target.place for target in rollout_store.targets_among(tx, rollout_id, None)} - idle


def bind(tx: Tx, rollout_id: str, place: TargetId, patch: PatchRequest) -> PatchRequest:
    """Return a patch that inherits its packages from the target's dry run. Raises Conflict if there was none."""
    found = (one for one in rollout_store.targets_among(tx, rollout_id, [place.key]) if one.place == place)
    order_id = next((one.orders.patch for one in found), "")
    if order_store.find(tx, order_id) is None:
        raise Conflict("The target has had no dry run; start a dry run first.")
    plain = PatchTerms(mode="apply")
    return replace(patch, **{name: getattr(plain, name) for name in SHOWN_OPTIONS}, as_shown=order_id)
