"""Orders without a parent at the gate: their turns, their deadline, and what the admin sees."""

from datetime import timedelta
from itertools import pairwise

import pytest

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.reboot import RebootRequest
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.packaged_fleet import Guest
from tests.unit.control.gate.site import Site

pytestmark = pytest.mark.safeguard
BUSY = "Another member of service-db is being patched or rebooted."


def took_turns(site: Site, count: int) -> bool:
    assert len(site.jobs) == count
    return all(first.end <= second.start for first, second in pairwise(site.jobs))


def test_single_orders_patch_partners_in_turn_and_say_why(site: Site) -> None:
    site.pair()
    placed = site.orders("app", "other")
    site.run(10)
    assert [site.stored(order.id).reason for order in placed] == ["", f"It waits: {BUSY}"]
    site.run(200)
    assert took_turns(site, 2)


def test_single_orders_patch_the_nodes_of_a_cluster_in_turn(site: Site) -> None:
    site.guests |= {"pve1": Guest({}), "pve2": Guest({})}
    site.order("pve1")
    site.order("pve2")
    site.run(200)
    assert took_turns(site, 2)


def test_dry_runs_of_partners_do_not_wait(site: Site) -> None:
    site.pair()
    site.order("other")
    site.run(1)
    site.order("app", mode="dry-run")
    site.run(1)
    assert not took_turns(site, 2)


@pytest.mark.parametrize("way", ["by_order", "by_name"])
def test_the_service_tags_of_a_schedule_count_for_a_patch_by_hand(site: Site, way: str) -> None:
    site.pair("pair-db")
    site.weekly(service_tags=["pair-*"])
    site.order("other")
    site.run(1)
    getattr(site, way)()
    site.run(200)
    assert took_turns(site, 2)


def test_a_partner_waits_for_the_health_check_after_a_reboot(site: Site) -> None:
    site.pair()
    site.start(
        select={"names": ["other"]}, reboot="always", policy={"mode": "apply", "probes": [{"kind": "tcp", "port": 80}]}
    )
    site.run(1)
    site.order("app")
    site.run(70)
    site.jobs = [job for job in site.jobs if job.kind == "reboot"]
    site.run(200)
    assert [job.kind for job in site.jobs] == ["reboot", "dry-run", "apply"]
    assert took_turns(site, 3)


@pytest.mark.parametrize(("is_rolled_back", "outcome"), [(False, "earlier_failure"), (True, "nothing_to_do")])
def test_a_single_order_spares_the_partner_of_a_guest_that_another_left_broken(
    site: Site, is_rolled_back: bool, outcome: str
) -> None:
    site.pair()
    site.guests["app"].has_snapshots = is_rolled_back
    site.publish("vim", breaks=("app",))
    _, second = site.orders("app", "other")
    site.run(200)
    assert site.stored(second.id).outcome == outcome


def test_waiting_orders_take_no_slot_from_other_orders(site: Site) -> None:
    members = {f"db{number}": "service-db" for number in range(6)}
    site.add_cluster("d", ["pve3"], members | {"single": ""})
    site.orders(*members, "single")
    site.run(1)
    assert site.begun() == ["db0", "single"]


def test_an_order_that_waits_until_its_deadline_names_the_cause(site: Site) -> None:
    site.maintain("running", 600)
    order = site.order("app", expires_at=stamp(site.now + timedelta(seconds=40)))
    site.run(20)
    assert order_kind.to_order(site.stored(order.id)).waiting_for == "A node of its cluster is in maintenance."
    site.run(30)
    ended = site.stored(order.id)
    assert ended.outcome == "expired"
    assert ended.reason == "The task was still waiting at its deadline. A node of its cluster is in maintenance."


@pytest.mark.parametrize("state", ["halted", "paused"])
def test_a_stopped_maintenance_only_warns_an_order(site: Site, state: str) -> None:
    site.maintain(state, 600)
    assert site.by_order() == [f"A node of its cluster is in a maintenance that is {state}."]
    site.start(select={"names": ["other"]})
    site.run(1)
    assert site.begun() == ["app"]


def test_a_reboot_does_not_overtake_the_patch_that_waits_at_the_gate(site: Site) -> None:
    site.maintain("running", 40)
    site.order("app")
    site.run(1)
    site.call(order_service.place, "reboot", RebootRequest(**site.address("app")), "")
    site.run(200)
    assert [job.kind for job in site.jobs] == ["apply", "reboot"]


def test_a_warning_that_comes_up_before_the_start_is_stored(site: Site) -> None:
    site.pair()
    order = site.order("app")
    assert order.spec.warnings == []
    site.report("other", status="stopped")
    site.run(1)
    assert site.stored(order.id).spec.warnings == ["other, another member of service-db, is stopped."]


def test_the_limits_of_a_schedule_do_not_concern_other_guests(site: Site) -> None:
    site.weekly(min_age_hours=48)
    assert site.order("other").spec.warnings == []


def test_no_order_is_placed_for_a_guest_with_exactly_the_tag_no_patch(site: Site) -> None:
    site.report("app", tags="no-patch")
    site.report("other", tags="no-patching")
    site.order("other")
    site.order("pve1")
    with pytest.raises(Conflict, match="no-patch"):
        site.order("app")


def test_no_order_is_placed_that_requires_the_snapshot_of_a_host(site: Site) -> None:
    with pytest.raises(ValidationFailed, match="protect"):
        site.order("pve1", protect="require-snapshot")


def test_a_patch_by_hand_takes_the_guest_of_the_control_plane_last(site: Site) -> None:
    site.report("app", tags="nanny-ops")
    site.start(by_hand=True)
    site.run(200)
    assert site.begun() == ["other", "app"]
    assert site.jobs[1].start >= site.jobs[0].end


@pytest.mark.parametrize("is_able", [True, False])
def test_a_waiting_release_upgrade_begins_only_on_an_agent_that_knows_it(site: Site, is_able: bool) -> None:
    site.by_release_upgrade()
    if not is_able:
        site.database.write_now(lambda tx: agent_store.change(tx, "pve1", version="0.9.0"))
    site.run(1)
    assert bool(site.begun()) is is_able


def test_an_order_for_a_guest_that_no_inventory_has_yet_begins(site: Site) -> None:
    key = site.order("app").id
    site.by_vmid[999] = site.machines["app"]
    site.database.write_now(lambda tx: order_store.change(tx, key, vmid=999, target="lxc:999"))
    site.run(1)
    assert site.jobs
