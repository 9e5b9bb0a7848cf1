"""Teams: create, rename and delete them, manage their members and move agents between them."""

from collections.abc import Collection
from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

from fastapi import Body, Query, Response

from nanny_ops.control.accounts import team_key
from nanny_ops.control.accounts.api.account import EndLeftBehind, forget_tokens, rights_changed
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin import team as admin_team
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control, State, outputs_of
from nanny_ops.protocol.team import (
    AgentMove,
    AgentsMoved,
    Member,
    MemberRequest,
    Team,
    TeamDetail,
    TeamKey,
    TeamRequest,
)

router = Router(prefix="/api", tags=["teams"])
EXAMPLES: dict[str, Any] = {"a team": {"value": {"name": "lab"}}}
ROLES: dict[str, Any] = {"may start patches": {"value": {"role": "operator"}}}
MOVES: dict[str, Any] = {
    "one agent": {"value": {"team_id": "lab"}},
    "all of its cluster": {"value": {"team_id": "lab", "cluster": True}},
}
ALLOWED: dict[int | str, dict[str, Any]] = {
    403: {"description": "Needs an admin of the installation, signed in with a password"}
}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such team among yours"}}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {**ALLOWED, 409: {"description": "A team with this name exists"}}
DELETE_RESPONSES: dict[int | str, dict[str, Any]] = {
    **ALLOWED,
    **MISSING,
    409: {"description": "The team is not empty; 'content' in the details counts what it contains"},
}
MEMBERS: dict[int | str, dict[str, Any]] = {
    403: {"description": "Needs the role admin in the team; a token needs the scope admin"},
    404: {"description": "No such team, or no such account that you may add"},
}
CHANGED: dict[int | str, dict[str, Any]] = {
    **MEMBERS,
    409: {"description": "Your own role, or an admin of the installation"},
}
MOVED: dict[int | str, dict[str, Any]] = {
    403: {"description": "Needs the role admin in both teams"},
    404: {"description": "No such agent or team"},
    409: {"description": "The agent is in a cluster with others, or has open tasks"},
}
RENEWED: dict[int | str, dict[str, Any]] = {**MEMBERS, 409: {"description": "The key is a file given in the settings"}}
KEYS: dict[int | str, dict[str, Any]] = {
    **MEMBERS,
    503: {"description": "The key cannot be read; the message says what to do"},
}


