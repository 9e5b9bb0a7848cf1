"""How soon a dead node is noticed, with agents that read Proxmox VE only when they are asked."""

from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import node_watch
from nanny_ops.control.fleet.store import node_watch_store
from tests.unit.control.fleet.site import Site


class Watched(Site):
    """Each agent reports the cluster only if the last answer has told it to, as the real one does."""

    def __init__(self, database: Database, now: datetime) -> None:
        super().__init__(database, now)
        self.reports_cluster = {node: self.says(node).reports_cluster for node in self.nodes}
        self.mute, self.asked = set[str](), list[str]()
        self.beat()
        self._seq = database.read_now(event_store.last_seq)

    def beat(self) -> None:
        for node in set(self.nodes) - self.dead - self.mute:
            key, values = self.agents[node].id, {"last_seen": self.now}
            self.database.write_now(lambda tx, key=key, values=values: agent_store.change(tx, key, **values))

    def read(self, node: str) -> None:
        self.now -= timedelta(seconds=59)  # `says` takes a minute
        self.reports_cluster[node] = self.says(node, cluster=self.reports_cluster[node]).reports_cluster

    def run(self, seconds: int) -> list[str]:
        """Return the events of the fleet in this time."""
        told, end = [], self.now + timedelta(seconds=seconds - node_watch.INTERVAL)
        while self.now < end:
            self.now += timedelta(seconds=node_watch.INTERVAL)
            self.beat()
            self.database.write_now(lambda tx: node_watch.ask(tx, self.now))
            while found := self.database.read_now(lambda tx: event_store.after(tx, self._seq, 1)):
                self._seq = found[0].seq
                if found[0].kind == "ask":
                    self.asked.append(found[0].subject.removeprefix("agent-"))
                    self.read(self.asked[-1])
                else:
                    told.append(f"{found[0].kind} {found[0].payload['record']['name']}")
        return told


@pytest.fixture
def site(database: Database, now: datetime) -> Watched:
    return Watched(database, now)


@pytest.mark.parametrize("node", ["pve1", "pve2"], ids=["the reporter", "another node"])
def test_a_dead_node_is_reported_within_two_minutes_and_so_is_its_return(site: Watched, node: str) -> None:
    assert (site.run(120), site.asked) == ([], [])
    site.dead.add(node)
    assert site.run(105) == [f"node.offline {node}"]
    site.asked.clear()
    assert (site.run(300), site.asked) == ([], [])
    site.dead.clear()
    site.read(node)
    assert site.run(45) == [f"node.online {node}"]


def test_stopped_agent_is_not_a_dead_node_and_causes_few_polls(site: Watched) -> None:
    site.mute.add("pve1")
    assert site.run(600) == []
    assert 2 <= len(site.asked) <= 5


def test_a_cluster_is_read_only_while_one_of_its_nodes_is_in_doubt(site: Watched) -> None:
    def members() -> int:
        limits = site.now - node_watch.SILENCE, site.now
        return len(site.database.read_now(lambda tx: node_watch_store.members_in_doubt(tx, *limits)))

    site.run(120)
    assert members() == 0
    site.mute.add("pve1")
    site.run(120)
    assert members() == len(site.nodes)


class Split(Watched):
    """A cluster whose nodes see only those in their own partition; a partition of two nodes has quorum."""

    partitions: tuple[set[str], ...] = ({"pve1", "pve2", "pve3"},)

    def report(self, node: str, **how: Any) -> dict[str, Any]:
        own, dead = next(nodes for nodes in self.partitions if node in nodes), self.dead
        self.dead, self.quorate = set(self.nodes) - own, int(len(own) > 1)
        body = super().report(node, **how)
        self.dead = dead
        return body


def test_a_reporter_that_leaves_the_cluster_is_reported_as_the_offline_node(database: Database, now: datetime) -> None:
    site = Split(database, now)
    site.partitions = ({"pve1"}, {"pve2", "pve3"})
    site.read("pve1")
    assert site.run(300) == ["node.offline pve1"]
    site.read("pve1")
    assert site.run(120) == []
    site.partitions = Split.partitions
    site.read("pve1")
    assert site.run(120) == ["node.online pve1"]


def test_quorum_is_reported_as_lost_after_a_minute_if_no_agent_has_it(database: Database, now: datetime) -> None:
    site = Split(database, now)
    site.partitions = ({"pve1"}, {"pve2"}, {"pve3"})
    site.read("pve1")
    assert site.run(45) == []
    assert "quorum.lost lab" in site.run(60)


def test_quorum_is_reported_as_lost_at_once_if_the_other_agents_are_silent(database: Database, now: datetime) -> None:
    site = Split(database, now)
    site.partitions, site.dead = ({"pve1"},), {"pve2", "pve3"}
    site.now += timedelta(minutes=1)
    site.read("pve1")
    assert sorted(kind for kind, _ in site.events()) == ["node.offline", "node.offline", "quorum.lost"]


def test_an_agent_with_quorum_that_answers_late_still_replaces_the_reporter(database: Database, now: datetime) -> None:
    site = Split(database, now)
    site.partitions = ({"pve1"}, {"pve2", "pve3"})
    site.now += timedelta(minutes=1)
    site.read("pve1")
    assert ("quorum.lost", "cluster/lab") in site.events()
    for node in ("pve2", "pve2", "pve1"):
        site.read(node)
    assert ("quorum.regained", "cluster/lab") in site.events()
    assert {name: node.online for name, node in site.stored_nodes().items()} == {"pve1": 0, "pve2": 1, "pve3": 1}
