"""Scripts, their signatures, and the keys that make them."""

from contextlib import suppress
from typing import Annotated

from fastapi import Form, Response
from starlette.datastructures import UploadFile

from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import read_record
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http.page import Paging
from nanny_ops.control.scripts import scripts, signature
from nanny_ops.control.scripts.api import script as script_api
from nanny_ops.control.scripts.api import signature as signature_api
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol.text import text_file

router = make_router()
Text = Annotated[str, Form()]


@router.get("/scripts")
@directory.page("Scripts", "reference/patch-scripts", also="signing keys")
async def show_scripts(visit: AsVisit, paging: Paging) -> Response:
    """List the scripts with who has signed them, and the signing keys."""
    listed = await script_api.list_scripts(visit.person, visit.control, paging)
    signers = await visit.control.database.read(
        lambda tx: {script.id: _signers(tx, visit, script.id) for script in listed.items}
    )
    keys = await signature_api.list_signing_keys(visit.person, visit.control)
    return visit.render("script_list.html", scripts=listed, signers=signers, keys=keys)


@router.post("/scripts")
@directory.action("Add a script", "/console/scripts", role="admin", also="upload")
async def add_script(visit: AsVisit, content: Text = "", team_id: Text = "") -> Response:
    """Add a script from a file or from the text field."""
    file = (await visit.request.form()).get("file")
    if isinstance(file, UploadFile) and file.filename:
        if content.strip():
            raise ValidationFailed("Choose a file or paste the content, not both.", field="file")
        content = _decode(await file.read())
    body = await read_record(visit, script_api.NewScript, "name", "description", content=content)
    person, response = visit.person.within(team_id) if team_id else visit.person, Response()
    added = await script_api.create_script(body, person, visit.control, response)
    notice = "Script added." if response.status_code == 201 else "This version exists already."
    return visit.redirect(f"/console/scripts/{added.id}", notice)


@router.get("/scripts/{script_id}")
@directory.page("Script", "permissions#sign-your-own-scripts")
async def show_script(visit: AsVisit, script_id: str) -> Response:
    """Show a script's content and signatures."""
    script, signers = await visit.control.database.read(
        lambda tx: (scripts.named(tx, script_id, visit.person.teams), _signers(tx, visit, script_id))
    )
    keys = await signature_api.list_signing_keys(visit.person, visit.control)
    content = script.content.decode(errors="replace")
    return visit.render("script.html", script=script, content=content, signers=signers, keys=keys)


@router.post("/scripts/{script_id}/signatures")
@directory.action("Add a signature to a script", "/console/scripts", role="admin")
async def add_signature(visit: AsVisit, script_id: str, signature: Text = "") -> Response:
    """Add a signature that was made elsewhere."""
    body = await read_record(visit, signature_api.NewSignature, "key_id", signature="".join(signature.split()))
    await signature_api.sign_script(script_id, body, visit.person, visit.control, Response())
    return visit.back("Signature verified and added.")


@router.post("/signing-keys")
@directory.action("Add a signing key", "/console/scripts", role="admin")
async def add_key(visit: AsVisit, public_key: Text = "") -> Response:
    """Register a public key, given alone or after its id as ``script keygen`` prints it."""
    body = await read_record(
        visit, signature_api.NewSigningKey, "name", "team_id", public_key="".join(public_key.split()[-1:])
    )
    await signature_api.create_signing_key(body, visit.person, visit.control, Response())
    return visit.back("Key added.")


@router.post("/signing-keys/{key_id}/retire")
@directory.action("Retire a signing key", "/console/scripts#keys", role="admin")
async def retire_key(visit: AsVisit, key_id: str) -> Response:
    """Retire a key permanently."""
    await signature_api.retire_signing_key(key_id, visit.person, visit.control)
    return visit.back("Key retired.")


def _signers(tx: Tx, visit: Visit, script_id: str) -> list[str]:
    with suppress(NotFound):
        found = signature.of_script(tx, script_id, visit.person.teams, visit.control.signer.key_id)
        return [signature.key_id for signature in found.signatures]
    return []


def _decode(content: bytes) -> str:
    """Decode a file; plain UTF-8 stays as it is, so that its SHA-256 is that of the file."""
    try:
        text_file.check_mark(content)
        return content.decode()
    except UnicodeDecodeError:
        raise ValidationFailed("The file is not text; save it as UTF-8.", field="file") from None
    except ValueError as error:
        raise ValidationFailed(f"The file cannot be read: {error}.", field="file") from None
