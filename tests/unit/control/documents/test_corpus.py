"""Full-text search on both databases."""

from datetime import datetime

import pytest

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.admin.store import team_content_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.documents import corpus
from nanny_ops.protocol.documents.corpus import CorpusRequest
from nanny_ops.protocol.text.clock import EPOCH
from tests.unit.control.cluster_site import TEAM

ADMIN = Person("user-1", "admin@example.com", "", is_admin=False, roles={TEAM: "admin"})
TEXTS = (
    "# Pool\npool pool pool",
    "# Both\nScrubbing the pool takes a long time on large disks.",
    "# Other\nEdit /etc/resolv.conf <nameserver> für das Café. 磁盘已满 Диск",
)


@pytest.fixture(autouse=True)
def notes(database: Database, now: datetime) -> None:
    def fill(tx: Tx) -> None:
        corpus.create(tx, ADMIN, CorpusRequest(name="Notes"), now)
        for text in TEXTS:
            corpus.add_document(tx, ADMIN, "notes", corpus.read_upload(text.encode()), now)

    database.write_now(fill)


def titles(database: Database, question: str, team: str = TEAM) -> list[str]:
    return [hit.title for hit in database.read_now(lambda tx: corpus.search(tx, [team], question))]


def test_passages_with_all_words_come_first(database: Database) -> None:
    assert titles(database, "How do I scrub pools?") == ["Both", "Pool"]
    assert titles(database, "pool", "team-other") == []


def test_both_databases_split_words_alike(database: Database) -> None:
    for question in ("resolv.conf", "nameserver", "CAFE", "磁盘", "диск"):
        assert titles(database, question) == ["Other"], question


def test_search_tolerates_query_syntax_and_invalid_characters(database: Database) -> None:
    for noise in ('"', "*", "NEAR(", "-", "text_words:", "' OR 1=1 --", "& | ! <->", "\0", "\ud800", "\\", "x" * 9000):
        assert titles(database, f"{noise} scrub {noise}") == ["Both"]
        assert titles(database, noise) == []


def test_deleted_documents_leave_the_index(database: Database, now: datetime) -> None:
    database.write_now(lambda tx: corpus.remove(tx, ADMIN, "notes", now))
    database.write_now(lambda tx: corpus.create(tx, ADMIN, CorpusRequest(name="Notes"), now))
    database.write_now(lambda tx: corpus.add_document(tx, ADMIN, "notes", corpus.read_upload(b"fresh"), now))
    assert (titles(database, "pool"), titles(database, "fresh")) == ([], ["fresh"])


def test_corpora_are_counted_and_deleted_with_their_team(database: Database) -> None:
    assert database.read_now(lambda tx: team_content_store.count(tx, TEAM, EPOCH)) == {"corpora": 1}
    database.write_now(lambda tx: team_content_store.drop(tx, TEAM))
    assert titles(database, "pool") == []
