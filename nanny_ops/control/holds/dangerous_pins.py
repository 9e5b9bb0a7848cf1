"""Warnings on targets where a full upgrade would remove packages, because a later update conflicts with our pins."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import naming
from nanny_ops.control.holds import pinning, unheld_pins


class DangerousPins(NamedTuple):
    """The warning for one target; ``advice`` has the cause and the command."""

    title: str
    advice: str


def dangerous_pins_of_teams(tx: Tx, teams: Collection[str]) -> list[DangerousPins]:
    """Return a warning for each target whose last dry run has found such a conflict."""
    return [one for team_id in teams for one in _of_team(tx, team_id)]


def _of_team(tx: Tx, team_id: str) -> Iterator[DangerousPins]:
    for target in unheld_pins.targets_with_pins(tx, team_id):
        if packages := pinning.at(tx, target.place).endangered:
            named = naming.of_target(tx, team_id, target.place, target.name)
            yield DangerousPins(
                f"{target.name}: 'apt-get dist-upgrade' would remove {packages}",
                "A new update conflicts with the apt pins of nanny-ops. "
                f"To pin that update too, run 'nanny-ops patch {named}'.",
            )
