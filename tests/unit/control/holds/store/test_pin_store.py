"""The stored pins are read for one team at a time."""

from datetime import datetime

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.holds.store import pin_store

PINS = {
    "seen": {"seen": ["app=2"], "holds": {}},
    "lost": {"seen": [], "lost": ["app=2"], "holds": {}},
    "holds": {"seen": [], "holds": {"app": True}},
    "empty": {"seen": [], "lost": [], "holds": {}},
    "unchecked": None,
}


@pytest.mark.safeguard
def test_a_team_has_the_pins_of_its_own_targets_even_if_they_are_lost(database: Database, now: datetime) -> None:
    def write(tx: Tx) -> None:
        for name, pins in PINS.items():
            team_store.add(tx, name, name, now)
            patch_status_store.put(tx, PatchStatus(name, "lxc:100", name, body={"pins": pins} if pins else {}))

    database.write_now(write)
    assert sorted(database.read_now(pin_store.teams)) == ["holds", "lost", "seen"]
    for name, pins in PINS.items():
        found = database.read_now(lambda tx, name=name: (pin_store.seen(tx, name), pin_store.with_systems(tx, name)))
        place = (name, "lxc:100")
        assert found == ({place: {"app=2"}} if name == "seen" else {}, {place: (pins or {}, "")})
