"""A stored end of Debian's paid support does not outlast the upgrade."""

from alembic import command

from nanny_ops.control.advisories.store import feed_store
from nanny_ops.control.db import schema
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import end_of_life_store


def test_only_the_paid_dates_of_debian_are_dropped(database: Database) -> None:
    ends = {("debian", "11"): "2031-06-30", ("debian", "12"): "2028-07-31", ("alpine", "3.22"): "2027-05-01"}
    database.write_now(lambda tx: feed_store.replace_ends(tx, ends))
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0058")
    schema.upgrade(database)
    assert database.read_now(end_of_life_store.fetched) == {
        "debian": {"12": "2028-07-31"},
        "alpine": {"3.22": "2027-05-01"},
    }
