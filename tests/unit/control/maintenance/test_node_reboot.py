"""Every way to reboot a node passes the one check."""

import re
from collections.abc import Callable

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.maintenance import reboot_dry_run
from nanny_ops.control.orders import order_service
from nanny_ops.errors import Conflict
from nanny_ops.lab.pve.state.ceph import Ceph
from nanny_ops.protocol.agents.feature import ANNOUNCED, REBOOT_CHECK
from nanny_ops.protocol.reboot import RebootRequest
from tests.support.tree import modules
from tests.unit.control.batch_site import PERSON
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
    assert having('"systemctl", "reboot"') == {"nanny_ops.machine.jobs.reboot_job"}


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


def test_a_reboot_in_another_cluster_is_not_waited_for(site: Site) -> None:
    site.add_cluster("other", ["far1"], {})
    site.report("main", body=HAS_CEPH)
    order(site, "far1")
    order(site)
    site.run(1)
    assert site.begun("reboot") == ["far1", "pve1"]


@pytest.mark.parametrize(
    ("is_old", "body", "force", "strict"),
    [
        (True, HAS_CEPH, False, True),
        (True, HAS_CEPH, True, False),
        (True, {}, False, False),
        (False, HAS_CEPH, False, False),
    ],
)
def test_an_older_agent_is_told_to_make_the_check_that_it_has(site: Site, is_old, body, force, strict) -> None:
    features = [name for name in ANNOUNCED if not (is_old and name == REBOOT_CHECK)]
    site.database.write_now(lambda tx: agent_store.change(tx, "pve1", features=features))
    site.report("main", body=body)
    assert order(site, force=force).request.get("keep_quorum", False) is strict


def dry_run(site: Site, *, force: bool = False) -> str:
    agent = site.database.read_now(lambda tx: agent_store.find(tx, "pve1"))
    placed = site.database.write_now(lambda tx: reboot_dry_run.place(tx, agent, PERSON.id, site.now))
    site.run()
    ended = site.database.read_now(lambda tx: order_service.get(tx, PERSON, placed.id))
    return reboot_dry_run.answer(ended, agent, force=force)


def test_the_dry_run_has_the_answer_of_the_node(site: Site) -> None:
    site.pve.state.ceph = ceph = Ceph()
    assert "takes no data" in dry_run(site)
    ceph.dead.add("osd.2")
    with pytest.raises(Conflict, match=r"would be refused.*osd\.2 \(root=default,host=pve3\) is down.*--force"):
        dry_run(site)
    assert "cannot spare" in dry_run(site, force=True)
    site.silent.add("pve1")
    assert dry_run(site).startswith(reboot_dry_run.UNKNOWN)
    assert site.changes() == []
