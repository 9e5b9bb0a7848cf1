"""The join command, and what a node calls while it joins or leaves."""

import asyncio
from dataclasses import dataclass, replace
from typing import Annotated, Any, ClassVar

from fastapi import Body, Query, Request, Response
from fastapi.responses import FileResponse, PlainTextResponse

from nanny_ops.control.accounts import tokens
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import open_changes
from nanny_ops.control.agents import join
from nanny_ops.control.agents.api import agent as agent_api
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import join_progress
from nanny_ops.control.http.access import LIMITED_BY_ADDRESS
from nanny_ops.control.http.caller import AsAgent, AsPerson, Peer, bearer
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.join import JoinLine, JoinProgress, JoinRequest

router = Router(prefix="/api/join", tags=["enrolment"])
DEB = "application/vnd.debian.binary-package"
EXAMPLES: dict[str, Any] = {"a cluster": {"value": {"allow": "guests", "cluster": True}}}
NOT_READY: dict[int | str, dict[str, Any]] = {
    409: {"description": "The control plane has no package of the agent, or no address that agents can use"}
}
PACKAGE: dict[int | str, dict[str, Any]] = {
    200: {"content": {DEB: {"schema": {"type": "string", "format": "binary"}}}},
    403: {"description": "The enrolment token may not be used from this address"},
    404: {"description": "There is no package for this architecture"},
    **NOT_READY,
}


@dataclass(frozen=True, kw_only=True)
class NewJoinLine(JoinRequest):
    """A join line to create; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.post("", status_code=201, responses={403: {"description": "The role does not allow it"}, **NOT_READY})
async def create_join_line(
    body: Annotated[NewJoinLine, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control
) -> JoinLine:
    """Create the line that joins a node; it works for one hour and is shown only once. Needs operator."""
    person.granted_team("operator", "enrol", body.team_id)
    script = await asyncio.to_thread(join.make_script, control.settings, control.public_url)
    return await control.database.write(lambda tx: join.add_line(tx, person, body, script, control.clock()))


@router.get("/script", response_class=PlainTextResponse, responses=NOT_READY, dependencies=[LIMITED_BY_ADDRESS])
async def get_join_script(control: Control) -> str:
    """Return the script that a join line runs; it holds no secret."""
    return (await asyncio.to_thread(join.make_script, control.settings, control.public_url)).text


@router.get("/package", response_class=FileResponse, responses=PACKAGE)
async def get_join_package(
    request: Request,
    control: Control,
    peer: Peer,
    architecture: Annotated[str, Query(max_length=32, description="As dpkg names it")] = "amd64",
) -> Response:
    """Return the agent's Debian package; needs an enrolment token, and does not count as a use of it."""
    secret = bearer(request.headers.get("authorization"))
    await control.database.read(lambda tx: tokens.allowed(tx, secret, peer, control.clock()))
    path = (await asyncio.to_thread(join.packages, control.settings)).get(architecture)
    if path is None:
        raise NotFound(f"There is no package of the agent for '{architecture}'.")
    return FileResponse(path, media_type=DEB, filename=path.name)


@router.get("/progress", responses=FLAT)
async def get_join_progress(agent: AsAgent, control: Control) -> JoinProgress:
    """Show an agent the health of its cluster's agents, the first pending updates, and the runs that need it."""

    def read(tx: Tx) -> JoinProgress:
        found = join_progress.load(tx, agent, control.clock(), checks=bool(control.settings.survey_hours))
        return replace(found, open_changes=open_changes.of_agent(tx, agent, control.clock()))

    return await control.database.read(read)


@router.post("/leave", status_code=204, response_class=Response, responses=FLAT)
async def revoke_own_agent(agent: AsAgent, control: Control) -> Response:
    """Revoke the calling agent, whose machine removes it."""
    itself = Person(agent.id, agent.id, agent.id, is_admin=False, roles={agent.team_id: "operator"})
    await agent_api.revoke_agent(agent.id, itself, control)
    return Response(status_code=204)
