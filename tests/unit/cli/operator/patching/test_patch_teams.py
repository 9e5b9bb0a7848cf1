"""Each team gets a run of its own, which selects no more than the command has named."""

from types import SimpleNamespace
from typing import Any

import pytest

from nanny_ops.cli.operator.patching import patch_teams
from nanny_ops.cli.operator.patching.patch_teams import TeamRun
from nanny_ops.cli.operator.support.target import Target
from nanny_ops.errors import Conflict, NannyError, ValidationFailed
from nanny_ops.protocol.team import Team

pytestmark = pytest.mark.safeguard
GUESTS = {"blue": {100: "shop", 101: "web1"}, "red": {100: "mail", 102: "web2"}, "seen": {103: "web3"}, "empty": {}}
CLIENT = SimpleNamespace(
    teams=lambda _: [
        Team(
            id=name,
            name=name,
            role="viewer" if name == "seen" else "operator",
            agents=len(own),
            members=1,
            created_at="",
        )
        for name, own in GUESTS.items()
    ],
    agents=lambda _: [{"agent_id": f"a-{team}", "team_id": team, "hostname": f"pve-{team}"} for team in GUESTS],
    inventory=lambda *_: [
        {"agent_id": f"a-{team}", "id": f"g-{name}", "vmid": vmid, "name": name, "cluster_name": f"c-{team}"}
        for team, own in GUESTS.items()
        for vmid, name in own.items()
    ],
)
EMPTY = ValidationFailed("select: Nothing matches.", targets=0)


def divide(select: dict[str, Any], *targets: Target, **exclude: Any) -> dict[str | None, TeamRun]:
    runs = patch_teams.divide(CLIENT, {"select": select, "exclude": exclude}, list(targets))
    return {run.request.get("team_id"): run for run in runs}


def left_out(why: str) -> ValidationFailed:
    return ValidationFailed("select: It is left out.", targets=0, left_out={"why": why})


@pytest.mark.parametrize(
    ("select", "selections"),
    [
        ({}, {"blue": {}, "red": {}}),
        ({"names": ["WEB*"]}, {"blue": {"names": ["WEB*"]}, "red": {"names": ["WEB*"]}}),
        ({"names": ["shop", "mail"]}, {"blue": {"names": ["shop"]}, "red": {"names": ["mail"]}}),
        ({"names": ["mail"], "tags": ["prod"]}, {"red": {"names": ["mail"], "tags": ["prod"]}}),
        ({"clusters": ["c-red"]}, {"red": {"clusters": ["c-red"]}}),
        ({"names": ["pve-red"]}, {"red": {"names": ["pve-red"]}}),
        ({"vmids": [101], "guest_ids": ["g-mail"]}, {"blue": {"vmids": [101]}, "red": {"guest_ids": ["g-mail"]}}),
        ({"names": ["typo"]}, {"blue": {"names": ["typo"]}, "red": {"names": ["typo"]}}),
        ({"names": ["shop"], "vmids": [102]}, {None: {"names": ["shop"], "vmids": [102]}}),
    ],
)
def test_a_team_gets_a_run_only_if_it_may_patch_and_each_criterion_can_match_there(
    select: dict[str, Any], selections: dict[str | None, Any]
) -> None:
    assert {team: run.request["select"] for team, run in divide(select).items()} == selections


def test_each_team_keeps_the_exclusions_of_its_own_guests() -> None:
    runs = divide({}, names=["shop", "mail", "web*"], vmids=[102], tags=["db"])
    assert {team: run.request["exclude"] for team, run in runs.items()} == {
        "blue": {"names": ["shop", "web*"], "tags": ["db"]},
        "red": {"names": ["mail", "web*"], "vmids": [102], "tags": ["db"]},
    }


@pytest.mark.parametrize("select", [{"vmids": [101, 100]}, {"ranges": ["100-102"]}])
def test_a_number_that_can_mean_guests_of_two_teams_is_refused(select: dict[str, Any]) -> None:
    with pytest.raises(ValidationFailed):
        divide(select)


def test_a_named_target_is_patched_only_in_the_run_of_its_team() -> None:
    shop, mail, web = Target("a-blue", "shop"), Target("a-red", "mail"), Target("a-blue", "web1")
    runs = divide({}, shop, mail, web)
    assert {team: run.targets for team, run in runs.items()} == {"blue": [shop, web], "red": [mail]}
    assert list(divide({}, mail)) == ["red"]


@pytest.mark.parametrize(
    ("errors", "has_failed"),
    [
        ([None, None], False),
        ([Conflict("All changes are paused."), None], True),
        ([EMPTY, None, left_out("excluded")], False),
        ([EMPTY, None, left_out("stopped")], True),
        ([None, ValidationFailed("policy: It is wrong.")], True),
        ([EMPTY, EMPTY], True),
        ([EMPTY, left_out("window")], False),
    ],
)
def test_a_team_whose_step_fails_does_not_go_on_and_stops_no_other(
    errors: list[NannyError | None], has_failed: bool
) -> None:
    def step(run: TeamRun) -> None:
        if error := errors[int(run.team)]:
            raise error

    runs = [TeamRun({}, [], str(number)) for number in range(len(errors))]
    going_on = [run for run, error in zip(runs, errors, strict=True) if error is None]
    assert patch_teams.for_each(runs, step, quiet=True) == (going_on, has_failed)
