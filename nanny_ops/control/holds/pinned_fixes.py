"""The security updates that a pin keeps from a target's own package manager, although they are not confirmed as faulty.

Results, messages and run reports all get their sentences here.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import held_versions
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.holds import pinning, skips, unheld_pins
from nanny_ops.control.holds.suspects import Suspects
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.offered_store import Version
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.pins import as_pin


@dataclass(frozen=True)
class PinnedFixes:
    """The pinned security updates of one target, and sentences on how to remove their pins."""

    target: Candidate
    versions: list[Version]
    remedy: Advice


def pinned_fixes_fact(targets: str, updates: str) -> str:
    """Return the statement on some targets and their pinned updates, without a full stop."""
    return f"Security updates pinned on {targets}, and not confirmed as faulty: {updates}"


def pinned_fixes_of_team(tx: Tx, team_id: str) -> list[PinnedFixes]:
    """Return them for all targets of a team, including excluded and stopped guests."""
    return tx.found(("pinned fixes", team_id), lambda: list(_find(tx, team_id)))


def describe_pinned_fixes(tx: Tx, team_id: str, place: TargetId, among: Collection[str] | None = None) -> str:
    """Return the sentences for one target; empty if it has no such pin, or none that is ``among`` the given pins."""
    if not pinning.at(tx, place).seen:
        return ""
    for one in pinned_fixes_of_team(tx, team_id):
        if one.target.place == place and (among is None or any(as_pin(*fix) in among for fix in one.versions)):
            return f"{pinned_fixes_fact(one.target.name, held_versions.describe(one.versions))}. {one.remedy}"
    return ""


def _find(tx: Tx, team_id: str) -> Iterator[PinnedFixes]:
    if not (targets := unheld_pins.targets_with_pins(tx, team_id)):
        return
    pins = {target.place: set(pinning.at(tx, target.place).seen) for target in targets}
    pending = package_store.pending_named(tx, team_id, {pin.split("=")[0] for some in pins.values() for pin in some})
    suspects = Suspects.of_team(tx, team_id)
    unheld = {one.target.place: one for one in unheld_pins.unheld_pins_of_teams(tx, [team_id])}
    for target in targets:
        fixes = {(row.name, row.candidate) for row in pending.get(target.place, ()) if row.security}
        pinned = sorted(one for one in fixes if as_pin(*one) in pins[target.place])
        if versions := [one for one in pinned if not _is_confirmed(suspects, one)]:
            yield PinnedFixes(target, versions, _remedy(tx, team_id, target, versions, unheld.get(target.place)))


def _is_confirmed(suspects: Suspects, version: Version) -> bool:
    return any(own.proof_of(version) not in ("suspected", "undecided") for own in suspects.versions.get(version, ()))


def _remedy(
    tx: Tx, team_id: str, target: Candidate, versions: list[Version], unheld: unheld_pins.UnheldPins | None
) -> Advice:
    free = [one for one in versions if unheld and one[0] in unheld.packages]
    step = unheld.remedy if unheld and free else ""
    if held := skips.of(tx, team_id, target.place).among([one for one in versions if one not in free]):
        named = naming.of_target(tx, team_id, target.place, target.name)
        release = held_versions.release_action(held[:1], "--guest" if target.guest else "--host", named)
        return Advice.of(f"{step} The pin of a held update is removed with its hold: ".lstrip(), release)
    return Advice.of(step or unheld_pins.ENDS_WITH_OTHER_HOLD)
