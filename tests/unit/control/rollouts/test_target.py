"""Reboots and probes of a rollout's targets."""

import pytest

from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.rollouts.site import GUESTS

PROBED = {"mode": "apply", "probes": [{"kind": "tcp", "port": 80}]}


@pytest.mark.parametrize(("rule", "rebooted"), [("never", []), ("if-required", ["db"]), ("always", sorted(GUESTS))])
def test_reboot_rule(sim: SimulatedFleet, rule: str, rebooted: list[str]) -> None:
    sim.machines["db"].reboot_required, sim.machines["mail"].reboot_required = True, None
    key = sim.start(reboot=rule)
    sim.run()
    assert (sim.get(key).outcome, sorted(sim.begun("reboot"))) == ("ok", rebooted)


@pytest.mark.parametrize("fault", ["probe", "stopped"])
def test_a_canary_that_breaks_while_it_bakes_halts_the_rollout(sim: SimulatedFleet, fault: str) -> None:
    key = sim.start(policy=PROBED, rings=[{"tags": ["canary"], "bake_seconds": 600}], wait_seconds=60)
    sim.run(300)
    sim.machines["test"].healthy = fault != "probe"
    sim.report("test", status="running" if fault == "probe" else "stopped")
    sim.run()
    assert (sim.get(key).state, sim.begun()) == ("halted", ["test"])
    assert fault in sim.get(key).reason


def test_a_probe_that_failed_before_the_patch_is_excused(sim: SimulatedFleet) -> None:
    sim.machines["test"].healthy = False
    key = sim.start(policy=PROBED, select={"names": ["test"]}, reboot="always")
    sim.run()
    assert (sim.get(key).outcome, sim.begun("dry-run")) == ("ok", ["test"])


def test_the_next_member_waits_until_a_rebooted_one_serves_again(sim: SimulatedFleet) -> None:
    key = sim.start(policy=PROBED, select={"names": ["web*"]}, reboot="always")
    sim.run(70)
    sim.machines["web1"].healthy = False
    sim.run(100)
    assert sim.begun() == ["web1"]
    sim.machines["web1"].healthy = True
    sim.run()
    assert (sim.get(key).outcome, sim.begun("dry-run")) == ("ok", ["web1", "web1", "web2"])


def test_guests_that_move_stop_or_go_meanwhile(sim: SimulatedFleet) -> None:
    key = sim.start()
    sim.report("db", node="pve3")
    sim.report("mail", status="stopped")
    sim.report("wiki", gone_at=1)
    sim.run()
    assert sim.get(key).counts == {"succeeded": 4, "skipped": 2}
    assert sim.targets(key)["db"].node == "pve3"
