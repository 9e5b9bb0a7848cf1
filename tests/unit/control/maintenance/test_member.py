"""A maintenance leaves each service its other members."""

from typing import Any

import pytest

from tests.fakes.simulated_cluster import SimulatedCluster
from tests.unit.control.maintenance.site import CHANGES, HOMES, Nodes

CONTAINER: dict[str, Any] = {"kind": "lxc"}
TIED: dict[str, Any] = {"kind": "lxc", "local_resources": ["mp0"]}
ALLOWED: dict[str, Any] = {"restart_containers": True, "allow_downtime": True, "wait_seconds": 120}


def make_service(nodes: Nodes, first: dict[str, Any], second: dict[str, Any] | None = None) -> None:
    """Make web1 and web2 one service; with ``second`` both run on pve1."""
    nodes.cluster.unusual = {100: first, 101: second or {}}
    nodes.cluster.guests[101] = "pve1" if second else "pve2"
    for name in ("web1", "web2"):
        nodes.report(name, tags="service-web")


@pytest.mark.parametrize(
    ("guest", "during", "done"),
    [(CONTAINER, "scan", 0), (CONTAINER, "reboot", 3), (TIED, "scan", 0), (TIED, "patch", 2)],
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_no_member_goes_down_while_another_is(nodes: Nodes, guest: dict[str, Any], during: str, done: int) -> None:
    make_service(nodes, guest)
    nodes.patch("pve1", **ALLOWED)
    nodes.reach(during)
    nodes.report("web2", status="stopped")
    halted = nodes.after()
    assert (halted.state, nodes.changes()) == ("halted", CHANGES[:done])
    assert "web2, another member of service-web, is stopped" in halted.reason
    nodes.report("web2", status="running")
    nodes.do("resume")
    assert (nodes.after().outcome, nodes.cluster.guests) == ("ok", HOMES)


@pytest.mark.parametrize(
    ("guest", "options"), [({}, {}), (CONTAINER, {"ignore_services": True}), (CONTAINER, {"service_tags": ["app-*"]})]
)
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_maintenance_ignores_a_stopped_member_when_services_do_not_apply(
    nodes: Nodes, guest: dict[str, Any], options: dict[str, Any]
) -> None:
    make_service(nodes, guest)
    nodes.report("web2", status="stopped")
    nodes.patch("pve1", **ALLOWED, **options)
    assert nodes.after().outcome == "ok"


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_two_members_that_would_go_down_together_block_the_plan(nodes: Nodes) -> None:
    make_service(nodes, TIED, TIED)
    nodes.patch("pve1", **ALLOWED)
    ended = nodes.after()
    assert (ended.outcome, nodes.changes()) == ("blocked", [])
    assert "reboot would stop both web1 and web2 of service-web" in ended.reason


@pytest.mark.parametrize("guest", [CONTAINER | {"ha": True}, TIED])
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_two_containers_of_an_ha_group_block_no_plan(nodes: Nodes, guest: dict[str, Any]) -> None:
    nodes.cluster.unusual, nodes.cluster.guests[101] = {100: guest, 101: guest}, "pve1"
    nodes.report("main", body={"ha": [{"id": f"service:ct:{vmid}", "groups": ["prefer1"]} for vmid in (100, 101)]})
    nodes.patch("pve1", **ALLOWED)
    assert nodes.after().outcome == "ok"


def test_a_member_that_the_reboot_has_stopped_keeps_no_other_away(nodes: Nodes) -> None:
    make_service(nodes, CONTAINER, TIED)
    nodes.patch("pve1", **ALLOWED)
    nodes.reach("reboot")
    nodes.report("web2", status="stopped")
    assert nodes.after().outcome == "ok"


def test_an_abort_brings_the_last_member_home_too(nodes: Nodes) -> None:
    make_service(nodes, CONTAINER)
    nodes.patch("pve1", **ALLOWED)
    nodes.reach("patch")
    nodes.report("web2", status="stopped")
    nodes.do("abort")
    assert (nodes.after().state, nodes.cluster.guests) == ("aborted", HOMES)


def test_the_gate_is_judged_again_when_the_agent_asks_to_begin(nodes: Nodes) -> None:
    make_service(nodes, CONTAINER)
    nodes.patch("pve1", **ALLOWED)
    nodes.reach("check")
    nodes.silent.add("pve1")
    nodes.reach("evacuate")
    nodes.report("web2", status="stopped")
    nodes.silent.clear()
    assert (nodes.after().state, nodes.changes()) == ("halted", [])


def test_a_long_patch_of_a_member_in_another_cluster_is_waited_for(nodes: Nodes) -> None:
    make_service(nodes, CONTAINER)
    nodes.add_cluster("far", ["far1"], {"web4": "service-web"})
    nodes.machines["web4"].seconds = 900
    nodes.start(select={"names": ["web4"]})
    nodes.patch("pve1", **ALLOWED)
    assert "Another member of service-web" in nodes.after(890).reason
    assert nodes.changes("pve1") == []
    assert nodes.after().outcome == "ok"


def test_maintenance_runs_of_two_clusters_take_turns_for_a_service(nodes: Nodes) -> None:
    make_service(nodes, CONTAINER)
    nodes.add_cluster("far", ["far1", "far2", "far3"], {"web4": "service-web"})
    nodes.others = [SimulatedCluster(["far1", "far2", "far3"], {103: "far1"}, unusual={103: CONTAINER})]
    for name in ("pve1", "far1"):
        nodes.patch(name, **ALLOWED, reboot="always")
    assert (nodes.after().outcome, nodes.changes()) == ("ok", CHANGES * 2)
