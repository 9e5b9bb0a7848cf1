"""Patches that apply a dry run (``as_shown``): what they inherit from it, and how their result differs.

A package manager resolves again at every run, and a repository may have changed. So the order is bound to the packages
that were shown, not to their versions, and differences are reported afterwards.
"""

from collections.abc import Collection, Sequence
from dataclasses import fields, replace

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.scripts import scripts
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.patch import Difference, PackageChange, PatchOperation, PatchRequest
from nanny_ops.protocol.patch_order import Hold
from nanny_ops.protocol.patch_report import RemainingPackage

#: Fields that are inherited from the dry run and must not be given again.
INHERITED_FIELDS = (
    "script_id",
    "script_args",
    "exclude",
    "only",
    "security_only",
    "dist_upgrade",
    "replace_packages",
    "autoremove",
    "conffiles",
)
#: Shipped scripts whose package managers upgrade all or nothing.
FULL_UPGRADE_MANAGERS = frozenset({"pacman"})
#: Maximum number of packages that an order can name.
MAX_PREVIEW_PACKAGES = 1000
#: Shipped scripts that list a new kernel as an installation, which no upgrade pulls in: it must be named too.
RPM_MANAGERS = frozenset({"dnf", "yum", "zypper"})


def apply_dry_run(tx: Tx, person: Person, request: PatchRequest, target: str, held: Collection[Hold]) -> PatchRequest:
    """Return a request with the options and packages of its dry run, except packages that are held back by now.

    Raises NotFound, ValidationFailed, and Conflict for a dry run of another target, or one that shows nothing to do.
    """
    default = {
        field.name: _default_value(field.name) for field in fields(PatchRequest) if field.name in INHERITED_FIELDS
    }
    for name, value in default.items():
        if getattr(request, name) != value:
            raise ValidationFailed(f"{name}: is inherited from the dry run of as_shown; omit it.", field=name)
    if request.update_images:
        raise ValidationFailed("update_images: a dry run covers only packages; omit as_shown.", field="update_images")
    if request.run_updaters:
        raise ValidationFailed("run_updaters: a dry run covers only packages; omit as_shown.", field="run_updaters")
    if request.mode != "apply":
        raise ValidationFailed("as_shown: is for mode apply.", field="as_shown")
    dry = order_service.get(tx, person, request.as_shown, "patch")
    if (dry.agent_id, dry.target) != (request.agent_id, target):
        raise Conflict(f"{dry.id} was for {dry.target} of {dry.agent_id}; start a dry run of this target first.")
    if dry.spec.mode != "dry-run" or dry.status != Status.COMPLETED:
        raise Conflict(f"{dry.id} is not a successful dry run; start a dry run first.", status=dry.status)
    shown = dry.request_as(PatchSpec)
    taken = {name: getattr(shown, name) for name in INHERITED_FIELDS if name != "script_id"}
    script = scripts.named(tx, dry.script_id or "", [dry.team_id])
    following = {"remove"} if script.name in RPM_MANAGERS else {"install", "remove"}
    chosen = [change for change in patch_store.changes_of(tx, dry.id) if change.action not in following]
    names = _names(dry, chosen, {hold.name for hold in held})
    taken["only"] = [] if script.name in FULL_UPGRADE_MANAGERS else names
    # A request that names a script counts as one with a custom script, so a shipped one is chosen again instead.
    return replace(request, **taken, script_id=script.id if shown.script_id else "")


def differences(tx: Tx, order: StoredOrder, found: PatchOperation) -> list[Difference] | None:
    """Return how the result of an ended order differs from its dry run; None if that cannot be determined."""
    if not found.as_shown or found.finished_at is None or found.package_list is None:
        return None
    if order_store.get(tx, found.as_shown, "patch", [order.team_id]) is None:
        return None
    # A script reports only what remained of ``only``; which packages a hold had removed is known only here.
    shown, reasons = patch_store.changes_of(tx, found.as_shown), {hold.name: hold.reason for hold in found.holds}
    held = [
        RemainingPackage(name=package.name, why="exception", reason=reasons[pattern])
        for package in shown
        if (pattern := first_match(package.name, reasons))
    ]
    left = found.report.left if found.report is not None else []
    return find_differences(shown, found.package_list, [*left, *held])


def find_differences(
    shown: Sequence[PackageChange], done: Sequence[PackageChange], left: Sequence[RemainingPackage] = ()
) -> list[Difference]:
    """Return the packages that were shown but not changed as shown, then those that were changed but not shown."""
    applied = {(package.name, package.action == "remove"): package for package in done}
    skipped = {package.name: package for package in left}
    found = []
    for package in shown:
        own = applied.pop((package.name, package.action == "remove"), None)
        if own is None:
            reason = skipped.get(package.name, RemainingPackage(name=package.name, why="not_done"))
            found.append(Difference(name=package.name, shown=package.version, why=reason.why, reason=reason.reason))
        elif own.version != package.version:
            found.append(Difference(name=package.name, shown=package.version, done=own.version, why="another_version"))
    return [
        *found,
        *(Difference(name=package.name, done=package.version, why="not_shown") for package in applied.values()),
    ]


def _names(dry: StoredOrder, changes: Sequence[PackageChange], held: Collection[str]) -> list[str]:
    names = [change.name for change in changes]
    if not names:
        raise Conflict(f"{dry.id} shows no package to upgrade, so there is nothing to do as shown.")
    if len(names) > MAX_PREVIEW_PACKAGES:
        raise Conflict(
            f"{dry.id} shows {len(names)} packages, but as_shown supports at most {MAX_PREVIEW_PACKAGES}; "
            "omit as_shown."
        )
    free = [name for name in names if not first_match(name, held)]
    if not free:
        raise Conflict(f"All packages that {dry.id} shows are now held.", package=names[0])
    return free


def _default_value(name: str) -> object:
    return getattr(PatchRequest(agent_id="-", mode="apply"), name)
