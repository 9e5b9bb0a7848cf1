"""Every way to reboot a node passes the one check."""

import re
from collections.abc import Callable
from unittest.mock import Mock

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.maintenance import reboot_dry_run
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.reboots import reboot_overrun
from nanny_ops.errors import Conflict, ProxmoxError
from nanny_ops.lab.pve.state.ceph import Ceph
from nanny_ops.machine.drain import reboot_check
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.loss import UNKNOWN, Loss
from nanny_ops.protocol.reboot import RebootRequest
from tests.support.tree import modules
from tests.unit.control.cluster_site import PERSON
from tests.unit.control.maintenance.admin import Admin
from tests.unit.control.maintenance.lab_site import Site

pytestmark = pytest.mark.safeguard
HAS_CEPH, HAS_HA = {"ceph": {"health": "HEALTH_OK"}}, {"ha": [{"id": "service:ct:100", "kind": "service"}]}


def order(site: Site, node: str = "pve1", **fields):
    request = RebootRequest(agent_id=node, **fields)
    return site.database.write_now(lambda tx: order_service.place(tx, PERSON, "reboot", request, "", site.now))[0]


def rollout(site: Site) -> None:
    site.start(all=False, select={"kinds": ["host"], "agents": ["pve1"]}, reboot="always")


def maintenance(site: Site) -> None:
    site.patch("pve1", wait_seconds=1)


#: By the module that makes the request. Commands, console, Ansible and API place an order; schedules start the others.
WAYS = {"": order, "nanny_ops.control.rollouts.order": rollout, "nanny_ops.control.maintenance.order": maintenance}


@pytest.mark.parametrize("way", WAYS.values())
@pytest.mark.parametrize(("dead", "booted"), [(set(), ["pve1"]), ({"osd.2"}, [])])
def test_no_way_reboots_a_node_after_an_osd_has_died_elsewhere(site: Site, way: Callable, dead, booted) -> None:
    site.pve.state.ceph, boots = Ceph(), []
    site.before_job = lambda _node, step: site.pve.state.ceph.dead.update(dead if step == "reboot" else ())
    site.after_boot = boots.append
    way(site)
    site.run()
    assert site.begun("reboot")
    assert boots == booted
    assert site.pve.outages == []


def test_there_is_no_further_way() -> None:
    """The assistant proposes no node. The collection's module without an agent has tests of its own."""

    def having(pattern: str) -> set[str]:
        return {one.name for one in modules() if ".lab." not in one.name and re.search(pattern, one.text)}

    assert having(r"RebootRequest\(") == WAYS.keys() - {""} | {"nanny_ops.control.assistant.tools.reboot"}
    # A failed trial boot returns to the old kernel, as a part of the reboot that has passed the checks.
    assert having('"systemctl", "reboot"') == {
        "nanny_ops.machine.jobs.reboot_job",
        "nanny_ops.machine.kernel_trial.verdict",
    }


def test_a_forced_reboot_takes_data_offline(site: Site) -> None:
    site.pve.state.ceph = Ceph(dead={"osd.2"})
    order(site, force=True)
    site.run()
    assert site.pve.outages == ["pve1"]


@pytest.mark.parametrize(
    ("body", "fields", "at_once"),
    [(HAS_CEPH, {}, 1), (HAS_HA, {}, 1), ({}, {}, 2), (HAS_CEPH, {"force": True}, 2), (HAS_CEPH, {"vmid": 101}, 2)],
)
def test_nodes_that_depend_on_each_other_reboot_in_turn(site: Site, body, fields, at_once: int) -> None:
    site.report("main", body=body)
    order(site)
    site.run(1)
    order(site, "pve2", **fields)
    site.run(1)
    assert len(site.begun("reboot")) == at_once
    if at_once == 1:
        site.run()
        assert site.begun("reboot") == ["pve1", "pve2"]


@pytest.mark.parametrize("is_unattended", [True, False])
def test_an_unattended_reboot_waits_its_turn_whatever_the_inventory_knows(site: Site, is_unattended: bool) -> None:
    order(site)
    site.run(1)
    second = order(site, "pve2")
    second.request["keep_quorum"] = is_unattended
    _, reason = site.database.write_now(lambda tx: order_kind.find("reboot").on_start_request(tx, second, site.now))
    assert ("pve1 is rebooting" in reason) is is_unattended


