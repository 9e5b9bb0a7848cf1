"""A schedule from before backups expired keeps them; one that was stored since then is as it was."""

from datetime import datetime

import pytest
from alembic import command
from sqlalchemy import select, update

from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.schedule import schedules
from tests.fakes.packaged_fleet import PackagedFleet
from tests.support.careful import POLICY


@pytest.mark.parametrize("is_older", [True, False])
def test_only_the_backups_of_an_older_schedule_outlast_their_expiry(
    database: Database, now: datetime, is_older: bool
) -> None:
    fleet = PackagedFleet(database, now, {"only": ["app"]})
    fleet.guests["only"].has_snapshots = False
    fleet.schedule(policy=POLICY | {"backup_storage": "local"})
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0051")
        request = connection.execute(select(schedules.c.request)).scalar_one()
        if is_older:
            del request["halt_on"]
        connection.execute(update(schedules).values(request=request))
    schema.upgrade(database)
    for _ in range(2):
        fleet.publish("app")
        fleet.night()
    fleet.night()
    assert (fleet.pending(), len(fleet.guests["only"].kept)) == ({}, 2 if is_older else 0)