@dataclass(frozen=True, kw_only=True)
class TeamName(TeamRequest):
    """The name of a team; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class MemberRole(MemberRequest):
    """A role in a team; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class AgentTransfer(AgentMove):
    """The new team of an agent; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.get("/teams")
async def list_teams(
    person: AsPerson,
    control: Control,
    paging: Paging,
    name: Annotated[str, Query(max_length=64, description="Only the team with this name")] = "",
) -> Listed[Team]:
    """List your teams by name; admins of the installation see all teams."""
    return paging.of(
        *await control.database.read(lambda tx: admin_team.page(tx, person, paging.limit, paging.offset, name))
    )


@router.post("/teams", status_code=201, responses=CREATE_RESPONSES)
async def create_team(
    body: Annotated[TeamName, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control, response: Response
) -> TeamDetail:
    """Create a team. Needs an admin of the installation, signed in with a password."""

    def step(tx: Tx) -> tuple[TeamDetail, list[str]]:
        created = admin_team.add(tx, person, body, control.clock())
        return admin_team.detail(tx, person, created, control.clock()), team_store.viewer_ids(tx, created.id)

    created, people = await control.database.write(step)
    _teams_changed(control, people)
    response.headers["Location"] = f"/api/teams/{created.id}"
    return created


@router.get("/teams/{team_id}", responses=MISSING)
async def get_team(team_id: str, person: AsPerson, control: Control) -> TeamDetail:
    """Show a team, by its id or name, with counts of its content."""
    return await control.database.read(
        lambda tx: admin_team.detail(tx, person, admin_team.visible(tx, person, team_id), control.clock())
    )


@router.patch("/teams/{team_id}", responses={**MISSING, **CREATE_RESPONSES})
async def rename_team(
    team_id: str, body: Annotated[TeamName, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control
) -> TeamDetail:
    """Rename a team; its id stays the same."""

    def step(tx: Tx) -> TeamDetail:
        found = admin_team.rename(tx, person, team_id, body, control.clock())
        return admin_team.detail(tx, person, found, control.clock())

    renamed = await control.database.write(step)
    _teams_changed(control)
    return renamed


@router.delete("/teams/{team_id}", responses=DELETE_RESPONSES)
async def delete_team(
    team_id: str,
    person: AsPerson,
    control: Control,
    purge: Annotated[
        bool, Query(description="Also delete everything in the team; refused while it has agents or open playbook runs")
    ] = False,
) -> Team:
    """Delete an empty team; its entries in the audit log are kept."""

    def step(tx: Tx) -> tuple[Team, list[str]]:
        people = team_store.viewer_ids(tx, admin_team.visible(tx, person, team_id).id)
        gone = admin_team.remove(tx, person, team_id, outputs_of(control), control.clock(), purge=purge)
        return admin_team.to_response(person, gone), people

    removed, people = await control.database.write(step)
    _teams_changed(control, people)
    return removed


@router.get("/teams/{team_id}/members", responses=MEMBERS)
async def list_team_members(team_id: str, person: AsPerson, control: Control, paging: Paging) -> Listed[Member]:
    """List the members of a team by e-mail address; needs the role admin in it."""
    return paging.of(
        *await control.database.read(lambda tx: admin_team.members(tx, person, team_id, paging.limit, paging.offset))
    )


@router.put("/teams/{team_id}/members/{user_id}", responses=CHANGED)
async def set_team_member(
    team_id: str,
    user_id: str,
    body: Annotated[MemberRole, Body(openapi_examples=ROLES)],
    person: AsPerson,
    control: Control,
) -> Member:
    """Set the role of an account in a team; ``user_id`` may be its e-mail address. Idempotent."""
    found, changed = await control.database.write(
        lambda tx: admin_team.set_member(tx, person, team_id, user_id, body, control.clock())
    )
    if changed:
        rights_changed(control, found.user_id)
    return found


@router.delete("/teams/{team_id}/members/{user_id}", responses=CHANGED)
async def remove_team_member(
    team_id: str, user_id: str, person: AsPerson, control: Control, *, end_left_behind: EndLeftBehind = False
) -> Member:
    """Remove an account from a team, and name what it leaves behind there; its other teams stay the same."""
    found = await control.database.write(
        lambda tx: admin_team.remove_member(tx, person, team_id, user_id, control.clock(), ends=end_left_behind)
    )
    rights_changed(control, found.user_id)
    forget_tokens(control, found.left_behind)
    return found


@router.get("/teams/{team_id}/ssh-key", responses=KEYS)
async def get_team_key(team_id: str, person: AsPerson, control: Control) -> TeamKey:
    """Show the SSH key for playbooks of a team; it is created on first use. Needs the role admin."""
    found = await control.database.read(lambda tx: team_key.get_public_key(tx, person, team_id, control.settings))
    if found is not None:
        return found
    return await control.database.write(lambda tx: team_key.make(tx, person, team_id, control.clock()))


@router.post("/teams/{team_id}/ssh-key", status_code=201, responses=RENEWED)
async def renew_team_key(team_id: str, person: AsPerson, control: Control) -> TeamKey:
    """Replace the SSH key of a team; machines that only have the old key cannot be reached any more."""
    return await control.database.write(
        lambda tx: team_key.renew(tx, person, team_id, control.settings, control.clock())
    )


@router.put("/agents/{agent_id}/team", responses=MOVED)
async def move_agent(
    agent_id: str, body: Annotated[AgentTransfer, Body(openapi_examples=MOVES)], person: AsPerson, control: Control
) -> AgentsMoved:
    """Move an agent to another team, with all data about its machine and guests; idempotent."""

    def step(tx: Tx) -> AgentsMoved:
        result = admin_team.move(tx, person, agent_id, body, control.clock())
        return AgentsMoved(team_id=person.team_named(body.team_id), agent_ids=result)

    moved = await control.database.write(step)
    for moved_id in moved.agent_ids:
        control.sessions.forget(moved_id)
        control.streams.close_subject(moved_id)
    return moved


def _teams_changed(control: State, people: Collection[str] = ()) -> None:
    """Drop all cached teams, and close the streams of the users whose teams have changed, so that they reconnect."""
    control.sessions.forget_all()
    for member in people:
        control.streams.close_owner(member)
