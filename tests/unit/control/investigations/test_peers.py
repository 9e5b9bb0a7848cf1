"""An investigation follows a failed connection to the other machine, on the cluster of ``cluster_site``."""

import asyncio
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest

from nanny_ops.cli.terminal.diagnosis_view import render
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import team_store, user_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.investigations import investigator, peer_findings, peers, trigger
from nanny_ops.control.investigations import kind as investigation_kind
from nanny_ops.control.investigations.investigator import Turn
from nanny_ops.control.investigations.model import Decision
from nanny_ops.control.investigations.planner import Planner
from nanny_ops.control.investigations.transcripts import Transcript
from nanny_ops.control.notifications.texts.diagnosis import of_investigation
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Conflict
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, Endpoint, PlanStep
from nanny_ops.protocol.investigation import Investigation, InvestigationReport, InvestigationRequest
from nanny_ops.protocol.operation import ENDED
from tests.support.waiting import TIME_LIMIT
from tests.unit.control.cluster_site import PERSON, TEAM, guest
from tests.unit.control.investigations.site import AGENT, Site

RESTART = PlanStep(text="Restart shop.service.", action="service_restart", argument="shop.service")
FAILED = Cause(rule="service-failed", title="shop.service has failed", confidence="High", plan=[RESTART])


def cannot_reach(host: str) -> Cause:
    endpoint = Endpoint(host=host, port=8080)
    return Cause(rule="peer-unreachable", title=f"It cannot reach {host}", confidence="Medium", unreachable=endpoint)


def found(*causes: Cause, **more: Any) -> Diagnosis:
    title = f"{causes[0].title}." if causes else "No cause found."
    return Diagnosis(root_cause=title, resolution_plan="Look.", confidence="Medium", causes=list(causes), **more)


class Cluster:
    """Guests 200 to 206 at 192.0.2.VMID, on both nodes, whose rules find what ``findings`` says."""

    def __init__(self, site: Site) -> None:
        self.site, self.findings = site, dict[str, Diagnosis]()
        site.write(self._add)

    def _add(self, tx: Tx) -> None:
        now = self.site.now
        user_store.add(tx, user_store.User(PERSON.id, PERSON.email, "op", "", False, False, now, now))
        team_store.join(tx, PERSON.id, TEAM, "operator")
        agent_store.change(tx, "a1", all_ips=["192.0.2.1"])
        agent_store.change(tx, "a2", all_ips=["192.0.2.2"])
        rows = [self._guest(vmid, f"pve{vmid % 2 + 1}") for vmid in range(200, 207)]
        rows += [self._guest(210, "pve1", status="stopped"), self._guest(211, "pve3"), self._guest(212, "pve1")]
        rows += [replace(self._guest(213, "pve1"), body=rows[-1].body), self._guest(214, "pve1", scope="c2")]
        inventory_store.add_guests(tx, rows)

    def _guest(self, vmid: int, node: str, **more: Any) -> proxmox_store.Guest:
        return guest(vmid, f"g{vmid}", node, self.site.now, body={"addresses": [f"192.0.2.{vmid}"]}, **more)

    def start(self, key: str = "") -> tuple[str, asyncio.Task[Any]]:
        key = key or self.site.place(vmid=200)
        return key, asyncio.create_task(self.site.turn(key))

    def open_peers(self) -> list[StoredOrder]:
        orders = [one for one in self.site.orders("investigation") if one.status not in ENDED]
        return [one for one in orders if investigation_kind.spec_of(one).peer_of]

    async def next_peer(self, first: asyncio.Task[Any]) -> StoredOrder | None:
        async with asyncio.timeout(TIME_LIMIT):
            while not first.done() and not self.open_peers():
                await asyncio.wait([first], timeout=0.002)
        return next(iter(self.open_peers()), None)

    async def run(self, key: str = "") -> Investigation:
        key, first = self.start(key)
        while order := await self.next_peer(first):
            await self.site.investigator.run_turn(HostAgent(order.agent_id, TEAM, ""), order.id, Turn("Debian", 0))
        await first
        return self.site.get(key)


@pytest.fixture
def cluster(site: Site, monkeypatch: pytest.MonkeyPatch) -> Cluster:
    made = Cluster(site)

    async def decide(_: Planner, transcript: Transcript) -> Decision:
        return Decision(made.findings.get(transcript.order.target, found()))

    monkeypatch.setattr(Planner, "decide", decide)
    monkeypatch.setattr(investigator, "PEER_INTERVAL", 0.002)
    made.findings = {"lxc:200": found(cannot_reach("192.0.2.201")), "lxc:201": found(FAILED)}
    return made


async def test_the_one_answer_begins_with_the_cause_on_the_other_node(cluster: Cluster) -> None:
    ended = await cluster.run()
    title, (peer,) = "On guest g201 (201): shop.service has failed", ended.diagnosis.peers
    assert [cause.title for cause in ended.diagnosis.causes] == [title, "It cannot reach 192.0.2.201"]
    other = cluster.site.get(peer.investigation_id)
    assert (other.agent_id, other.created_by, ended.outcome) == ("a2", PERSON.id, "ok")
    assert (ended.actions, [action.argument for action in other.actions]) == ([], ["shop.service"])
    subjects = [fleet_events.subject(TEAM)]
    (event,), _ = cluster.site.write(lambda tx: event_store.page(tx, subjects, 9, 0, kinds=["investigation.ended"]))
    mail = cluster.site.write(lambda tx: of_investigation(tx, event.payload["record"]))
    assert title in mail.title
    for text in ("\n".join(mail.lines), render(ended.diagnosis), ended.resolution):
        assert title in text
        assert f"192.0.2.201 port 8080 belongs to guest g201 (201). A cause was found there ({other.id})." in text


