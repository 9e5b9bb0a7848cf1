"""The holds that exist at the upgrade are pinned, unless their user is only an operator."""

from alembic import command

from nanny_ops.control.accounts import users
from nanny_ops.control.db import schema
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage
from tests.fakes.simulated_fleet import TEAM


def test_existing_holds_of_admins_and_deleted_users_count_as_an_admins(database, now):
    def fill(tx):
        holders = {"deleted": "user-gone"}
        for name, role, team_id in (("root", "admin", ""), ("admin", "admin", TEAM), ("operator", "operator", TEAM)):
            holders[name] = users.add(tx, f"{name}@example.org", role, "x", now, team_id=team_id).id
        for name, user in holders.items():
            hold_store.add(tx, HeldPackage(name, TEAM, "fleet", "", name, "Not yet.", user, now))

    database.write_now(fill)
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0064")
    schema.upgrade(database)
    found = database.read_now(lambda tx: hold_store.active(tx, TEAM, now))
    assert {row.id: row.by_admin for row in found} == {"root": True, "admin": True, "deleted": True, "operator": False}
