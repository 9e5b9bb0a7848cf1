"""When the hold of a user is pinned in apt, when that pin ends, and what the list says of it."""

from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import Any

import pytest

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.holds import hold_admin, unpin
from nanny_ops.control.holds.store import pin_store
from nanny_ops.control.schedules import hold_list
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.hold import ExceptionRequest
from nanny_ops.protocol.text.clock import stamp
from tests.fakes.packaged_fleet import PackagedFleet
from tests.fakes.simulated_fleet import PERSON, TEAM
from tests.unit.control.holds.test_unpin import messages, pins_after_sweep
from tests.unit.control.schedules.site import DAY

pytestmark = pytest.mark.safeguard
CART = {"cart": True}
PENDING = "only nanny-ops (pin pending)"


@pytest.fixture
def sim(database: Database, now: datetime) -> PackagedFleet:
    made = PackagedFleet(database, now, {"shop": ["cart"], "wiki": ["cart"]}, shop="web")
    made.check()
    return made


def add(sim: PackagedFleet, role: str = "admin", **fields: Any) -> str:
    person = replace(PERSON, roles={TEAM: role})
    request = ExceptionRequest(**{"package": "cart", "reason": "Not yet."} | fields)
    return sim.database.write_now(lambda tx: hold_admin.add(tx, person, request, sim.now))[0].id


def swept(sim: PackagedFleet) -> list[dict[str, bool]]:
    pins_after_sweep(sim)
    return [guest.holds for guest in sim.guests.values()]


def binds(sim: PackagedFleet, key: str) -> str:
    return sim.database.read_now(lambda tx: hold_list.get(tx, PERSON, key, sim.now)).binds


def test_a_hold_is_pinned_once_on_its_targets_until_it_is_released(sim: PackagedFleet) -> None:
    key = add(sim, scope="group", tag="web")
    assert binds(sim, key) == PENDING
    assert (swept(sim), binds(sim, key)) == ([CART, {}], "the system too")
    sim.check()
    sim.order("shop")
    assert (swept(sim), sim.begun("unpin"), binds(sim, key)) == ([CART, {}], ["shop"], "the system too")
    sim.call(hold_admin.remove_hold, key)
    assert swept(sim) == [{}, {}]
    assert sim.database.read_now(pin_store.teams) == []


def test_the_pin_of_the_last_hold_ends_at_its_expiry_and_nodes_get_none(sim: PackagedFleet) -> None:
    key = add(sim, expires_at=stamp(sim.now + timedelta(days=1)))
    assert (swept(sim), binds(sim, key)) == ([CART, CART], "the system too, but only nanny-ops on pve1, pve2")
    sim.run(DAY)
    assert swept(sim) == [{}, {}]


def test_the_hold_of_an_operator_is_pinned_only_once_an_admin_adds_it_too(sim: PackagedFleet) -> None:
    key = add(sim, "operator")
    assert (swept(sim), sim.begun("unpin"), binds(sim, key)) == ([{}, {}], [], "only nanny-ops")
    assert (add(sim), swept(sim)) == (key, [CART, CART])


def test_no_task_is_placed_for_an_image_or_for_a_guest_with_pacman(sim: PackagedFleet) -> None:
    add(sim, package="image:cart")
    add(sim, scope="group", tag="web")
    status = sim.database.read_now(lambda tx: patch_status_store.find(tx, "c", f"lxc:{sim.machines['shop'].vmid}"))
    assert status is not None
    sim.database.write_now(lambda tx: patch_status_store.put(tx, replace(status, body={"system": {"id": "arch"}})))
    assert (swept(sim), sim.begun("unpin")) == ([{}, {}], [])


def test_no_task_is_placed_where_the_policy_forbids_pins(sim: PackagedFleet) -> None:
    for node in ("pve1", "pve2"):
        policy = PolicyReport(file="policy.toml", downgrades=False)
        sim.database.write_now(partial(policies.ingest, agent=HostAgent(node, TEAM, node), report=policy, now=sim.now))
    key = add(sim)
    assert (swept(sim), sim.begun("unpin"), binds(sim, key)) == ([{}, {}], [], "only nanny-ops")


def test_an_agent_that_ignores_holds_is_asked_again_only_after_its_update(sim: PackagedFleet) -> None:
    sim.guests["shop"].takes_holds = False
    key = add(sim, scope="group", tag="web")
    swept(sim)
    sim.run(DAY)
    sim.check()
    assert (swept(sim), sim.begun("unpin"), binds(sim, key)) == ([{}, {}], ["shop"], PENDING)
    sim.guests["shop"].takes_holds = True
    sim.database.write_now(partial(agent_store.change, agent_id=sim.machines["shop"].node, version="99.0.0"))
    assert swept(sim) == [CART, {}]


def test_a_pin_that_a_check_finds_missing_is_written_again(sim: PackagedFleet) -> None:
    key = add(sim, scope="group", tag="web")
    swept(sim)
    sim.guests["shop"].holds = {}
    sim.check()
    assert binds(sim, key) == PENDING
    assert swept(sim) == [CART, {}]


def test_the_first_failure_to_pin_a_hold_is_announced_with_its_consequence(sim: PackagedFleet) -> None:
    add(sim, scope="group", tag="web")
    for _ in range(2):
        sim.run(0)
        assert len(sim.database.write_now(lambda tx: unpin.sweep(tx, sim.now))) == 1
        sim.silent.update({"pve1", "pve2"})
        sim.run(unpin.RETRY_AFTER.total_seconds())
        sim.silent.clear()
    assert swept(sim) == [CART, {}]
    assert messages(sim, "unpin.ended").count("unattended-upgrades, can still install cart") == 1
