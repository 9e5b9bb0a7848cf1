"""Signing keys, their signatures of scripts, and the keys that agents receive."""

from collections.abc import Collection
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.scripts.scripts import named, shipped_scripts
from nanny_ops.control.scripts.signing import Signer, is_genuine
from nanny_ops.control.scripts.store import signature_store
from nanny_ops.control.scripts.store.script_store import Script
from nanny_ops.control.scripts.store.signature_store import Key
from nanny_ops.errors import Conflict, Forbidden, NotFound, ValidationFailed
from nanny_ops.protocol.signature import (
    ALGORITHM,
    KEY_SIZE,
    MAX_KEYS,
    SIGNATURE_SIZE,
    Endorsement,
    Origin,
    ScriptSignature,
    ScriptSignatures,
    SigningKey,
    SigningKeyEntry,
    SigningKeyUpload,
    decode,
    key_id,
    key_message,
    script_message,
)
from nanny_ops.protocol.text.clock import stamp, stamp_optional

#: Name of the control plane's own key.
OWN_NAME = "control plane"


def adopt(tx: Tx, signer: Signer, now: datetime) -> None:
    """Register the control plane's own key, and sign the shipped scripts.

    A new key also signs the scripts that operators have added so far. Later ones are signed only when they are added,
    so that a restart never signs a row that was inserted into the database directly.
    """
    key_pk = signature_store.row_id(None, signer.key_id)
    is_new = signature_store.get_key(tx, key_pk) is None
    if is_new:
        signature_store.add_key(
            tx,
            Key(key_pk, signer.key_id, None, signer.public_key, OWN_NAME, is_control_plane=True, added_at=now),
        )
    own = {script_id: checksum for script_id, _, checksum in shipped_scripts()}
    for script_id, checksum in signature_store.unsigned(tx, key_pk):
        if is_new or own.get(script_id) == checksum:
            signature_store.add(tx, script_id, key_pk, signer.sign(script_message(script_id, checksum)), now)


def sign(tx: Tx, signer: Signer, script: Script, now: datetime) -> None:
    """Sign a script that was just added with the control plane's own key."""
    message = script_message(script.id, script.sha256)
    signature_store.add(tx, script.id, signature_store.row_id(None, signer.key_id), signer.sign(message), now)


def of_script(tx: Tx, script_id: str, teams: Collection[str], own_key: str) -> ScriptSignatures:
    """Return the signatures of a script, the one by ``own_key`` first. Raises NotFound."""
    script = named(tx, script_id, teams)
    found = [signature for signature in signature_store.of_script(tx, script.id, teams) if not signature.retired]
    if not found:
        raise NotFound(f"The script '{script_id}' has no signature by a valid key.")
    found.sort(key=lambda signature: (signature.key_id != own_key, not signature.is_control_plane))
    signatures = [ScriptSignature(key_id=signature.key_id, signature=signature.signature) for signature in found]
    first = signatures[0]
    return ScriptSignatures(algorithm=ALGORITHM, key_id=first.key_id, signature=first.signature, signatures=signatures)


def accept(tx: Tx, person: Person, script_id: str, offered: ScriptSignature, now: datetime) -> bool:
    """Store a signature made elsewhere; return False if it exists. Raises NotFound, Forbidden, ValidationFailed."""
    script = named(tx, script_id, person.teams)
    keys = signing(tx, person, offered, script_message(script.id, script.sha256))
    added = [signature_store.add(tx, script.id, key.id, offered.signature, now, person.id) for key in keys]
    if any(added):
        audit.note(tx, "script.sign", script.id, now, script.team_id or "", key=offered.key_id, sha256=script.sha256)
    return any(added)


def signing(tx: Tx, person: Person, offered: ScriptSignature, message: bytes) -> list[Key]:
    """Verify an offered signature and return its keys.

    Raises NotFound, Forbidden, Conflict for a retired key, ValidationFailed for an invalid signature.
    """
    keys = _usable(tx, person, offered.key_id)
    _check(keys[0], message, offered.signature)
    return keys