def overdue_after(site: Site, seconds: int) -> bool:
    site.run(seconds)
    site.database.write_now(lambda tx: reboot_overrun.announce_overdue_reboots(tx, site.now))
    first = next(job.order for job in site.jobs if job.kind == "reboot")
    return "did not come back" in site.database.read_now(lambda tx: order_service.get(tx, PERSON, first.id)).reason


@pytest.mark.parametrize("way", WAYS.values())
def test_a_node_that_stays_down_is_mailed_once_long_before_its_order_expires(site: Site, way: Callable) -> None:
    admin = Admin(site)
    site.after_boot = site.silent.add
    way(site)
    for seconds in (1800, 120):
        overdue_after(site, seconds)
    (mail,) = admin.mails()
    assert "pve1" in mail
    assert "did not come back" in mail


def test_an_overdue_node_keeps_the_next_one_waiting_and_may_still_succeed(site: Site) -> None:
    site.report("main", body=HAS_CEPH)
    first = order(site, timeout_seconds=300)
    site.run(1)
    site.silent.add("pve1")
    order(site, "pve2")
    assert [overdue_after(site, seconds) for seconds in (400, 30, 600)] == [False, True, True]
    assert site.begun("reboot") == ["pve1"]
    site.silent.clear()
    assert not overdue_after(site, 600)
    assert site.database.read_now(lambda tx: order_service.get(tx, PERSON, first.id)).outcome == "ok"
    assert site.begun("reboot") == ["pve1", "pve2"]


def test_a_reboot_in_another_cluster_is_not_waited_for(site: Site) -> None:
    site.add_cluster("other", ["far1"], {})
    site.report("main", body=HAS_CEPH)
    order(site, "far1")
    order(site)
    site.run(1)
    assert site.begun("reboot") == ["far1", "pve1"]


def dry_run(site: Site, *, force: bool = False) -> str:
    return answer_of(site, force=force).text


def answer_of(site: Site, *, force: bool = False) -> Loss:
    agent = site.database.read_now(lambda tx: agent_store.find(tx, "pve1"))
    placed = site.database.write_now(lambda tx: reboot_dry_run.place(tx, agent, PERSON.id, site.now))
    site.run()
    ended = site.database.read_now(lambda tx: order_service.get(tx, PERSON, placed.id))
    return site.database.read_now(lambda tx: reboot_dry_run.answer(tx, ended, agent, site.now, force=force))


def test_the_dry_run_has_the_answer_of_the_node(site: Site) -> None:
    site.pve.state.ceph = ceph = Ceph()
    assert "takes no data" in dry_run(site)
    assert answer_of(site).code != UNKNOWN
    ceph.dead.add("osd.2")
    with pytest.raises(Conflict, match=r"would be refused.*osd\.2 \(root=default,host=pve3\) is down.*--force"):
        dry_run(site)
    assert "cannot spare" in dry_run(site, force=True)
    site.silent.add("pve1")
    assert dry_run(site).startswith(node_reboot.UNKNOWN)
    assert answer_of(site).code == UNKNOWN
    site.report("main", body=HAS_CEPH)
    with pytest.raises(Conflict, match="unknown"):
        dry_run(site)
    assert site.changes() == []


def test_the_dry_run_always_says_whether_quorum_would_be_lost(site: Site) -> None:
    assert "would keep quorum: the reboot leaves 2 of 3 votes" in dry_run(site)
    site.pve.state.set_online("pve3", online=False)
    loss = "would lose quorum. A reboot would leave 1 of 3 votes"
    assert dry_run(site).startswith(f"The cluster {loss}")
    site.pve.state.ceph = Ceph()
    with pytest.raises(Conflict, match=f"would be refused.*Ceph.*{loss}"):
        dry_run(site)
    assert loss in dry_run(site, force=True)
    site.pve.state.ceph = None
    site.pve.state.set_online("pve2", online=False)
    assert "This node has no quorum now" in dry_run(site)
    site.silent.add("pve1")
    assert "It is unknown whether the cluster would keep quorum" in dry_run(site)


def test_the_dry_run_calls_quorum_unknown_if_the_agent_sends_no_votes(site: Site, monkeypatch) -> None:
    monkeypatch.setattr(reboot_check, "read_votes", Mock(side_effect=ProxmoxError("corosync is down")))
    assert dry_run(site).startswith("It is unknown whether the cluster would keep quorum")
    assert answer_of(site).code == UNKNOWN


