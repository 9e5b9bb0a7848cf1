"""API tokens and enrollment tokens."""

from typing import Annotated, Literal

from fastapi import Form, Response

from nanny_ops.control.accounts.api import token as token_api
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import read_record, split
from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.control.http.page import Paging
from nanny_ops.protocol.token import DAY

router = make_router()
Kind = Literal["api", "enrollment"]
Text = Annotated[str, Form()]
LIFETIMES = [(3600, "1 hour"), (DAY, "1 day"), *((days * DAY, f"{days} days") for days in (7, 30, 90, 365))]


@router.get("/tokens")
@directory.page("Tokens", "permissions#users-and-teams")
async def show_tokens(visit: AsVisit, paging: Paging, kind: Kind = "api") -> Response:
    """List the tokens of one kind."""
    tokens = await (token_api.list_tokens if kind == "api" else token_api.list_enrollment_tokens)(
        visit.person, visit.control, paging
    )
    ids = {token.created_by for token in tokens.items}
    owners = await visit.control.database.read(
        lambda tx: {user.id: user.email for key in ids if (user := user_store.get(tx, key))}
    )
    return visit.render("token_list.html", tokens=tokens, kind=kind, owners=owners, lifetimes=LIFETIMES)


@router.post("/tokens")
@directory.action("Create an API token", "/console/tokens", role="viewer")
async def add_token(visit: AsVisit) -> Response:
    """Create an API token. The response itself shows the secret, so that it is in no URL and no cookie."""
    scopes = (await visit.request.form()).getlist("scopes")
    body = await read_record(visit, token_api.NewToken, "name", "expires_in", "team_id", scopes=scopes)
    return visit.render("token.html", token=await token_api.create_token(body, visit.person, visit.control))


@router.post("/tokens/enrollment")
@directory.action("Create an enrollment token", "/console/tokens?kind=enrollment")
async def add_enrollment_token(visit: AsVisit, ranges: Text = "", tags: Text = "") -> Response:
    """Create an enrollment token and show its secret."""
    names = ("name", "expires_in", "max_uses", "team_id")
    body = await read_record(visit, token_api.NewEnrollmentToken, *names, ranges=split(ranges), tags=split(tags))
    return visit.render("token.html", token=await token_api.create_enrollment_token(body, visit.person, visit.control))


@router.post("/tokens/{token_id}/revoke")
@directory.action("Revoke a token", "/console/tokens", role="viewer")
async def revoke_token(visit: AsVisit, token_id: str, kind: Annotated[Kind, Form()] = "api") -> Response:
    """Revoke a token."""
    revoke = token_api.revoke_token if kind == "api" else token_api.revoke_enrollment_token
    return visit.back(f"Token {(await revoke(token_id, visit.person, visit.control)).name} revoked.")
