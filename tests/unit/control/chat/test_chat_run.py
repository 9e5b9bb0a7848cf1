"""The rights of a run, and what its team learns."""

from dataclasses import replace

import pytest

from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.chat import chat_run
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import teams
from nanny_ops.control.orders import jobs
from nanny_ops.errors import Forbidden, RunFailed
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.chat.site import add_person, claim, place
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.sqlite_store import NOW


def test_a_run_has_no_more_rights_than_its_request_and_its_owner(database: Database) -> None:
    person = add_person(database)
    run = place(database, replace(person, scopes={"read"}))
    order = database.write_now(lambda tx: claim(tx, run))
    database.write_now(lambda tx: tx.connection.execute(teams.insert().values(id="team-b", name="b", created_at=EPOCH)))
    database.write_now(lambda tx: user_store.change(tx, person.id, is_admin=True))
    asker = database.read_now(lambda tx: chat_run.get_owner(tx, order))
    assert (list(asker.teams), asker.scopes, asker.is_admin) == ([TEAM], {"read"}, False)
    database.write_now(lambda tx: user_store.change(tx, person.id, disabled=True))
    with pytest.raises(Forbidden, match="disabled"):
        database.read_now(lambda tx: chat_run.get_owner(tx, order))


def test_only_the_owner_reads_why_a_run_failed(database: Database) -> None:
    run = place(database)
    order = database.write_now(lambda tx: claim(tx, run))
    assert [item.id for item in database.read_now(lambda tx: chat_run.live(tx, PERSON))] == [run.id]
    assert "private" not in database.write_now(lambda tx: jobs.finish(tx, order, RunFailed("private"), NOW)).reason
    with pytest.raises(RunFailed, match="private"):
        chat_run.to_answer(database.read_now(lambda tx: chat_run.get(tx, PERSON, run.key)), NOW)
