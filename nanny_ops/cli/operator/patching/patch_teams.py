"""Divide a patch run among teams.

Each team gets a run of its own, so that its holds, windows, pause and notifications apply, and its members see only
their guests.
"""

import copy
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any

from nanny_ops.cli.operator.support.name_lookup import ALL
from nanny_ops.cli.operator.support.target import Target
from nanny_ops.cli.terminal.table import print_lines, warn
from nanny_ops.client import Client
from nanny_ops.errors import Forbidden, NannyError, ValidationFailed

#: The values of :func:`why_empty` with which a team without targets is no failure.
_INTENDED = frozenset({"", "window", "excluded", "template"})
#: The fields of a selection that name a team's guests, with the keys of a guest that they match.
_NAMING = {"names": ("name",), "vmids": ("vmid",), "guest_ids": ("id",), "clusters": ("cluster", "cluster_name")}


@dataclass
class TeamRun:
    """The request of one team, with its named targets; ``team`` is empty if the command concerns no other team."""

    request: dict[str, Any]
    targets: list[Target]
    team: str = ""

    def print_heading(self) -> None:
        """Say to which team the following lines belong."""
        print_lines([f"Team {self.team}:"] if self.team else [], err=True)


def divide(client: Client, request: dict[str, Any], targets: list[Target]) -> list[TeamRun]:
    """Return a run for each team that the request can concern: that of each named target, or else all with agents."""
    try:
        teams = client.teams(ALL)
    except Forbidden:  # a token without the scope read; a token has one team
        teams = []
    if len(teams) < 2:
        return [TeamRun(request, targets)]
    agents = client.agents(ALL)
    team_of = {agent["agent_id"]: agent["team_id"] for agent in agents}
    runs = []
    if targets:
        named = {team: [one for one in targets if team_of.get(one.agent_id) == team.id] for team in teams}
        runs = [TeamRun(_for_team(request, team.id), own, team.name) for team, own in named.items() if own]
    else:
        machines = [*client.inventory("guests", ALL), *({**agent, "name": agent["hostname"]} for agent in agents)]
        for team in (team for team in teams if team.agents):
            run = TeamRun(_for_team(request, team.id), [], team.name)
            if not _remove_foreign(
                run.request, [one for one in machines if team_of.get(one["agent_id"]) == team.id], machines
            ):
                continue
            if team.role == "viewer":
                warn(f"The team {team.name} is left out, because you are only a viewer there.")
            else:
                runs.append(run)
        _refuse_shared_numbers(runs)
    return runs if len(runs) > 1 else [TeamRun(runs[0].request if runs else request, targets)]


def _refuse_shared_numbers(runs: Sequence[TeamRun]) -> None:
    """Raise ValidationFailed if several runs select by one VMID or range: other teams' guests share it by chance."""
    teams: dict[str, list[str]] = {}
    for run in runs:
        for number in {*run.request["select"].get("vmids", ()), *run.request["select"].get("ranges", ())}:
            teams.setdefault(str(number), []).append(run.team)
    if shared := next((number for number, own in teams.items() if len(own) > 1), None):
        raise ValidationFailed(
            f"--guest {shared} can mean guests of the teams {', '.join(teams[shared])}. "
            "Name the guests, or choose a team with 'nanny-ops --team TEAM patch'."
        )


def _for_team(request: dict[str, Any], team_id: str) -> dict[str, Any]:
    return copy.deepcopy(request) | {"team_id": team_id}


def _remove_foreign(request: dict[str, Any], own: Sequence[Any], everyone: Sequence[Any]) -> bool:
    """Remove the names and numbers that only other teams have; return whether the rest can still select something."""
    select, before = request["select"], _criteria(request["select"])
    for part in (select, request["exclude"]):
        for field in _NAMING.keys() & part.keys():
            part[field] = [one for one in part[field] if _has(own, field, one) or not _has(everyone, field, one)]
            if not part[field]:
                del part[field]
    return _criteria(select) == before  # without one of its criteria, a selection would take more guests


def _criteria(select: Mapping[str, Any]) -> set[str]:
    return {"vmids" if field in {"ranges", "guest_ids"} else field for field, value in select.items() if value}


def _has(machines: Sequence[Mapping[str, Any]], field: str, value: object) -> bool:
    known = (str(machine.get(key)).lower() for machine in machines for key in _NAMING[field])
    return any(fnmatchcase(word, str(value).lower()) for word in known)


def for_each(runs: list[TeamRun], step: Callable[[TeamRun], object], *, quiet: bool) -> tuple[list[TeamRun], bool]:
    """Take a step for each run; return the runs that go on, and whether a team was left out that should not be.

    The error of one team does not stop the others. Raises the error of a single run.
    """
    going_on, errors = [], []
    for run in runs:
        try:
            step(run)
        except NannyError as error:
            if not run.team:
                raise
            errors.append((run, error))
        else:
            going_on.append(run)
    is_in_vain = not going_on and not any(why_empty(error) == "window" for _, error in errors)
    has_failed = False
    for run, problem in errors:
        why, reason = why_empty(problem), problem.message.removeprefix("select: ")
        if is_in_vain or why not in _INTENDED:
            has_failed = True
            warn(f"The team {run.team} is left out: {reason}")
        elif not quiet:
            is_explained = why or run.request["policy"].get("cves")
            print_lines([f"Team {run.team}: {reason if is_explained else 'No guest is selected.'}"], err=True)
    return going_on, has_failed


def why_empty(error: NannyError) -> str | None:
    """Return why a plan's first guest was left out; empty if no guest matches, and None for any other error."""
    if isinstance(error, ValidationFailed) and error.details.get("targets") == 0:
        return str(error.details.get("left_out", {}).get("why", ""))
    return None
