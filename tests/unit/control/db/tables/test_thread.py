"""The tables of conversations."""

from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables import thread as thread_tables
from tests.unit.control.chat.site import answer, place
from tests.unit.control.cluster_site import TEAM


def test_conversations_are_deleted_with_their_team(database: Database) -> None:
    def count(tx: Tx) -> list[int]:
        tables = (thread_tables.threads, thread_tables.messages, thread_tables.runs)
        return [len(tx.connection.execute(table.select()).all()) for table in tables]

    answer(database, place(database))
    assert database.read_now(count) == [1, 2, 1]
    database.write_now(lambda tx: team_content_store.drop(tx, TEAM))
    assert database.read_now(count) == [0, 0, 0]
