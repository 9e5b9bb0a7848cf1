"""Keep the suspects that are held out of a patch. Every patch is drafted with this, whoever has ordered it."""

from collections.abc import Iterable
from dataclasses import replace

from nanny_ops.control.db.database import Tx
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure import failure_history, held_suspects
from nanny_ops.control.patching.failure.held_suspects import HeldSuspect
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.protocol import image_name, updater
from nanny_ops.protocol.application import ImageDigest, ImagePlan
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_order import Hold
from nanny_ops.protocol.updater import UpdaterPlan

#: Characters of the reason of a hold.
MAX_REASON = 1024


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