def add_key(tx: Tx, person: Person, upload: SigningKeyUpload, now: datetime) -> tuple[Key, bool]:
    """Register a team's public key; return it and whether it is new. Raises Forbidden, ValidationFailed, Conflict."""
    team_id = person.granted_team("admin", "admin", upload.team_id)
    name = key_id(decode(upload.public_key, KEY_SIZE, "public_key"))
    if signature_store.get_key(tx, signature_store.row_id(None, name)) is not None:
        raise Conflict("This is the control plane's own key.")
    known = signature_store.get_key(tx, signature_store.row_id(team_id, name))
    if known is not None:
        return known, False
    if signature_store.count_keys(tx, team_id) >= MAX_KEYS // 2:  # the other half is the control plane's
        raise Conflict(f"A team has at most {MAX_KEYS // 2} signing keys, retired ones included.")
    key = Key(
        id=signature_store.row_id(team_id, name),
        key_id=name,
        team_id=team_id,
        public_key=upload.public_key,
        name=upload.name.replace("\0", ""),
        is_control_plane=False,
        added_at=now,
        added_by=person.id,
    )
    signature_store.add_key(tx, key)
    audit.note(tx, "key.add", name, now, team_id, name=key.name)
    return key, True


def endorse(tx: Tx, person: Person, key_name: str, offered: Endorsement, now: datetime) -> Key:
    """Store the endorsement of a key by another one. Raises NotFound, Forbidden, ValidationFailed, Conflict."""
    keys, verifiers = _usable(tx, person, key_name), _usable(tx, person, offered.key_id)
    message = key_message(decode(keys[0].public_key, KEY_SIZE, "public_key"), _origin(keys[0]))
    _check(verifiers[0], message, offered.signature)
    for key in keys:
        for by in verifiers:
            signature_store.add_endorsement(tx, key, by, offered.signature, now)
    audit.note(tx, "key.endorse", keys[0].key_id, now, keys[0].team_id or "", by=offered.key_id)
    return keys[0]


def retire(tx: Tx, person: Person, key_name: str, own_key: str, now: datetime) -> Key:
    """Retire a key permanently. Raises NotFound, Forbidden, and Conflict for the control plane's current key."""
    for key in _known(tx, person, key_name):
        if key.key_id == own_key and key.is_control_plane:
            raise Conflict("The control plane signs with this key; replace it first.")
        if key.team_id is not None:
            person.require(key.team_id, "admin")
        elif not person.is_admin:
            raise Forbidden("Only an admin of the installation may retire a key of the control plane.")
        person.allow("admin")
        if key.retired_at is None:
            signature_store.retire_key(tx, key.id, now)
            audit.note(tx, "key.retire", key.key_id, now, key.team_id or "", name=key.name)
    return _known(tx, person, key_name)[0]


def offered(tx: Tx, team_id: str) -> list[SigningKey]:
    """Return the signing keys that an agent of a team receives with its tokens."""
    words = signature_store.endorsements(tx, [team_id])
    return [
        SigningKey(
            key_id=key.key_id,
            public_key=key.public_key,
            origin=_origin(key),
            retired=key.retired_at is not None,
            endorsements=[Endorsement(key_id=by, signature=text) for by, text in words.get(key.id, [])],
        )
        for key in signature_store.keys(tx, [team_id])
    ]


def listed(tx: Tx, person: Person) -> list[SigningKeyEntry]:
    """Return all keys that a person may see."""
    words = signature_store.endorsements(tx, person.teams)
    return [to_response(key, [by for by, _ in words.get(key.id, [])]) for key in signature_store.keys(tx, person.teams)]


def to_response(key: Key, endorsed_by: list[str]) -> SigningKeyEntry:
    """Return a key as the API shows it."""
    return SigningKeyEntry(
        key_id=key.key_id,
        public_key=key.public_key,
        name=key.name,
        origin=_origin(key),
        added_at=stamp(key.added_at),
        added_by=key.added_by,
        retired_at=stamp_optional(key.retired_at),
        endorsed_by=endorsed_by,
    )


def _origin(key: Key) -> Origin:
    return "control-plane" if key.is_control_plane else "offline"


def _known(tx: Tx, person: Person, key_name: str) -> list[Key]:
    keys = signature_store.named(tx, key_name, person.teams)
    if not keys:
        raise NotFound(f"There is no signing key '{key_name}'.")
    return keys


def _usable(tx: Tx, person: Person, key_name: str) -> list[Key]:
    """Return the keys with a name in teams where the person is operator."""
    teams = person.teams_for("operator", "patch")
    keys = [key for key in _known(tx, person, key_name) if key.team_id is None or key.team_id in teams]
    if not keys:
        raise Forbidden("This needs the role 'operator' in the team of the signing key.")
    active = [key for key in keys if key.retired_at is None]
    if not active:
        raise Conflict(f"The signing key '{key_name}' is retired.")
    return active


def _check(key: Key, message: bytes, signature: str) -> None:
    raw = decode(signature, SIGNATURE_SIZE, "signature")
    if not is_genuine(decode(key.public_key, KEY_SIZE, "public_key"), message, raw):
        raise ValidationFailed(
            f"signature: this is not a valid signature by the key '{key.key_id}'.", field="signature"
        )
