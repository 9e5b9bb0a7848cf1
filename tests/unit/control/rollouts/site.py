"""Three nodes with six containers in virtual time."""

from datetime import datetime

from nanny_ops.control.db.database import Database
from tests.fakes.simulated_fleet import SimulatedFleet

GUESTS = {"test": "canary", "web1": "service-web", "web2": "service-web", "db": "", "mail": "", "wiki": ""}
CANARY = [{"tags": ["canary"]}]
ONE_BY_ONE = [{"concurrency": 1}]


def build(database: Database, now: datetime) -> SimulatedFleet:
    fleet = SimulatedFleet(database, now)
    fleet.add_cluster("lab", ["pve1", "pve2", "pve3"], GUESTS)
    return fleet