def share(site: Site, server: str, kind: str = "qemu") -> None:
    """Give web2 on pve2 a disk on a share of web1, of its node pve1, or of an outside NAS."""
    addresses = {"web1": "192.0.2.9", "pve1": "192.0.2.1", "nas": "192.0.2.90"}
    storage = {"name": "nfs", "server": server, "addresses": [addresses[server]], "takes_disks": True}
    site.database.write_now(lambda tx: agent_store.change(tx, "pve1", all_ips=[addresses["pve1"]]))
    site.report("pve2", body={"remote_storages": [storage]})
    for guest in site.by_vmid.values():
        site.report(guest.name, body={"rootfs": "local:1"})
    site.report("web1", body={"rootfs": "local:1", "addresses": [addresses["web1"]]})
    site.report("web2", body={"rootfs": "nfs:1"})
    site.pve.add(100, kind, storage="thin")


@pytest.mark.parametrize(
    ("server", "client", "force", "reboots"),
    [
        ("web1", {}, False, False),
        ("pve1", {}, False, False),
        ("nas", {}, False, True),
        ("web1", {}, True, True),
        ("web1", {"node": "pve1"}, False, True),
        ("pve1", {"status": "stopped"}, False, True),
    ],
)
def test_a_node_is_not_rebooted_under_the_disks_of_another_node(site: Site, server, client, force, reboots) -> None:
    share(site, server)
    site.report("web2", **{"status": "running", **client})
    order(site, force=force)
    site.run()
    assert bool(site.begun("reboot")) is reboots
    assert ("first stop web2" in dry_run(site, force=True)) is (force or not reboots)


@pytest.mark.parametrize(
    ("server", "kind", "options", "outcome"),
    [
        ("web1", "qemu", {"with_local_disks": True}, "ok"),
        ("web1", "lxc", {"with_local_disks": True, "restart_containers": True}, "blocked"),
        ("web1", "lxc", {"allow_downtime": True}, "blocked"),
        ("web1", "lxc", {"allow_downtime": True, "reboot": "never"}, "ok"),
        ("pve1", "qemu", {"with_local_disks": True}, "blocked"),
    ],
)
def test_a_maintenance_keeps_the_server_of_running_disks_up(site: Site, server, kind, options, outcome) -> None:
    share(site, server, kind)
    site.patch("pve1", **options)
    ended = site.after()
    assert ended.outcome == outcome, ended.reason
    assert ("first stop web2" in ended.reason) is (outcome == "blocked")


def test_a_client_that_starts_during_the_patch_halts_the_maintenance_before_the_reboot(site: Site) -> None:
    share(site, "web1", "lxc")
    site.report("web2", status="stopped")
    site.patch("pve1", allow_downtime=True)
    site.reach("patch")
    site.report("web2", status="running")
    assert site.after().state == "halted"
    assert site.begun("reboot") == []


@pytest.mark.parametrize(("status", "rebooted"), [("running", []), ("stopped", ["pve1"])])
def test_a_rollout_reboots_no_node_while_its_guest_serves_running_disks(site: Site, status: str, rebooted) -> None:
    share(site, "web1")
    site.report("web1", status=status)
    rollout(site)
    site.run()
    assert site.begun("reboot") == rebooted


def test_a_container_does_not_migrate_back_under_the_disks_of_a_client_that_has_started(site: Site) -> None:
    share(site, "web1", "lxc")
    site.report("web2", status="stopped")
    site.patch("pve1", with_local_disks=True, restart_containers=True, reboot="never")
    site.reach("patch")
    site.report("web2", status="running")
    halted = site.after()
    assert "first stop web2" in halted.reason
    assert halted.nodes[0].guests[0].location != "pve1"
    site.report("web2", status="stopped")
    site.do("resume")
    assert site.after().outcome == "ok"


@pytest.mark.parametrize(
    ("server", "client", "reboots"),
    [
        ("web1", {}, False),
        ("pve1", {}, False),
        ("nas", {}, True),
        ("web1", {"node": "pve1"}, True),
        ("pve1", {"status": "stopped"}, True),
    ],
)
def test_unknown_disks_may_be_on_the_node(site: Site, server: str, client, reboots: bool) -> None:
    share(site, server)
    site.report("web2", body={}, **client)
    order(site)
    site.run()
    assert bool(site.begun("reboot")) is reboots
    assert ("disks are unknown: web2." in dry_run(site, force=True)) is not reboots