async def test_a_chain_is_followed_to_its_end_and_a_loop_is_not(cluster: Cluster) -> None:
    cluster.findings["lxc:201"] = found(cannot_reach("192.0.2.200"), cannot_reach("192.0.2.2"))
    cluster.findings["host"] = found(FAILED, cannot_reach("g201"))
    diagnosis = (await cluster.run()).diagnosis
    assert [peer.name for peer in diagnosis.peers] == ["guest g201 (201)", "node pve2"]
    assert len(cluster.site.orders("investigation")) == 3
    assert "On node pve2: shop.service has failed" in [cause.title for cause in diagnosis.causes]


async def test_hops_and_machines_are_limited(cluster: Cluster) -> None:
    cluster.findings = {f"lxc:{vmid}": found(cannot_reach(f"192.0.2.{vmid + 1}")) for vmid in range(200, 206)}
    examined = [bool(peer.investigation_id) for peer in (await cluster.run()).diagnosis.peers]
    assert examined == [True] * peers.MAX_HOPS + [False]
    cluster.findings = {"lxc:200": found(*(cannot_reach(f"192.0.2.{vmid}") for vmid in range(201, 207)))}
    assert len((await cluster.run()).diagnosis.peers) == peers.MAX_MACHINES


async def test_what_explains_a_lead_is_a_lead(cluster: Cluster) -> None:
    cluster.findings["lxc:200"] = found(leads=[cannot_reach("192.0.2.201")])
    diagnosis = (await cluster.run()).diagnosis
    assert (diagnosis.causes, [lead.machine for lead in diagnosis.leads]) == ([], ["guest g201 (201)", ""])


@pytest.mark.parametrize(
    ("host", "reason", "first"),
    [
        ("192.0.2.210", "It is stopped.", peer_findings.STOPPED),
        ("192.0.2.211", "No agent runs on its node pve3.", "peer-unreachable"),
        ("192.0.2.212", "Several machines have this address.", "peer-unreachable"),
    ],
)
async def test_a_guest_that_cannot_be_examined_is_named_with_the_reason(
    cluster: Cluster, host: str, reason: str, first: str
) -> None:
    cluster.findings["lxc:200"] = found(cannot_reach(host))
    diagnosis = (await cluster.run()).diagnosis
    assert f"It was not examined. {reason}" in diagnosis.peers[0].describe()
    assert (diagnosis.causes[0].rule, len(cluster.site.orders("investigation"))) == (first, 1)


@pytest.mark.parametrize("host", ["192.0.2.214", "192.0.2.99", "g201.example.com"])
async def test_a_machine_outside_the_cluster_is_neither_named_nor_examined(cluster: Cluster, host: str) -> None:
    cluster.findings["lxc:200"] = found(cannot_reach(host))
    assert ((await cluster.run()).diagnosis.peers, len(cluster.site.orders("investigation"))) == ([], 1)


@pytest.mark.safeguard
@pytest.mark.parametrize("loss", ["role", "account", "agent"])
async def test_only_who_may_investigate_the_other_guest_has_it_examined(cluster: Cluster, loss: str) -> None:
    site, request = cluster.site, InvestigationRequest(agent_id=AGENT.id, vmid=200, issue="The shop returns 502")
    if loss == "agent":
        key = site.write(lambda tx: investigation_kind.create_own(tx, AGENT, request, site.now)).id
    else:
        key = site.place(vmid=200)
        site.write(lambda tx: team_store.leave(tx, PERSON.id, TEAM))
        site.write(lambda tx: team_store.join(tx, PERSON.id, TEAM, "viewer" if loss == "role" else "operator"))
        site.write(lambda tx: user_store.change(tx, PERSON.id, disabled=loss == "account"))
    (peer,) = (await cluster.run(key)).diagnosis.peers
    assert (loss in peer.reason, peer.investigation_id, len(site.orders("investigation"))) == (True, "", 1)


async def test_the_refusal_of_the_other_node_is_the_reason(cluster: Cluster) -> None:
    site, (key, first) = cluster.site, cluster.start()
    order, report = await cluster.next_peer(first), InvestigationReport(outcome="refused", reason="Not in the policy.")
    assert trigger_sees(site, "a2") == []
    site.write(lambda tx: investigation_kind.report(tx, HostAgent("a2", TEAM, ""), order.id, report, site.now))
    await first
    assert site.get(key).diagnosis.peers[0].describe().endswith("It was not examined. Not in the policy.")


def trigger_sees(site: Site, agent_id: str) -> list[StoredOrder]:
    """Return what would keep an alert from starting its own investigation."""
    return site.write(lambda tx: trigger.open_investigations(tx, agent_id))


async def test_the_answer_does_not_wait_beyond_the_time_limit(cluster: Cluster) -> None:
    site, (key, first) = cluster.site, cluster.start()
    order = await cluster.next_peer(first)
    site.now += timedelta(hours=1)
    await first
    assert "time limit" in site.get(key).diagnosis.peers[0].reason
    assert site.get(order.id).status == "cancelled"


async def test_a_restart_examines_the_guest_once_and_a_cancellation_ends_that(cluster: Cluster) -> None:
    site, (key, first) = cluster.site, cluster.start()
    order = await cluster.next_peer(first)
    await site.investigator.stop()
    await asyncio.wait([first])
    site.configure()
    _, again = cluster.start(key)
    await asyncio.wait([again], timeout=0.05)
    assert [one.id for one in cluster.open_peers()] == [order.id]
    site.write(lambda tx: order_service.cancel(tx, PERSON, key, site.now))
    with pytest.raises(Conflict, match="cancelled"):
        await again
    assert site.get(order.id).status == "cancelled"
