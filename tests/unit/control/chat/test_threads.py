"""Who reads a thread, and how long it stays."""

from dataclasses import replace
from datetime import timedelta

import pytest

from nanny_ops.control.admin import retention
from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.chat import threads
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.tables.core import teams
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Forbidden
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.thread import ThreadRequest
from tests.unit.control.chat.site import SETTINGS, add_person, answer, place
from tests.unit.control.cluster_site import PERSON, TEAM
from tests.unit.control.sqlite_store import NOW


def test_a_reader_needs_every_team_of_a_thread_that_still_exists(database: Database) -> None:
    database.write_now(lambda tx: tx.connection.execute(teams.insert().values(id="team-b", name="b", created_at=EPOCH)))
    run = place(database, chat_id="c")
    place(database, replace(PERSON, roles={TEAM: "operator", "team-b": "viewer"}), chat_id="c")
    with pytest.raises(Forbidden, match="no access"):
        database.read_now(lambda tx: threads.get(tx, PERSON, run.thread_id))
    assert database.read_now(lambda tx: (threads.newest(tx, PERSON), threads.of_chat(tx, PERSON, "c"))) == (None, None)
    database.write_now(lambda tx: team_content_store.drop(tx, "team-b"))
    assert database.read_now(lambda tx: threads.get(tx, PERSON, run.thread_id)).message_count == 2


def test_user_without_a_team_cannot_create_a_thread(database: Database) -> None:
    with pytest.raises(Forbidden, match="no team"):
        database.write_now(lambda tx: threads.create(tx, replace(PERSON, roles={}), ThreadRequest(), NOW))


def test_old_threads_and_those_of_removed_accounts_are_deleted(database: Database) -> None:
    person, later = add_person(database), NOW + timedelta(days=SETTINGS.operation_retention_days + 1)
    answer(database, place(database, person))
    answer(database, place(database, PERSON, later))
    kept = answer(database, place(database, person, later), content="a\0b")
    database.write_now(lambda tx: retention.delete_old(tx, SETTINGS, later))
    assert [order.id for order in database.read_now(lambda tx: order_store.page(tx, "run", [TEAM], 9, 0))[0]] == [
        kept.id
    ]
    [last] = database.read_now(lambda tx: threads.history(tx, person, kept.thread_id, 1))
    assert last.content == "a\N{REPLACEMENT CHARACTER}b"
