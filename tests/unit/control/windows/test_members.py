"""A window names only guests of its own team, each without doubt."""

from datetime import datetime
from typing import Any

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import inventory_store
from nanny_ops.control.windows import members
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.window import WindowRequest
from tests.unit.control import cluster_site
from tests.unit.control.cluster_site import TEAM, guest

pytestmark = [pytest.mark.safeguard, pytest.mark.usefixtures("guests")]


@pytest.fixture
def guests(database: Database, now: datetime) -> None:
    """Beside those of ``cluster_site``, there are a second web2 and a guest of another team."""

    def write(tx: Tx) -> None:
        team_store.add(tx, "other", "other", now)
        foreign = guest(201, "foreign", "pve9", now, team_id="other", scope="c2", cluster_pk=None)
        inventory_store.add_guests(tx, [guest(200, "web2", "pve1", now), foreign])

    cluster_site.build(database, now)
    database.write_now(write)


def test_a_word_must_name_one_present_guest_of_the_team_and_a_guest_that_is_gone_stays(database: Database) -> None:
    def ids(*words: str) -> list[str]:
        return database.read_now(lambda tx: members.ids_of(tx, TEAM, words, ["guest-103", "guest-106"]))

    assert ids("web1", "102", "guest-200", "100") == ["guest-103", "guest-100", "guest-102", "guest-200"]
    for word in ("web2", "foreign", "old", "base", "web"):
        with pytest.raises(ValidationFailed):
            ids("web1", word)
    window = WindowRequest(name="own", team_id=TEAM, guest_ids=["guest-100", "guest-200", "guest-201"])
    assert database.read_now(lambda tx: members.names_of(tx, window)) == ["guest-200", "web1"]


def test_a_new_guest_or_tag_that_cannot_exist_in_the_team_is_refused(database: Database) -> None:
    def check(**fields: Any) -> None:
        old = WindowRequest(name="own", guest_ids=["purged"])
        database.read_now(lambda tx: members.check(tx, TEAM, WindowRequest(name="own", **fields), old))

    check(guest_ids=["purged", "guest-100"], tags=["Web"])
    for fields in ({"guest_ids": ["guest-100", "guest-201"]}, {"guest_ids": ["100"]}, {"tags": ["web", "a;b"]}):
        with pytest.raises(ValidationFailed):
            check(**fields)
