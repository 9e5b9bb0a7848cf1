"""Keep the suspects that are held out of a patch. Every patch is drafted with this, whoever has ordered it."""

import shlex
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures.interface import presumably_undone_versions
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import pinning, skips
from nanny_ops.control.holds.suspects import Suspects
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status import status_update
from nanny_ops.control.update_status.package_pattern import first_match
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.errors import Conflict
from nanny_ops.protocol import image_name, updater
from nanny_ops.protocol.application import ImageDigest, ImagePlan
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.patch_order import Hold
from nanny_ops.protocol.updater import UpdaterPlan

#: Characters of the reason of a hold.
MAX_REASON = 1024
#: For so long a patch leaves a suspect's package on a target that no check has looked at since, whatever the version.
UNCHECKED_FOR = timedelta(days=2)
_POSTPONED = "It waits for the next run, because this run has rolled the guest back."


class ContinuingPatch(PatchRequest):
    """The request of a rollout that goes on after failures: it leaves a suspect that it names, and reports that."""


def apply(tx: Tx, team_id: str, place: TargetId, spec: PatchSpec, now: datetime) -> PatchSpec:
    """Return a spec that leaves the suspects which are held on its target, except those of its ``include_held``."""
    if spec.mode != "apply":
        return spec
    skipped = skips.of(tx, team_id, place, included=spec.include_held)
    suspects, holds = skipped.suspects, _of_packages(skipped, spec)
    # A precaution must not get a patch refused. And only a script with an inventory says which version it has left.
    if spec.known_inventory and not spec.only:
        holds += _precautions(tx, suspects, place, spec, now)
    if holds or spec.held_back:
        spec = replace(spec, held_back=holds)
    if spec.pins is not None:
        spec = replace(spec, pins=pinning.wanted(tx, team_id, place, spec))
    if spec.images is not None and spec.update_images:
        spec = replace(spec, images=of_images(spec.images, suspects, place))
    if spec.updaters is not None and spec.run_updaters:
        spec = replace(spec, updaters=of_updaters(spec.updaters, suspects, place))
    return with_postponed(spec)


def with_postponed(spec: PatchSpec) -> PatchSpec:
    """Return a spec that also leaves its postponed packages. They are holds, since no admin has chosen them."""
    held = {hold.name for hold in spec.held_back}
    more = [Hold(name=name, reason=_POSTPONED, scope="guest") for name in spec.postponed if name not in held]
    return replace(spec, held_back=[*spec.held_back, *more]) if more else spec


def refresh(tx: Tx, order: StoredOrder, now: datetime) -> StoredOrder:
    """Return a patch that also leaves the packages which have broken another target while it waited."""
    spec = order.request_as(PatchSpec)
    applied = apply(tx, order.team_id, status_update.place(tx, order), spec, now)
    fresh = replace(spec, held_back=applied.held_back, pins=applied.pins)
    return order if fresh == spec else order.with_request(fresh)


def reasons(tx: Tx, team_id: str, place: TargetId) -> dict[str, str]:
    """Return why the next patch of a target leaves each pending suspect; a dry run lists these like any update."""
    skipped = skips.of(tx, team_id, place)
    return {
        one[0]: _as_hold(one, skipped.suspects.charge(place, one, is_stored=True)).reason for one in skipped.pending
    }


def refuse_named(request: PatchRequest, spec: PatchSpec) -> None:
    """Raise Conflict if a patch asks only for suspects that it would leave; it would succeed without any of them."""
    if not isinstance(request, ContinuingPatch) and (reason := refusal(spec)):
        raise Conflict(reason, package=_named(spec)[0].name)


def refusal(spec: PatchSpec) -> str:
    """Return why a patch can install none of the packages that it names; empty if it can install any."""
    named = _named(spec)
    are_all_held = all(any(first_match(hold.name, [name]) for hold in named) for name in spec.only)
    return warning(spec) if are_all_held else ""


def warning(spec: PatchSpec) -> str:
    """Return why a patch leaves packages that it names; empty if it leaves none."""
    named = _named(spec)
    if not named:
        return ""
    option = shlex.join(["--include-held", ",".join(hold.name for hold in named)])
    return f"'{named[0].name}' is held back: {named[0].reason} To install it anyway, add {option}."


def _named(spec: PatchSpec) -> list[Hold]:
    return [hold for hold in spec.held_back if first_match(hold.name, spec.only)]


def _of_packages(skipped: skips.Skips, spec: PatchSpec) -> list[Hold]:
    suspects, place, versions = skipped.suspects, skipped.place, skipped.pending
    own = suspects.of(place)
    # A patch that asks only for a held package is refused, and would so never have had its one run without it.
    # After a failed patch the refusal stands, or a rollout would break one target after the other.
    once = suspects.held_once & suspects.regressed
    asked = {one for one in once.difference(own.held) if first_match(one[0], spec.only)}
    versions = [version for version in versions if version not in asked]
    if spec.repair and own.is_half_installed:  # the guest has that version already, and is to finish with it
        versions = [version for version in versions if version not in own.versions.held_suspects]
    return [_as_hold(version, suspects.charge(place, version, is_stored=True)) for version in versions]


def _precautions(tx: Tx, suspects: Suspects, place: TargetId, spec: PatchSpec, now: datetime) -> list[Hold]:
    """Return holds for what the last check of a target is too old to show; a rollout checks first, and needs none."""
    holds = [
        _as_hold(one, suspects.charge(place, one, is_stored=True))
        for one in suspects.unchecked(place, now - UNCHECKED_FOR)
    ]
    undone = [one for one in presumably_undone_versions(tx, place, now) if not first_match(one[0], spec.include_held)]
    return [*holds, *(_as_hold(one, "was installed before a rollback or restore") for one in undone)]


def _as_hold(version: Version, charge: str) -> Hold:
    name, number = version
    return Hold(name=name, reason=f"{number} {charge}."[:MAX_REASON], scope="guest")


def of_images(plan: ImagePlan, suspects: Suspects, place: TargetId) -> ImagePlan:
    """Return a plan that leaves the digests which are held on a target."""
    digests = [
        ImageDigest(image=name.removeprefix(image_name.PREFIX), digest=digest)
        for name, digest in suspects.images(place)
    ]
    return replace(plan, suspects=digests)


def of_updaters(plan: UpdaterPlan, suspects: Suspects, place: TargetId) -> UpdaterPlan:
    """Return a plan that leaves the applications which are held on a target."""
    return plan.leaving([name.removeprefix(updater.PREFIX) for name, _ in suspects.applications(place)], "suspect")
