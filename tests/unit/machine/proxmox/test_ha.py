"""What the HA manager wanted is wanted again after somebody else's start or stop."""

from typing import Any

import pytest

from nanny_ops import errors
from nanny_ops.machine.proxmox import ha
from nanny_ops.machine.proxmox.guest_location import Guest
from tests.unit.machine.proxmox.recorded import Recorded, Time, refused

WEB = Guest("pve1", "lxc", 101)
RESOURCE = "cluster/ha/resources/ct:101"


def api(wanted: str, state: str = "stopped", answer: Any = None) -> Recorded:
    made = Recorded().say(f"{WEB.path}/status/current", {"ha": {"managed": 1, "state": state}})
    return made.say(RESOURCE, {"state": wanted}).say(RESOURCE, answer, method="PUT")


@pytest.mark.parametrize(("status", "found"), [({}, False), ({"ha": {"managed": 0}}, False), ({"ha": None}, False)])
def test_a_guest_without_a_word_about_it_is_not_managed(status: dict[str, Any], found: bool) -> None:
    assert (ha.manages(status), ha.state(status)) == (found, "")


@pytest.mark.parametrize(("row", "wanted"), [({}, "started"), ({"state": "enabled"}, "started"), ({"state": "x"}, "x")])
def test_a_state_that_is_not_told_is_the_usual_one(row: dict[str, Any], wanted: str) -> None:
    assert ha.requested_state(Recorded().say(RESOURCE, row), WEB) == wanted


def test_nothing_is_changed_that_is_as_it_was() -> None:
    made = api("stopped")
    ha.restore_state(made, WEB, "stopped", pace=Time().pace)
    assert made.made("PUT") == []


def test_what_a_token_may_not_change_this_node_changes_itself() -> None:
    forbidden = refused(403, "Permission check failed (/, Sys.Console)")
    made, here = api("stopped", answer=forbidden), api("stopped")
    ha.restore_state(made, WEB, "disabled", pace=Time().pace, local_api=here)
    assert ("PUT", RESOURCE, {"state": "disabled"}) in here.calls


def test_an_error_that_stays_is_told() -> None:
    time = Time()
    with pytest.raises(errors.TaskUnfinished, match="not cleared the error"):
        ha.restore_state(api("stopped", "error"), WEB, "started", pace=time.pace)
    assert sum(time.slept) == ha.ROUNDS
