"""Which versions are pinned on a target, when those pins end, and which pins were last seen there."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field, replace
from datetime import datetime

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.holds import skips
from nanny_ops.control.holds.store import pin_store
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_report import PIN_REMOVES, PatchReport
from nanny_ops.protocol.pins import MAX_PINS, as_pin, is_exact

ONLY_OURS = "The hold applies only to nanny-ops: a manual or unattended upgrade can still install this version."


@dataclass(frozen=True)
class Pins:
    """The pins of a target."""

    seen: list[str] = field(default_factory=list)
    #: What the patch was asked for that has left these; None if they have come or gone in another way.
    ordered: list[str] | None = None
    #: The versions for which a patch or a pin update has left these pins; None if the pins have another origin.
    settled: list[str] | None = None
    #: When their update was ordered, until that has succeeded.
    removal_at: datetime | None = None
    #: The packages that a full upgrade would remove because of these pins, as the last dry run has listed them.
    endangered: str = ""
    #: The names and patterns of the holds in the pin file, each with whether apt obeys it.
    holds: dict[str, bool] = field(default_factory=dict)
    #: The holds of the last pin update and the version of its agent; another update with the same ones gives the same.
    asked: tuple[list[str], str] | None = None
    #: The pins that have vanished without a patch or a pin update, as when a rollback restores an older pin file.
    lost: list[str] = field(default_factory=list)

    def after(self, before: "Pins") -> "Pins":
        """Return them together with the earlier pins that they lack."""
        return replace(self, lost=sorted({*before.seen, *before.lost}.difference(self.seen))[:MAX_PINS])

    def outlast(self, lasting: Collection[str]) -> bool:
        """Return whether a removal that keeps only the ``lasting`` versions may change the pins.

        The node also pins older versions and related packages, so ``seen`` alone does not show that.
        """
        ended = set(self.seen).difference(lasting)
        if self.settled is None:
            return bool(ended)
        return bool(ended and set(self.settled).difference(lasting))


def wanted(tx: Tx, team_id: str, place: TargetId, spec: PatchSpec) -> list[str]:
    """Return the pins for a patch. The node leaves out those that are installed by its end."""
    skipped = skips.of(tx, team_id, place)
    names = {hold.name for hold in spec.held_back} | skipped.suspects.pending_names(place)
    own = skipped.suspects.of(place).held
    return _as_pins(one for one in skipped.lasting if one in own or one[0] in names)


def held(tx: Tx, team_id: str, place: TargetId) -> list[str]:
    """Return the versions that are held on a target, of the packages that have a pin there or have lost it."""
    return _of_pinned_packages(tx, place, skips.of(tx, team_id, place).lasting)


def _of_pinned_packages(tx: Tx, place: TargetId, versions: Iterable[Version]) -> list[str]:
    pins = at(tx, place)
    pinned = {pin.split("=")[0] for pin in (*pins.seen, *pins.lost)}
    return _as_pins(one for one in versions if one[0] in pinned)


def _as_pins(versions: Iterable[Version]) -> list[str]:
    # The name of an application would pass for a package with an architecture.
    pins = (as_pin(name, version) for name, version in versions if is_for_package_manager(name))
    return sorted(filter(is_exact, pins))[:MAX_PINS]


def are_due(status: PatchStatus | None, spec: PatchSpec) -> bool:
    """Return whether a patch would change the pins of its target, as far as no earlier one has tried that."""
    pins = _of(status)
    return spec.pins is not None and (bool(pins.endangered) or spec.pins not in (pins.seen, pins.ordered))


def are_pinned(status: PatchStatus | None, versions: Iterable[Version]) -> bool:
    """Return whether the node has last seen a pin for each of these versions on a target."""
    return {as_pin(*version) for version in versions}.issubset(_of(status).seen)


def caveat(tx: Tx, place: TargetId, versions: Iterable[Version]) -> str:
    """Return the sentence on the limits of a hold, unless all these packages are pinned on the target."""
    packages = [version for version in versions if is_for_package_manager(version[0])]
    return "" if are_pinned(patch_status_store.find(tx, *place), packages) else ONLY_OURS


def remember(tx: Tx, place: TargetId, spec: PatchSpec, report: PatchReport | None) -> None:
    """Store the pins that a patch or a check has seen; one that has got as far as the inventory has looked."""
    if report is None or (report.pins is None and report.installed is None and not report.rolled_back):
        return
    if (status := patch_status_store.find(tx, *place)) is None:
        return
    before, pins = _of(status), Pins(sorted(report.pins or ()), holds=report.pinned_holds)
    if spec.pins_on_node is not None and (spec.pins or pins.seen) and not report.rolled_back:
        # The job itself pins what it has downgraded and what dpkg has refused.
        own = set(_as_pins(failure_history.at(tx, place).held)).intersection(pins.seen)
        names = {pin.split("=")[0] for pin in pins.seen}
        settled = {pin for pin in spec.pins_on_node if pin.split("=")[0] in names} | own
        pins = replace(pins, ordered=spec.pins if pins.holds else spec.pins or None, settled=sorted(settled))
    elif pins.seen == before.seen:
        pins = replace(before, holds=pins.holds)
    elif spec.mode == "dry-run":
        pins = pins.after(before)
    if not report.rolled_back:
        pins = replace(pins, endangered=", ".join(caution.subject for caution in report.cautions_of(PIN_REMOVES)))
    is_as_left = pins.holds == before.holds and not pins.endangered
    # A failed update is repeated by its ``removal_at``, or else because nothing was asked.
    is_answered = is_as_left and pins.removal_at == before.removal_at
    store(tx, place, replace(pins, asked=before.asked if is_answered else None))


def at(tx: Tx, place: TargetId) -> Pins:
    """Return the pins of a target."""
    return _of(patch_status_store.find(tx, *place))


def store(tx: Tx, place: TargetId, pins: Pins) -> None:
    """Store the pins of a target that has a patch status."""
    status = patch_status_store.find(tx, *place)
    if status is not None and pins != _of(status):
        patch_status_store.put(tx, replace(status, body={**status.body, pin_store.PINS_KEY: msgspec.to_builtins(pins)}))


def _of(status: PatchStatus | None) -> Pins:
    return msgspec.convert((status and status.body.get(pin_store.PINS_KEY)) or {}, Pins)
