"""What a rollout does with the verdicts of its targets."""

import pytest

from nanny_ops.protocol.patch_report import ServiceChange, Watch
from tests.fakes.simulated_fleet import SimulatedFleet
from tests.unit.control.rollouts.site import CANARY, codes

SOCKET = ServiceChange(kind="socket", name="/run/php.sock", how="gone", lost=True, text="/run/php.sock is gone")
DISABLED = ServiceChange(kind="service", name="nginx.service", how="disabled", lost=True, text="nginx is disabled")
PROBED = {"mode": "apply", "probes": [{"kind": "tcp", "port": 80}]}


def test_a_canary_that_loses_a_socket_halts_its_rollout_and_is_not_rebooted(sim: SimulatedFleet) -> None:
    sim.machines["test"].service_changes = [SOCKET]
    key = sim.start(rings=CANARY, reboot="always")
    sim.run()
    rollout = sim.get(key)
    assert (rollout.state, sim.begun(), sim.begun("reboot")) == ("halted", ["test"], [])
    assert rollout.verdict_counts == {"degraded": 1, "pending": 5}
    assert "test: Status: needs repair: a service failed after the patch." in rollout.reason
    assert "Failure: /run/php.sock is gone." in rollout.reason


def test_a_canary_of_unknown_health_halts_its_rollout(sim: SimulatedFleet) -> None:
    sim.machines["test"].reported = {"watch": Watch(result="unknown", reason="shop.service is still starting.")}
    key = sim.start(rings=CANARY)
    sim.run()
    assert (sim.get(key).state, codes(sim, key, "test")) == ("halted", ["health_unknown"])
    assert "shop.service is still starting." in sim.get(key).reason


@pytest.mark.safeguard
def test_a_guest_that_would_not_start_again_is_not_rebooted(sim: SimulatedFleet) -> None:
    sim.machines["test"].service_changes = [DISABLED]
    key = sim.start(select={"names": ["test"]}, reboot="always")
    sim.run()
    assert (sim.begun("reboot"), codes(sim, key, "test")[0]) == ([], "would_not_start")


def test_loss_found_by_the_post_reboot_probe_halts_the_rollout(sim: SimulatedFleet) -> None:
    sim.machines["test"].probed = {"watch": Watch(result="degraded", reason=SOCKET.text)}
    key = sim.start(policy=PROBED, rings=CANARY, reboot="always")
    sim.run()
    assert (sim.get(key).state, codes(sim, key, "test")) == ("halted", ["failed_later"])


def test_an_abort_says_which_target_still_needs_its_reboot(sim: SimulatedFleet) -> None:
    key = sim.start(rings=CANARY, reboot="always")
    sim.run(30)
    sim.act(key, "abort")
    sim.run()
    assert codes(sim, key, "test") == ["reboot_required"]
    assert sim.get(key).verdict_counts == {"warning": 1, "skipped": 5}
