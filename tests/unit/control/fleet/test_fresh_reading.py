"""Whether what is stored of a guest is from a reading after some moment, whatever the clocks of the nodes say."""

from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import fresh_reading, selection
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import stamp
from tests.unit.control.fleet.site import Site

HOUR = timedelta(hours=1)


@pytest.fixture
def cluster(database: Database, now: datetime) -> Site:
    """Return two nodes whose agents answer questions; guest 101 runs on the second."""
    site = Site(database, now, ("pve1", "pve2"))
    site.add(101, "pve2")
    site.all_say()
    site.all_say()
    return site


def is_fresh(site: Site, since: datetime) -> bool:
    scope = site.stored()[101].scope
    return site.database.read_now(lambda tx: fresh_reading.read_since(tx, scope, 101, since))


def asked(site: Site) -> list[str]:
    events = site.database.read_now(lambda tx: event_store.after(tx, 0, 1000))
    return [event.subject for event in events if event.kind == "ask"]


def test_only_a_reading_of_the_guests_own_node_that_began_later_is_fresh(cluster: Site) -> None:
    since = cluster.now + timedelta(seconds=1)
    cluster.says("pve2", age_ms=80_000)
    assert not is_fresh(cluster, since)
    cluster.says("pve1", age_ms=200)
    assert not is_fresh(cluster, since)
    cluster.says("pve2", age_ms=200)
    assert is_fresh(cluster, since)


def test_a_guest_that_has_moved_is_fresh_only_once_its_new_node_has_it(cluster: Site) -> None:
    since = cluster.now + timedelta(seconds=1)
    cluster.guests[101].node = "pve1"
    alive = cluster.now + timedelta(minutes=1)  # else the old node counts as dead, and is not waited for
    cluster.database.write_now(lambda tx: agent_store.change(tx, "agent-pve2", last_seen=alive))
    cluster.says("pve1", age_ms=200)
    cluster.says("pve2", age_ms=200)
    assert not is_fresh(cluster, since)
    assert asked(cluster) == ["agent-pve2", "agent-pve1"]
    # The clock of the new node is an hour behind.
    cluster.says("pve1", age_ms=200, at=stamp(cluster.now - HOUR))
    assert cluster.stored()[101].node == "pve1"
    assert is_fresh(cluster, since)


def test_a_reading_counts_after_the_clock_of_its_node_was_set_back(cluster: Site) -> None:
    cluster.guests[101].status = "stopped"
    cluster.says("pve2", age_ms=200, at=stamp(cluster.now - HOUR))
    assert cluster.stored()[101].status == "stopped"


def test_a_reading_counts_after_the_clock_of_the_control_plane_was_set_back(cluster: Site) -> None:
    cluster.guests[101].status = "stopped"
    at = stamp(cluster.now + timedelta(minutes=1))
    cluster.now -= HOUR
    cluster.says("pve2", at=at)
    assert cluster.stored()[101].status == "stopped"


def test_agents_are_not_asked_again_at_once(cluster: Site) -> None:
    scope = cluster.stored()[101].scope
    for seconds in (0, 1, 6):
        now = cluster.now + timedelta(seconds=seconds)
        cluster.database.write_now(lambda tx, now=now: fresh_reading.ask(tx, DEFAULT, scope, now))
    assert asked(cluster).count("agent-pve2") == 2


async def test_an_agent_that_does_not_answer_is_waited_for_only_so_long(cluster: Site) -> None:
    later = cluster.now + timedelta(seconds=1)
    await fresh_reading.ask_and_wait(cluster.database, lambda: later, ["agent-pve2"], 0.2)
    assert asked(cluster) == ["agent-pve2"]


def test_without_pvestatd_a_running_guest_stays_a_target_and_no_other_is_called_stopped(cluster: Site) -> None:
    cluster.add(102, "pve2", status="stopped")
    cluster.says("pve2")
    for guest in cluster.guests.values():
        guest.status = "unknown"
    cluster.says("pve2")
    chosen = cluster.database.read_now(
        lambda tx: selection.choose(tx, DEFAULT, Select(), Select(), start_stopped=False)
    )
    assert [target.name for target in chosen.targets] == ["g101"]
    (left_out,) = chosen.skipped
    assert left_out.why == "unknown"
    assert "pvestatd on pve2" in left_out.reason
