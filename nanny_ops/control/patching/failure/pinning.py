"""Which held versions a patch pins in its target's own apt, and which pins were last seen there."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

import msgspec

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import Upkeep
from nanny_ops.control.patching.estimate import Place
from nanny_ops.control.patching.failure.suspects import Suspects
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import pin_store
from nanny_ops.control.patching.store.offered_store import Version
from nanny_ops.protocol.package_name import is_for_package_manager
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.pins import MAX_PINS, as_pin, is_exact

ONLY_OURS = "The hold binds only nanny-ops, not the system's own updates."


@dataclass(frozen=True)
class Pins:
    """The pins of a target."""

    seen: list[str] = field(default_factory=list)
    #: What the patch was asked for that has left these; None if they have come or gone in another way.
    ordered: list[str] | None = None


def wanted(tx: Tx, team_id: str, place: Place, spec: PatchSpec) -> list[str]:
    """Return the pins for a patch. The node leaves out those that are installed by its end, as after a good try."""
    suspects = Suspects.of_team(tx, team_id)
    own = suspects.of(place)
    names = {hold.name for hold in spec.held_back} | suspects.pending_names(place)
    # A hold for one run ends with this patch, so its pin would outlast it.
    shared = [one for one in suspects.versions if one[0] in names and one not in suspects.held_once]
    on_trial = {*own.search.blamed, *own.search.pool}.difference(own.held, own.allowed)
    versions = {*suspects.on(place, [*own.held, *shared]), *on_trial}
    # The name of an application would pass for a package with an architecture.
    pins = (as_pin(name, version) for name, version in versions if is_for_package_manager(name))
    return sorted(filter(is_exact, pins))[:MAX_PINS]


def are_due(status: Upkeep | None, spec: PatchSpec) -> bool:
    """Return whether a patch would change the pins of its target, as far as no earlier one has tried that."""
    pins = _of(status)
    return spec.pins is not None and spec.pins not in (pins.seen, pins.ordered)


def are_pinned(status: Upkeep | None, versions: Iterable[Version]) -> bool:
    """Return whether the node has last seen a pin for each of these versions on a target."""
    return {as_pin(*version) for version in versions}.issubset(_of(status).seen)


def caveat(tx: Tx, place: Place, versions: Iterable[Version]) -> str:
    """Return the sentence to follow "held back" unless all these packages are pinned on the target."""
    packages = [version for version in versions if is_for_package_manager(version[0])]
    return "" if are_pinned(patch_status_store.find(tx, *place), packages) else ONLY_OURS


def remember(tx: Tx, place: Place, spec: PatchSpec, report: PatchReport | None) -> None:
    """Store the pins that a patch or a check has seen; one that has got as far as the inventory has looked."""
    if report is None or (report.pins is None and report.installed is None and not report.rolled_back):
        return
    if (status := patch_status_store.find(tx, *place)) is None:
        return
    before, pins = _of(status), Pins(sorted(report.pins or ()))
    if spec.mode == "apply" and spec.pins and not report.rolled_back:
        pins = replace(pins, ordered=spec.pins)
    elif pins.seen == before.seen:
        return
    if pins != before:
        patch_status_store.put(tx, replace(status, body={**status.body, pin_store.KEY: msgspec.to_builtins(pins)}))


def _of(status: Upkeep | None) -> Pins:
    return msgspec.convert((status and status.body.get(pin_store.KEY)) or {}, Pins)
