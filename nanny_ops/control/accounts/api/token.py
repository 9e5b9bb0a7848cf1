"""Opaque tokens: create, list without secrets, revoke."""

from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

from fastapi import Body, Query

from nanny_ops.control.accounts import tokens
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import token_store
from nanny_ops.control.accounts.tokens import FLEET, OWN
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.protocol.token import EnrollmentTokenRequest, Token, TokenIssued, TokenRequest

router = Router(prefix="/api", tags=["tokens"])
FLEET_EXAMPLES: dict[str, Any] = {
    "ten nodes of one rack": {
        "value": {"name": "rack 4", "max_uses": 10, "ranges": ["192.0.2.0/24"], "tags": ["rack4"], "expires_in": 3600}
    }
}
OWN_EXAMPLES: dict[str, Any] = {
    "automation": {"value": {"name": "nightly patches", "scopes": ["read", "patch"], "expires_in": 2592000}},
    "one agent": {"value": {"name": "pve1 without refresh", "kind": "agent", "agent_id": "agent-123"}},
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such token among those that you may see"},
}
CREATE_RESPONSES: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it, or it needs a user who signed in with a password"},
    404: {"description": "No such agent"},
    409: {"description": "The agent is revoked"},
}
Name = Annotated[str, Query(max_length=128, description="Only tokens with this name")]


@dataclass(frozen=True, kw_only=True)
class NewEnrollmentToken(EnrollmentTokenRequest):
    """An enrolment token to create; unknown fields are refused, since a misspelt range would admit any address."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class NewToken(TokenRequest):
    """A token for automation or for an agent; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.post("/enrollment-tokens", status_code=201, responses=CREATE_RESPONSES)
async def create_enrollment_token(
    body: Annotated[NewEnrollmentToken, Body(openapi_examples=FLEET_EXAMPLES)], person: AsPerson, control: Control
) -> TokenIssued:
    """Create a token for unattended enrolment; its secret is shown only once. Needs operator."""
    created = await control.database.write(lambda tx: tokens.add_enrollment(tx, person, body, control.clock()))
    return tokens.issued(created, control.clock())


@router.get("/enrollment-tokens")
async def list_enrollment_tokens(
    person: AsPerson, control: Control, paging: Paging, name: Name = "", id_prefix: IdPrefix = ""
) -> Listed[Token]:
    """List the enrolment tokens of teams in which you are operator, newest first, including ended ones."""
    return await _page(person, control, paging, FLEET, name, id_prefix)


@router.post("/enrollment-tokens/{token_id}/revoke", responses=MISSING)
async def revoke_enrollment_token(token_id: str, person: AsPerson, control: Control) -> Token:
    """Revoke an enrolment token; machines that were enrolled with it stay enrolled."""
    return await _revoke(person, control, token_id, FLEET)


@router.post("/tokens", status_code=201, responses=CREATE_RESPONSES)
async def create_token(
    body: Annotated[NewToken, Body(openapi_examples=OWN_EXAMPLES)], person: AsPerson, control: Control
) -> TokenIssued:
    """Create a token for your automation or for an agent; its secret is shown only once."""
    created = await control.database.write(lambda tx: tokens.add(tx, person, body, control.clock()))
    return tokens.issued(created, control.clock())


@router.get("/tokens")
async def list_tokens(
    person: AsPerson, control: Control, paging: Paging, name: Name = "", id_prefix: IdPrefix = ""
) -> Listed[Token]:
    """List your own tokens, those of agents if you are operator, and those of all users if you are admin."""
    return await _page(person, control, paging, OWN, name, id_prefix)


@router.post("/tokens/{token_id}/revoke", responses=MISSING)
async def revoke_token(token_id: str, person: AsPerson, control: Control) -> Token:
    """Revoke a token immediately."""
    return await _revoke(person, control, token_id, OWN)


async def _page(
    person: Person, control: Control, paging: Paging, kinds: tuple[str, ...], name: str, id_prefix: str
) -> Listed[Token]:
    seen = tokens.visible(person, kinds)
    found, total = await control.database.read(
        lambda tx: token_store.page(tx, seen, paging.limit, paging.offset, name, id_prefix)
    )
    return paging.of([tokens.to_response(token, control.clock()) for token in found], total)


async def _revoke(person: Person, control: Control, token_id: str, kinds: tuple[str, ...]) -> Token:
    ended = await control.database.write(lambda tx: tokens.revoke(tx, person, token_id, kinds, control.clock()))
    control.sessions.forget(ended.id)
    if ended.agent_id is not None:
        control.streams.close_subject(ended.agent_id)  # a client with another valid token reconnects at once
    return tokens.to_response(ended, control.clock())
