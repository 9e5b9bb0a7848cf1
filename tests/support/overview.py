"""The overview of a simulated fleet."""

from typing import Any

from nanny_ops.control.activity import overview
from nanny_ops.control.settings import Settings
from tests.fakes.simulated_fleet import PERSON, SimulatedFleet


def overview_of(fleet: SimulatedFleet, **settings: Any) -> overview.Overview:
    return fleet.database.read_now(lambda tx: overview.load(tx, PERSON, Settings(**settings), fleet.now))
