"""Releases of the agent: upload, list, download (resumable), sign."""

from collections.abc import AsyncIterator, Iterator
from functools import partial
from typing import Annotated, Any, BinaryIO

from fastapi import Body, Header, Request, Response
from fastapi.responses import StreamingResponse

from nanny_ops.control.accounts.principal import Principal
from nanny_ops.control.http import upload
from nanny_ops.control.http.caller import AsAnyone, AsPerson
from nanny_ops.control.http.file_part import parse_range
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.scripts import release as script_release
from nanny_ops.control.scripts.api.signature import REFUSED, SIGNED, NewSignature
from nanny_ops.control.scripts.release_archive import version_of
from nanny_ops.control.scripts.store import release_store
from nanny_ops.control.state import Control, State
from nanny_ops.control.support.computation import compute
from nanny_ops.protocol.release import ARCHIVE_CAP, Release
from nanny_ops.protocol.signature import ScriptSignatures

router = Router(prefix="/api/releases", tags=["releases"])
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such release"}}
ARCHIVE = {"application/x-tar": {"schema": {"type": "string", "format": "binary"}}}
BYTES: dict[int | str, dict[str, Any]] = {
    400: {"description": "For agents: the requested range is too long"},
    **MISSING,
    200: {"content": ARCHIVE, "description": "All"},
    206: {"content": ARCHIVE, "description": "The rest, from the requested byte"},
    416: {"description": "The range starts beyond the end"},
}
ADDED: dict[int | str, dict[str, Any]] = {
    200: {"description": "The archive exists already", "model": Release},
    403: {"description": "The role does not allow it"},
    413: {"description": "The archive is too large"},
    422: {"description": "This is not a release of the agent"},
}


@router.post("", status_code=201, responses=ADDED, openapi_extra=upload.BODY)
async def create_release(request: Request, person: AsPerson, control: Control, response: Response) -> Release:
    """Add a release: the body is the archive. It is signed with the control plane's key. Needs the role operator."""
    person.team_for("operator", "patch")  # before the archive is read
    with upload.scratch_file(control, "archive") as file:
        sha256, size = await upload.receive(request, file, ARCHIVE_CAP, "archive")
        version = await compute(person.id, partial(version_of, file))
        now, signer = control.clock(), control.signer
        release, new = await control.database.write(
            lambda tx: script_release.add(tx, person, signer, version, sha256, size, _pieces(file), now)
        )
    response.status_code = 201 if new else 200
    return script_release.to_response(release)


@router.get("")
async def list_releases(person: AsPerson, control: Control, paging: Paging) -> Listed[Release]:
    """List releases, newest first."""
    found, total = await control.database.read(
        lambda tx: release_store.page(tx, person.teams, paging.limit, paging.offset)
    )
    return paging.of([script_release.to_response(release) for release in found], total)


@router.get("/{release_id}", responses=MISSING)
async def get_release(release_id: str, person: AsPerson, control: Control) -> Release:
    """Show one release."""
    return script_release.to_response(
        await control.database.read(lambda tx: script_release.named(tx, release_id, person.teams))
    )


@router.get("/{release_id}/archive", response_class=Response, responses=BYTES)
async def download_release(
    release_id: str,
    caller: AsAnyone,
    control: Control,
    range: Annotated[str | None, Header(max_length=128)] = None,  # noqa: A002
) -> Response:
    """Download the archive; with a Range header an interrupted download continues."""
    release = await control.database.read(lambda tx: script_release.named(tx, release_id, caller.teams))
    headers = {"ETag": f'"{release.sha256}"', "Accept-Ranges": "bytes", "X-Content-Type-Options": "nosniff"}
    wanted = parse_range(range)
    if wanted and (wanted.first is None or wanted.last is not None):  # only the rest of a download is served
        wanted = None
    begin = (wanted.first or 0) if wanted else 0
    if begin and begin >= release.size:
        return Response(status_code=416, headers={"Content-Range": f"bytes */{release.size}"})
    headers["Content-Length"] = str(release.size - begin)
    if wanted:
        headers["Content-Range"] = f"bytes {begin}-{release.size - 1}/{release.size}"
    body = _from(control, caller, release, begin)
    return StreamingResponse(body, 206 if wanted else 200, headers, media_type="application/x-tar")


@router.get("/{release_id}/signature", responses=MISSING)
async def get_release_signatures(release_id: str, caller: AsAnyone, control: Control) -> ScriptSignatures:
    """List the signatures of the release: the control plane's own one, then all."""
    own = control.signer.key_id
    return await control.database.read(lambda tx: script_release.signed_by(tx, release_id, caller.teams, own))


@router.post(
    "/{release_id}/signatures",
    status_code=201,
    responses={**REFUSED, 200: {"description": "It exists already", "model": ScriptSignatures}},
)
async def sign_release(
    release_id: str,
    body: Annotated[NewSignature, Body(openapi_examples=SIGNED)],
    person: AsPerson,
    control: Control,
    response: Response,
) -> ScriptSignatures:
    """Add a signature that was made elsewhere by a registered key. Needs the role operator."""
    new = await control.database.write(lambda tx: script_release.accept(tx, person, release_id, body, control.clock()))
    response.status_code = 201 if new else 200
    return await get_release_signatures(release_id, person, control)


def _pieces(file: BinaryIO) -> Iterator[bytes]:
    file.seek(0)
    while piece := file.read(release_store.PIECE):
        yield piece


async def _from(control: State, caller: Principal, release: release_store.Release, begin: int) -> AsyncIterator[bytes]:
    position, skip = divmod(begin, release_store.PIECE)
    for number in range(position, -(-release.size // release_store.PIECE)):
        piece = await control.database.read(_reader(release.id, number, caller))
        yield piece[skip:]
        skip = 0


def _reader(release_id: str, number: int, caller: Principal) -> Any:
    return lambda tx: release_store.piece(tx, release_id, number, caller.teams)
