"""Keep the suspects that are held out of a patch. Every patch is drafted with this, whoever has ordered it."""

import shlex
from collections.abc import Iterable
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching import status_update
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import failure_history, held_suspects
from nanny_ops.control.patching.failure.held_suspects import HeldSuspect
from nanny_ops.control.patching.package_pattern import first_match
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.errors import Conflict
from nanny_ops.protocol import image_name, updater
from nanny_ops.protocol.application import ImageDigest, ImagePlan
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.patch_order import Hold
from nanny_ops.protocol.updater import UpdaterPlan

#: Characters of the reason of a hold.
MAX_REASON = 1024


class ContinuingPatch(PatchRequest):
    """The request of a rollout that goes on after failures: it leaves a suspect that it names, and reports that."""


def apply(tx: Tx, team_id: str, place: Place, spec: PatchSpec) -> PatchSpec:
    """Return a spec that leaves the suspects which are held on its target, except those of its ``include_held``."""
    if spec.mode != "apply":
        return spec
    suspects = held_suspects.of_target(tx, team_id, place, spec.include_held)
    own = failure_history.of_team(tx, team_id).get(place) if suspects and spec.repair else None
    if own is not None and own.is_half_installed:  # the guest has that version already, and is to finish with it
        suspects = [item for item in suspects if (item.package, item.version) not in own.search.held]
    if not suspects:
        return spec
    packages = [item for item in suspects if is_for_package_manager(item.package)]
    spec = replace(spec, held_back=[as_hold(item.package, item.version, item.charge) for item in packages])
    if spec.images is not None and spec.update_images:
        spec = replace(spec, images=of_images(spec.images, suspects))
    if spec.updaters is not None and spec.run_updaters:
        spec = replace(spec, updaters=of_updaters(spec.updaters, suspects))
    return spec


def refresh(tx: Tx, order: StoredOrder) -> StoredOrder:
    """Return a patch that also leaves the packages which have broken another target while it waited, as in a batch."""
    spec = order.request_as(PatchSpec)
    held = apply(tx, order.team_id, status_update.place(tx, order), spec).held_back
    return order if held == spec.held_back else order.with_request(replace(spec, held_back=held))


def refuse_named(request: PatchRequest, spec: PatchSpec) -> None:
    """Raise Conflict if a patch asks for a suspect that it would leave; it would succeed without that package."""
    named = _named(spec)
    if named and not isinstance(request, ContinuingPatch):
        raise Conflict(refusal(spec), package=named[0].name)


def refusal(spec: PatchSpec) -> str:
    """Return why a patch cannot install the packages that it names; empty if it can."""
    named = _named(spec)
    if not named:
        return ""
    option = shlex.join(["--include-held", ",".join(hold.name for hold in named)])
    return f"'{named[0].name}' is held back: {named[0].reason} To install it anyway, add {option}."


def _named(spec: PatchSpec) -> list[Hold]:
    named = [hold for hold in spec.held_back if first_match(hold.name, spec.only)]
    if spec.as_shown and len(named) < len(spec.only):  # its dry run has chosen them, and its result lists what differs
        return []
    return named


def as_hold(package: str, version: str, charge: str) -> Hold:
    """Return the hold by which an order leaves a suspect package."""
    return Hold(name=package, reason=f"{version} {charge}."[:MAX_REASON], scope="guest")


def of_images(plan: ImagePlan, suspects: list[HeldSuspect]) -> ImagePlan:
    """Return a plan that leaves the digests among some suspects."""
    digests = [
        ImageDigest(image=item.package.removeprefix(image_name.PREFIX), digest=item.version)
        for item in suspects
        if image_name.is_image(item.package)
    ]
    return replace(plan, suspects=digests)


def of_updaters(plan: UpdaterPlan, suspects: list[HeldSuspect]) -> UpdaterPlan:
    """Return a plan that leaves the applications among some suspects."""
    return without_applications(plan, [item.package for item in suspects])


def without_applications(plan: UpdaterPlan, suspects: Iterable[str]) -> UpdaterPlan:
    """Return a plan that leaves the applications among the names of suspects, such as ``app:notes``."""
    names = [name.removeprefix(updater.PREFIX) for name in suspects if updater.is_application(name)]
    return plan.leaving(names, "suspect")
