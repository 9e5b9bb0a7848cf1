"""The HA manager may start a guest on another node than the one on which it was stopped."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops import errors
from nanny_ops.machine.proxmox import power
from nanny_ops.machine.proxmox.guest_location import HERE, Guest
from tests.fakes.simulated_pve import Direct, SimulatedPve
from tests.unit.lab.pve.pretended import ADMIN

RECORDED = Path(__file__).parents[3] / "recorded/pve-9.2-rebalance.ndjson"
NOTES = Guest("pve3", "lxc", 105)


def recorded(name: str) -> dict[str, Any]:
    replies: list[dict[str, Any]] = [json.loads(line) for line in RECORDED.read_text().splitlines()]
    return next(reply for reply in replies if reply["name"] == name)


@pytest.fixture
def pve(tmp_path: Path) -> SimulatedPve:
    """A stopped HA container on pve3, beside one that runs."""
    made = SimulatedPve(tmp_path)
    made.add(102, node="pve3", ha=True)
    made.add(105, node="pve3", ha=True)
    made.state.update_ha("ct:105", wanted="stopped")
    made.rounds(3)
    return made


def test_the_lab_rebalances_on_start_as_recorded(pve: SimulatedPve) -> None:
    api = Direct(pve, "pve3", ADMIN)
    pve.state.crs = {"ha-rebalance-on-start": "1"}
    api.post(f"{NOTES.path}/status/start")
    pve.rounds(2)
    real = recorded("ct_status--rebalance_on_start")["body"]["data"]
    assert power.current(api, NOTES)["ha"] == real["ha"]
    assert power.current(api, NOTES)["status"] == real["status"]
    assert (
        api.get("cluster/ha/status/current")[-1]
        == recorded("ha_status_current--rebalance_on_start")["body"]["data"][-1]
    )
    pve.rounds(2)
    with pytest.raises(errors.ProxmoxGone) as raised:
        power.current(api, NOTES)
    assert raised.value.details["reason"] == recorded("ct_status--old_node_after_rebalance")["reason"]


@pytest.mark.parametrize("node", ["pve3", HERE])
@pytest.mark.parametrize("why", ["rebalance", "failed start"])
def test_a_start_on_another_node_succeeds_and_the_guest_is_located(pve: SimulatedPve, why: str, node: str) -> None:
    api, guest = Direct(pve, "pve3", ADMIN), replace(NOTES, node=node)
    if why == "rebalance":
        pve.state.crs = {"ha-rebalance-on-start": "1"}
    else:
        pve.state.guests[105].behaviour.fails_on = {"pve3"}
    assert power.locate(api, guest) == guest
    power.start(api, guest, pace=pve.access().pace)
    assert pve.running()[105] == "pve1"
    assert power.locate(api, guest) == Guest("pve1", "lxc", 105)


def test_a_start_that_fails_on_each_node_fails(pve: SimulatedPve) -> None:
    pve.state.guests[105].behaviour.fails_on = {"pve1", "pve2", "pve3"}
    with pytest.raises(errors.TaskFailed, match="'error'"):
        power.start(Direct(pve, "pve3", ADMIN), NOTES, pace=pve.access().pace)


def test_a_guest_that_no_node_has_is_gone(pve: SimulatedPve) -> None:
    with pytest.raises(errors.ProxmoxGone):
        power.locate(Direct(pve, "pve3", ADMIN), Guest("pve3", "lxc", 999))
