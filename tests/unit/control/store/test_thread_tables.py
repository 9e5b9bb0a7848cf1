"""The tables of conversations."""

from nanny_ops.control.store import team_content, thread_tables
from nanny_ops.control.store.database import Database, Tx
from tests.unit.control.services.batch_site import TEAM
from tests.unit.control.services.conversation_site import answer, place


def test_conversations_are_deleted_with_their_team(database: Database) -> None:
    def count(tx: Tx) -> list[int]:
        tables = (thread_tables.threads, thread_tables.messages, thread_tables.runs)
        return [len(tx.connection.execute(table.select()).all()) for table in tables]

    answer(database, place(database))
    assert database.read_now(count) == [1, 2, 1]
    database.write_now(lambda tx: team_content.drop(tx, TEAM))
    assert database.read_now(count) == [0, 0, 0]
