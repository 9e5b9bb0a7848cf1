"""``schedule add`` and ``schedule change`` send only the fields of the options that they are given."""

from dataclasses import asdict
from typing import Any

import pytest

from nanny_ops.cli.operator.patching.run_options import NAMES
from nanny_ops.cli.operator.schedules.schedule_option import to_change, to_new
from nanny_ops.control.schedules import omitted
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.schedule import ScheduleRequest

REQUEST = ScheduleRequest(name="weekly", window="night", policy=PatchTerms(mode="apply", exclude=["vim"]))
START = {"stage": "post", "script_id": "start", "on_failure": "must-succeed"}


def stored() -> dict[str, Any]:
    found = asdict(REQUEST) | {"guest_names": {}}
    found["policy"]["hooks"] = [START | {"stage": "pre"}, START]
    found["select"] |= {"vmids": [100], "guest_ids": ["guest-1"], "tags": ["web"]}
    return found


def test_nothing_is_sent_without_an_option() -> None:
    assert to_new({}) == to_change(stored(), {}, [], []) == {}


def test_a_typed_option_is_sent_alone() -> None:
    typed, fields = {"protect": "none", "apply": False}, {"policy": {"protect": "none", "mode": "dry-run"}}
    assert to_new(typed) == to_change(stored(), typed, [], []) == fields


def test_a_list_is_sent_with_the_entries_that_stay() -> None:
    request = to_change(stored(), {"guest": ["db1"], "pre_hook": ["drain"], "exclude": ["nginx"]}, [], [])
    assert request["policy"] == {
        "exclude": ["vim", "nginx"],
        "hooks": [START | {"stage": "pre", "script_id": "drain"}, START],
    }
    assert {name: value for name, value in request["select"].items() if value} == {"names": ["db1"], "tags": ["web"]}


@pytest.mark.parametrize("option", [*NAMES, "parallel", "migration_timeout"])
def test_the_control_plane_can_reset_every_option(option: str) -> None:
    request = to_change(stored(), {}, [option], [])
    assert request
    assert omitted.completed(request, REQUEST, None)["policy"]["mode"] == "apply"
