"""Where the stream of a chat begins."""

from datetime import timedelta

from nanny_ops.control.chat import chat
from nanny_ops.control.chat.store import run_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.orders.store.retention_store import drop
from nanny_ops.protocol.documents.chat import ChatSession
from tests.unit.control.chat.site import answer, claim, place
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.sqlite_store import NOW


def replayed(database: Database, seconds: int, last_seen: int | None = None) -> tuple[set[str], bool]:
    now = NOW + timedelta(seconds=seconds)
    start, has_gap = database.read_now(lambda tx: chat.start_of_stream(tx, PERSON, "c", last_seen, now))
    return {event.run_id for event in database.read_now(lambda tx: run_store.events_after(tx, start, 99))}, has_gap


def test_only_a_recent_or_unfinished_turn_is_repeated(database: Database) -> None:
    first = answer(database, place(database, chat_id="c"))
    assert (replayed(database, 29), replayed(database, 31)) == (({first.key}, False), (set(), False))
    second = place(database, chat_id="c")
    database.write_now(lambda tx: claim(tx, second))
    assert replayed(database, 1) == replayed(database, 999) == ({second.key}, False)


def test_deleted_events_are_a_gap_and_their_messages_stay(database: Database) -> None:
    first, second = (answer(database, place(database, chat_id="c")) for _ in range(2))
    [seen] = database.read_now(lambda tx: run_store.events_after(tx, 0, 1))
    assert replayed(database, 99, seen.seq) == ({first.key, second.key}, False)
    database.write_now(lambda tx: drop(tx, [first.id]))
    assert replayed(database, 99, seen.seq) == ({second.key}, True)
    session: ChatSession = database.read_now(lambda tx: chat.session(tx, PERSON, "c"))
    assert [message.tools_used for message in session.messages] == [None, [], None, []]
