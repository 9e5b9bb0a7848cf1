"""Signatures of scripts, and the public keys that verify them."""

from dataclasses import dataclass
from typing import Annotated, Any, ClassVar

from fastapi import Body, Response

from nanny_ops.control.http.caller import AsAnyone, AsPerson
from nanny_ops.control.http.router import Router
from nanny_ops.control.scripts import signature
from nanny_ops.control.state import Control
from nanny_ops.protocol.signature import (
    Endorsement,
    ScriptSignature,
    ScriptSignatures,
    SigningKeyEntry,
    SigningKeyUpload,
)

router = Router(prefix="/api", tags=["signatures"])
NAME = "9f2feb0f1ef425b292f2f94bc8482494"
TEXT = "A" * 86 + "=="
SIGNED: dict[str, Any] = {"a signature": {"value": {"key_id": NAME, "signature": TEXT}}}
KEYS: dict[str, Any] = {"a key": {"value": {"public_key": "A" * 43 + "=", "name": "offline key"}}}
MISSING: dict[int | str, dict[str, Any]] = {404: {"description": "No such script or key, or it has no signature"}}
REFUSED: dict[int | str, dict[str, Any]] = {
    **MISSING,
    403: {"description": "The role does not allow it"},
    409: {"description": "The key is retired or in use, or the team has too many keys"},
}


@dataclass(frozen=True, kw_only=True)
class NewSignature(ScriptSignature):
    """A signature to add; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@dataclass(frozen=True, kw_only=True)
class NewSigningKey(SigningKeyUpload):
    """A public key to register; unknown fields are refused."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.get("/patches/{script_id}/signature", responses=MISSING)
async def get_script_signatures(script_id: str, caller: AsAnyone, control: Control) -> ScriptSignatures:
    """List the signatures of the script: the control plane's own one, then all."""
    own = control.signer.key_id
    return await control.database.read(lambda tx: signature.of_script(tx, script_id, caller.teams, own))


@router.post(
    "/scripts/{script_id}/signatures",
    status_code=201,
    responses={**REFUSED, 200: {"description": "It exists already", "model": ScriptSignatures}},
)
async def sign_script(
    script_id: str,
    body: Annotated[NewSignature, Body(openapi_examples=SIGNED)],
    person: AsPerson,
    control: Control,
    response: Response,
) -> ScriptSignatures:
    """Add a signature that was made elsewhere by a registered key. Needs the role operator."""
    new = await control.database.write(lambda tx: signature.accept(tx, person, script_id, body, control.clock()))
    response.status_code = 201 if new else 200
    return await get_script_signatures(script_id, person, control)


@router.get("/signing-keys")
async def list_signing_keys(person: AsPerson, control: Control) -> list[SigningKeyEntry]:
    """List the signing keys, oldest first, including retired ones."""
    return await control.database.read(lambda tx: signature.listed(tx, person))


@router.post(
    "/signing-keys",
    status_code=201,
    responses={**REFUSED, 200: {"description": "It exists already", "model": SigningKeyEntry}},
)
async def create_signing_key(
    body: Annotated[NewSigningKey, Body(openapi_examples=KEYS)], person: AsPerson, control: Control, response: Response
) -> SigningKeyEntry:
    """Register the public half of a key that is kept elsewhere. Needs the role admin."""
    key, new = await control.database.write(lambda tx: signature.add_key(tx, person, body, control.clock()))
    response.status_code = 201 if new else 200
    return signature.to_response(key, [])


@router.post("/signing-keys/{key_id}/endorsements", responses=REFUSED)
async def endorse_signing_key(
    key_id: str, body: Annotated[Endorsement, Body(openapi_examples=SIGNED)], person: AsPerson, control: Control
) -> SigningKeyEntry:
    """Store the endorsement of a key by another one, so that agents that trust the endorsing key accept it."""
    key = await control.database.write(lambda tx: signature.endorse(tx, person, key_id, body, control.clock()))
    return signature.to_response(key, [body.key_id])


@router.post("/signing-keys/{key_id}/retire", responses=REFUSED)
async def retire_signing_key(key_id: str, person: AsPerson, control: Control) -> SigningKeyEntry:
    """Retire a key permanently. Needs the role admin."""
    own = control.signer.key_id
    key = await control.database.write(lambda tx: signature.retire(tx, person, key_id, own, control.clock()))
    return signature.to_response(key, [])
