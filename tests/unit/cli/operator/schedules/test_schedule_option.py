"""``schedule add`` and ``schedule change`` send only the fields of the options that they are given."""

from dataclasses import asdict
from typing import Any

import pytest

from nanny_ops.cli.operator.patching.run_options import NAMES
from nanny_ops.cli.operator.schedules.schedule_option import new_time, to_change, to_new
from nanny_ops.control.schedules import omitted
from nanny_ops.errors import SettingsError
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


EXCLUDED = {"vmids": [101, 102], "guest_ids": ["g-1"], "ranges": ["5-9"], "names": ["DB", "web"]}
EXCLUDED |= {"tags": ["Old", "web"], "pools": ["Lab", "web"], "nodes": ["pve1", "pve2"]}


def exclusions_after(typed: dict[str, Any], unset: list[str], ended: list[tuple[str, str]]) -> dict[str, Any]:
    schedule = stored() | {"exclude": EXCLUDED, "guest_names": {"101": "web", "102": "mail", "pve1": "first"}}
    return EXCLUDED | to_change(schedule, typed, unset, ended)["exclude"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("typed", "unset", "ended", "changed"),
    [
        ({"exclude_guest": ["103,101,a"]}, [], [], {"vmids": [101, 102, 103], "names": ["DB", "web", "a"]}),
        ({"exclude_tag": [""]}, [], [], {}),
        (
            {"exclude_pool": ["a"], "exclude_node": ["b"]},
            [],
            [],
            {"pools": ["Lab", "web", "a"], "nodes": ["pve1", "pve2", "b"]},
        ),
        ({"exclude_tag": ["a"]}, ["exclude_pool"], [], {"tags": ["Old", "web", "a"], "pools": []}),
        ({}, [], [("exclude_guest", "102")], {"vmids": [101]}),
        ({}, [], [("exclude_guest", "mail"), ("exclude_guest", "db")], {"vmids": [101], "names": ["web"]}),
        ({}, [], [("exclude_guest", "web")], {"vmids": [102], "names": ["DB"]}),
        ({}, [], [("exclude_guest", "g-1"), ("exclude_guest", "5-9")], {"guest_ids": [], "ranges": []}),
        ({}, [], [("exclude_tag", "OLD"), ("exclude_pool", "web")], {"tags": ["web"], "pools": ["Lab"]}),
    ],
)
def test_a_change_ends_only_the_exclusions_that_it_names(typed: dict, unset: list, ended: list, changed: dict) -> None:
    assert exclusions_after(typed, unset, ended) == EXCLUDED | changed


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "ended", ["guest=10", "guest=7", "guest=Old", "guest=", "tag=ol", "tag=mail", "pool=lab", "node=first"]
)
def test_the_end_of_an_exclusion_that_the_list_lacks_is_refused(ended: str) -> None:
    option, _, word = ended.partition("=")
    with pytest.raises(SettingsError):
        exclusions_after({}, [], [("exclude_node", "pve2"), (f"exclude_{option}", word)])


@pytest.mark.safeguard
def test_a_service_that_must_not_restart_stays_when_another_is_added() -> None:
    schedule = stored()
    schedule["policy"]["restart_except"] = ["db"]
    assert to_change(schedule, {"restart_except": ["web"]}, [], []) == {"policy": {"restart_except": ["db", "web"]}}


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("typed", "unset", "select"),
    [
        ({"pool": ["a"]}, [], {"vmids": [100], "guest_ids": ["guest-1"], "tags": ["web"], "pools": ["a"]}),
        ({}, ["tag"], {"vmids": [100], "guest_ids": ["guest-1"]}),
        ({}, ["guest"], {"tags": ["web"]}),
    ],
)
def test_a_change_of_one_criterion_keeps_the_others(typed: dict, unset: list[str], select: dict) -> None:
    request = to_change(stored(), typed, unset, [])
    assert ({name: value for name, value in request["select"].items() if value}, request["all"]) == (select, False)


@pytest.mark.safeguard
@pytest.mark.parametrize(("words", "option"), [(["5"], None), (["web1"], None), (["sun", "03:00"], "sat 02:00")])
def test_a_stray_word_or_a_second_time_is_no_new_time(words: list[str], option: str | None) -> None:
    assert new_time(["sun", "03:00"], None) == "sun 03:00"
    with pytest.raises(SettingsError):
        new_time(words, option)
