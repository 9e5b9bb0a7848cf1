"""The security fixes that an admin's rollback or downgrade has undone; no patch installs them unless released."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import searches
from nanny_ops.control.guest_state.attempt import Machines
from nanny_ops.control.guest_state.store import Machine
from nanny_ops.control.holds.interface import ChosenHolds, Suspects
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.update_status.store.offered_store import Version


@dataclass(frozen=True)
class UndoneFixes:
    """Those of one machine; ``at`` is when the rollback was noticed."""

    machine: Machine
    versions: list[Version]
    at: datetime
    downgraded: list[Version]


def find(tx: Tx, team_ids: Iterable[str], machines: Machines, holds: ChosenHolds) -> Iterator[UndoneFixes]:
    """Yield those of some teams, without the packages that the admin holds by choice or that a search is testing."""
    for team_id in team_ids:
        histories = {place: own for place, own in Suspects.of_team(tx, team_id).histories.items() if own.undone}
        pending = package_store.pending_named(
            tx, team_id, {name for own in histories.values() for name, _ in own.undone}
        )
        for place, own in histories.items():
            if (machine := machines.by_place.get(place)) is None:
                continue
            chosen = holds.by_id[machine.id].security if machine.id in holds.by_id else ()
            fixes = {(row.name, row.candidate) for row in pending.get(place, []) if row.security}
            if search := searches.in_progress(tx, team_id).get(place):
                fixes -= search.versions
            if versions := [one for one in own.undone if one in fixes and one[0] not in chosen]:
                yield UndoneFixes(machine, versions, own.undone_at, own.downgraded)
