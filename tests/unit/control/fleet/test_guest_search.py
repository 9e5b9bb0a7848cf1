"""Finding guests."""

from datetime import datetime

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from tests.unit.control.cluster_site import PERSON, TEAM, build


def test_search_combines_words_and_filters(database: Database, now: datetime) -> None:
    build(database, now)
    entries = database.read_now(lambda tx: guest_search.load(tx, PERSON, now))

    def names(**query: str) -> list[str]:
        return [entry.guest.name for entry in guest_search.find(entries, guest_search.GuestQuery(**query))]

    assert names(q=" WEB  pve2") == names(q="shop") == names(q="101") == ["web2"]
    assert names(tag="Web", cluster="lab") == ["web1", "web2"]
    assert names(tag="we") == names(cluster="other") == names(q="old") == names(updates="up_to_date") == []
    assert names(node="pve1", sort="name") == ["base", "db1", "vm1", "web1"]
    assert names(distribution="unknown") == ["vm1"]
    assert names(status="unknown") == ["dark"]
    assert "base" not in names(updates="unknown")
    assert guest_search.choices(entries, guest_search.GuestQuery(tag="gone"))["tag"] == ["db", "gone", "prod", "web"]


@pytest.mark.parametrize(("status", "distribution"), [("active", "alpine"), ("revoked", "debian")])
def test_deferred_rating_equals_a_full_load(database: Database, now: datetime, status: str, distribution: str) -> None:
    build(database, now)
    checked = PatchStatus("c1", "lxc:100", TEAM, now, agent_id="a1", body={"system": {"id": "alpine"}})
    database.write_now(lambda tx: (patch_status_store.put(tx, checked), agent_store.change(tx, "a1", status=status)))
    plain = database.read_now(lambda tx: guest_search.load(tx, PERSON, now, rated=False))
    assert (plain[0].distribution, plain[0].updates) == (distribution, "unknown")
    rated = database.read_now(lambda tx: guest_search.load(tx, PERSON, now))
    assert database.read_now(lambda tx: guest_search.rate(tx, plain, now)) == rated
