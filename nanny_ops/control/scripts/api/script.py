"""Scripts: download and digest for agents, list and upload for users."""

from dataclasses import asdict, dataclass
from typing import Annotated, Any, ClassVar

from fastapi import Body, Query, Response

from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.caller import AsAnyone, AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.scripts import scripts, signature
from nanny_ops.control.scripts.store import script_store
from nanny_ops.control.state import Control
from nanny_ops.protocol.patch import ScriptDigest, ScriptUpload, ScriptVersion

router = Router(prefix="/api", tags=["scripts"])
EXAMPLES: dict[str, Any] = {
    "a script": {"value": {"name": "list-only", "content": "#!/bin/sh\necho '[]'\n", "description": "Does nothing."}}
}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such script"}}
BYTES: dict[int | str, dict[str, Any]] = {
    **MISSING,
    200: {"content": {"text/x-shellscript": {"schema": {"type": "string"}}}, "description": "The script's bytes"},
}


@dataclass(frozen=True, kw_only=True)
class NewScript(ScriptUpload):
    """A script to add; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class AddedScript(ScriptVersion):
    """The stored script."""

    #: Only present, as true, if a byte-order mark or Windows line ends were removed so that Linux can run it.
    converted: bool = False


@router.get("/patches/{script_id}/script", response_class=Response, responses={**FLAT, **BYTES})
async def download_script(script_id: str, caller: AsAnyone, control: Control) -> Response:
    """Download a script, byte for byte as it is stored."""
    script = await control.database.write(lambda tx: scripts.get_for_download(tx, script_id, caller, control.clock()))
    headers = {"X-Content-Type-Options": "nosniff", "ETag": f'"{script.sha256}"'}
    return Response(script.content, media_type="text/x-shellscript", headers=headers)


@router.get("/patches/{script_id}/sha256", responses={**FLAT, **MISSING})
async def get_script_digest(script_id: str, caller: AsAnyone, control: Control) -> ScriptDigest:
    """Show the SHA-256 of the script in lower-case hex."""
    script = await control.database.read(lambda tx: scripts.named(tx, script_id, caller.teams))
    return ScriptDigest(sha256=script.sha256)


@router.post(
    "/scripts",
    status_code=201,
    response_model_exclude_defaults=True,
    responses={
        200: {"description": "The script exists already", "model": AddedScript},
        403: {"description": "The role does not allow it"},
    },
)
async def create_script(
    body: Annotated[NewScript, Body(openapi_examples=EXAMPLES)], person: AsPerson, control: Control, response: Response
) -> AddedScript:
    """Add a script; its id always names this version. Needs the role operator."""

    def step(tx: Tx) -> tuple[script_store.Script, bool]:
        script, new = scripts.add(tx, person, body, control.clock())
        if new:
            signature.sign(tx, control.signer, script, control.clock())
        return script, new

    script, new = await control.database.write(step)
    response.status_code = 201 if new else 200
    return AddedScript(**asdict(scripts.to_response(script)), converted=scripts.runnable(body.content) != body.content)


@router.get("/scripts")
async def list_scripts(
    person: AsPerson,
    control: Control,
    paging: Paging,
    name: Annotated[str, Query(max_length=255, description="Only versions of the script with this name")] = "",
) -> Listed[ScriptVersion]:
    """List versions, newest first."""
    found, total = await control.database.read(
        lambda tx: script_store.page(tx, person.teams, paging.limit, paging.offset, name)
    )
    return paging.of([scripts.to_response(script) for script in found], total)


@router.get("/scripts/{script_id}", responses=MISSING)
async def get_script(script_id: str, person: AsPerson, control: Control) -> ScriptVersion:
    """Show one version."""
    return scripts.to_response(await control.database.read(lambda tx: scripts.named(tx, script_id, person.teams)))
