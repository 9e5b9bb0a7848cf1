"""A node maintenance keeps the windows of the node's guests, and a pause."""

from dataclasses import replace
from datetime import UTC, timedelta
from typing import Any

import pytest

from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.maintenance import allowed_time
from nanny_ops.control.pause import switch
from nanny_ops.control.windows import window_service
from nanny_ops.errors import Conflict
from nanny_ops.protocol.maintenance import GuestPlacement
from nanny_ops.protocol.pause import PauseRequest
from nanny_ops.protocol.window import WindowRequest
from tests.unit.control.cluster_site import PERSON, TEAM, guest
from tests.unit.control.maintenance.lab_site import Site
from tests.unit.control.maintenance.site import Nodes
from tests.unit.control.maintenance.stored_step import at_step


def add_guest_with_window(site: Site, minutes: int) -> None:
    site.pve.add(200, "qemu")
    cron = f"{(site.now + timedelta(minutes=minutes)).astimezone(UTC):%H:%M}"
    request = WindowRequest(name="own", cron=cron, duration_seconds=7200, tags=["money"], team_id=TEAM)

    def write(tx):
        scope = proxmox_store.cluster_page(tx, [TEAM], 1, 0)[0][0].id
        inventory_store.add_guests(
            tx, [guest(200, "g200", "pve1", site.now, scope=scope, cluster_pk=scope, tags="money")]
        )
        window_service.create(tx, PERSON, request, site.now)

    site.database.write_now(write)


def pause(site: Site, tx) -> None:
    switch.pause(tx, PERSON, PauseRequest(reason="outage"), site.now)


@pytest.mark.safeguard
def test_a_node_is_skipped_while_a_guest_may_not_migrate(site: Site) -> None:
    add_guest_with_window(site, 600)
    site.patch("pve1", "pve2")
    found = site.after()
    assert [node.state for node in found.nodes] == ["skipped", "done"]
    assert "g200 may be interrupted only in its maintenance window own" in found.nodes[0].reason
    assert site.pve.done("qmigrate") == []


@pytest.mark.parametrize(("minutes", "policy"), [(-5, {}), (600, {"emergency": "ticket 7"})])
def test_an_open_window_or_a_reason_lets_the_guest_migrate(site: Site, minutes: int, policy: dict[str, str]) -> None:
    add_guest_with_window(site, minutes)
    site.patch("pve1", policy={"mode": "apply", **policy})
    assert site.after().outcome == "ok"
    assert len(site.pve.done("qmigrate")) == 2


@pytest.mark.parametrize(
    ("minutes", "emergency", "state"), [(600, "", "failed"), (600, "ticket 7", "done"), (-5, "", "done")]
)
def test_a_closed_window_is_an_obstacle_in_the_plan(site: Site, minutes: int, emergency: str, state: str) -> None:
    add_guest_with_window(site, minutes)
    site.patch("pve1", "pve2", policy={"mode": "dry-run", "emergency": emergency})
    found = site.after()
    assert [node.state for node in found.nodes] == [state, "done"]
    assert ("window own" in found.nodes[0].reason, found.state == "failed") == (state == "failed",) * 2


def test_a_pause_is_an_obstacle_in_the_plan_even_in_an_emergency(site: Site) -> None:
    site.database.write_now(lambda tx: pause(site, tx))
    site.patch("pve1", policy={"mode": "dry-run", "emergency": "ticket 7"})
    (node,) = site.after().nodes
    assert (node.state, "outage" in node.reason) == ("failed", True)


@pytest.mark.safeguard
def test_a_pause_brings_the_guests_back_and_reboots_nothing(site: Site) -> None:
    site.pve.add(200, "qemu")
    site.before_job = lambda _node, step: step == "apply" and site.later(0, lambda tx: pause(site, tx))
    site.patch("pve1", "pve2")
    found = site.after()
    assert (site.begun("apply"), site.begun("reboot")) == (["pve1"], [])
    assert site.pve.running() == {200: "pve1"}
    assert all("All changes are paused" in node.reason for node in found.nodes)
    with pytest.raises(Conflict, match="outage"):
        site.patch("pve2")


MOVING = GuestPlacement(vmid=100, kind="qemu", name="web1", method="live", target="pve2")
STAYING = replace(MOVING, method="stay", target="")


@pytest.mark.safeguard
@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
def test_any_running_guest_that_moves_or_goes_down_brings_its_closed_window(nodes: Nodes) -> None:
    cron = f"{(nodes.now + timedelta(hours=10)).astimezone(UTC):%H:%M}"
    request = WindowRequest(name="own", cron=cron, duration_seconds=7200, tags=["money"], team_id=TEAM)
    nodes.report("web1", tags="money")
    nodes.database.write_now(lambda tx: window_service.create(tx, PERSON, request, nodes.now))
    others = [replace(MOVING, vmid=vmid) for vmid in (999, 101)]

    def is_stopped(*guests: GuestPlacement, **options: Any) -> bool:
        return at_step(nodes, allowed_time.obstacle, options, step="check", guests=[*others, *guests]) is not None

    assert [is_stopped(), is_stopped(MOVING), is_stopped(replace(MOVING, running=False))] == [False, True, False]
    assert [is_stopped(STAYING), is_stopped(STAYING, reboot="never")] == [True, False]
    assert is_stopped(MOVING, reboot="never")
    emergency = {"mode": "apply", "emergency": "ticket 7"}
    assert not is_stopped(MOVING, policy=emergency)
    nodes.database.write_now(lambda tx: switch.pause(tx, PERSON, PauseRequest(), nodes.now))
    assert is_stopped(policy=emergency)
