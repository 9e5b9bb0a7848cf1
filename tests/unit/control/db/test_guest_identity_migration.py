"""A guest that was stored before it had signs keeps its exclusion and holds, and is recognised afterwards."""

from alembic import command
from sqlalchemy import update

from nanny_ops.control.db import schema
from nanny_ops.control.db.tables.proxmox import guests
from tests.unit.control.guests.test_recognition import EVERYTHING, Home


def test_migrated_word_stays_on_its_guest_and_follows_a_restore(database, now):
    home = Home(database, now, ["pve1"])
    home.put(101, "web", 1)
    home.put(104, "db", 4, "created")
    home.all_say()
    home.say_everything(104)
    old = home.guest(104)
    with database.engine.begin() as connection:
        config = schema._config()
        config.attributes["connection"] = connection
        command.downgrade(config, "0054")
        connection.execute(update(guests).values(exclusion=old.exclusion | {"mac_address": "", "was_gone": False}))
    schema.upgrade(database)
    home.all_say()
    assert home.word_on(104) == EVERYTHING
    assert home.notices() == []
    home.put(104, "blog", 5)
    home.put(114, "db", 4)
    home.all_say()
    assert home.guest(114).id == old.id
    assert home.word_on(114) == EVERYTHING
    assert home.word_on(104) == set()
