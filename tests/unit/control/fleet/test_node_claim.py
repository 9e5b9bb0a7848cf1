"""A second agent on a node: in a cluster, and outside one."""

from datetime import datetime, timedelta
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import agent_decision, node_claim, proxmox, selection
from nanny_ops.control.fleet import inventory as fleet_inventory
from nanny_ops.errors import Conflict
from nanny_ops.protocol.pve.proxmox import LxcReport, NodeReport
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import TICK, stamp
from tests.unit.control.fleet.site import REPORT
from tests.unit.control.fleet.test_data_handover import WHO, Alone

OLD, NEW = "agent-pve1", "agent-new"


class Node(Alone):
    """The node pve1, whose first agent has reported."""

    cluster: bool | None = None
    connected = False

    def arrive(self, hostname: str = "pve1") -> None:
        self.now += timedelta(seconds=1)
        self.enrol_again()
        self.database.write_now(lambda tx: agent_store.change(tx, NEW, hostname=hostname))

    def hear(self, agent_id: str, after: float = 1, **fields: Any) -> None:
        self.now += timedelta(seconds=after)
        body = self.report("pve1", cluster=self.cluster, at=stamp(self.now), **fields)
        agent, report = HostAgent(agent_id, team_store.DEFAULT, "pve1"), REPORT.validate_python(body)
        self.database.write_now(
            lambda tx: fleet_inventory.ingest(tx, agent, report, body, self.now, is_connected=lambda _: self.connected)
        )

    def sweep(self, after: float) -> None:
        self.now += timedelta(seconds=after)
        self.database.write_now(lambda tx: node_claim.sweep(tx, self.now))

    def runners(self) -> list[str]:
        """Return the agents that would get an order for the guest 101."""
        found = self.database.read_now(
            lambda tx: selection.choose(tx, team_store.DEFAULT, Select(vmids=[101]), Select(), start_stopped=False)
        )
        return sorted(target.agent.id for target in found.targets if target.agent)

    def flagged(self) -> list[str]:
        def refusal(key: str) -> str:
            return str(
                self.database.read_now(lambda tx: duplicate_service.refusal(tx, team_store.DEFAULT, key, self.now))
            )

        return list(filter(refusal, (OLD, NEW)))

    def logged(self, kind: str) -> list[Any]:
        return [one for one in self.database.read_now(lambda tx: event_store.after(tx, 0, 1000)) if one.kind == kind]

    def confirm(self) -> None:
        self.database.write_now(lambda tx: agent_decision.confirm(tx, WHO, NEW, self.now))


@pytest.fixture(params=[True, None], ids=["cluster", "alone"])
def node(request: pytest.FixtureRequest, database: Database, now: datetime) -> Node:
    made = Node(database, now)
    made.cluster = request.param
    made.hear(OLD)
    return made


def test_an_agent_on_another_host_gets_nothing_and_is_notified_once(node: Node) -> None:
    node.arrive("elsewhere")
    node.guests[101].status = "stopped"
    for _ in range(3):
        node.hear(NEW)
    assert (node.runners(), node.flagged(), node.stored()[101].status) == ([OLD], [NEW], "running")
    (told,) = node.logged("agent.duplicate")
    assert OLD in told.payload["record"]["detail"]["reason"]
    node.hear(NEW, after=7 * 86_400)
    assert node.flagged() == [NEW], "the holder's silence does not decide for the user"


def test_the_same_host_name_does_not_help_against_a_connected_agent(node: Node) -> None:
    node.connected = True
    node.arrive()
    node.hear(NEW)
    node.hear(NEW)
    assert (node.runners(), node.flagged()) == ([OLD], [])
    node.hear(OLD)
    assert (node.runners(), node.flagged()) == ([OLD], [NEW])


def test_a_holder_that_returns_gets_everything_back(node: Node) -> None:
    node.looks(OLD, "host", "lxc:101")
    ids = [row.id for row in node.rows()]
    node.arrive()
    node.hear(NEW, after=300)
    node.hear(NEW, after=300)
    assert (node.runners(), node.flagged()) == ([NEW], [])
    node.database.write_now(lambda tx: agent_store.change(tx, OLD, last_seen=node.now + TICK))  # by its metrics
    node.sweep(5)
    assert node.flagged() == [NEW]
    for agent_id in (OLD, NEW):
        node.hear(agent_id)
    assert (node.runners(), [row.id for row in node.rows()]) == ([OLD], ids)
    assert node.kept()[f"host {OLD}"].security == 1


def test_returning_former_agent_is_flagged_after_a_day(node: Node) -> None:
    node.arrive()
    node.hear(NEW, after=300)
    node.sweep(86_401)
    for agent_id in (NEW, OLD, NEW):
        node.hear(agent_id)
    assert (node.runners(), node.flagged()) == ([NEW], [OLD])


def test_reinstalled_node_takes_over_without_confirmation(node: Node) -> None:
    node.arrive()
    node.hear(NEW, after=61 if node.cluster is None else 1)  # without a root CA a lone node must miss two readings
    node.sweep(3600)
    assert (node.runners(), node.flagged(), node.logged("agent.duplicate")) == ([NEW], [], [])


def test_re_registered_daemon_takes_over_without_confirmation(node: Node) -> None:
    node.arrive()
    node.hear(OLD)
    node.hear(NEW)
    node.sweep(30)
    assert (node.runners(), node.logged("ask")) == ([OLD], [])
    node.sweep(30)
    assert [one.subject for one in node.logged("ask")] == [NEW]
    node.hear(NEW)
    node.hear(NEW)  # outside a cluster the guests follow with the second report
    assert (node.runners(), node.flagged(), node.logged("agent.duplicate")) == ([NEW], [], [])


@pytest.mark.parametrize(("revoked", "left"), [(OLD, NEW), (NEW, OLD)])
def test_revoking_one_claimant_gives_the_node_to_the_other(node: Node, revoked: str, left: str) -> None:
    node.arrive("elsewhere")
    node.hear(NEW)
    node.revoke(revoked)
    node.hear(left)
    assert (node.runners(), node.flagged(), len(node.rows())) == ([left], [], 2)


def test_both_claimants_can_be_confirmed_only_outside_a_cluster(node: Node) -> None:
    node.arrive("elsewhere")
    node.hear(NEW)
    if node.cluster:
        with pytest.raises(Conflict, match=f"agent revoke {OLD}"):
            node.confirm()
        assert node.flagged() == [NEW]
    else:
        node.confirm()
        for agent_id in (OLD, NEW, OLD, NEW):
            node.hear(agent_id)
        assert (node.runners(), node.flagged()) == ([NEW, OLD], [])


def test_per_object_reports_do_not_bypass_a_node_claim(database: Database, now: datetime) -> None:
    node = Node(database, now)
    node.hear(OLD)
    node.arrive("elsewhere")
    agent = HostAgent(NEW, team_store.DEFAULT, "elsewhere")
    host = NodeReport(name="pve1", node_id=0, ip="192.0.2.1", online=1, local=1, pve_version="")
    body = {"certificates": [{"file": "pve-root-ca.pem", "fingerprint": "AA:BB"}]}
    database.write_now(lambda tx: proxmox.ingest_node(tx, agent, host, body, node.now))
    guest = LxcReport(name="g", lxc_id="lxc/101", status="running", vmid=101, node="pve1")
    with pytest.raises(Conflict, match="Another agent"):
        database.write_now(lambda tx: proxmox.ingest_guest(tx, agent, guest, {}, node.now))
    assert (node.runners(), node.flagged()) == ([OLD], [NEW])
