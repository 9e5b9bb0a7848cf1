"""Scripts: those that are shipped with nanny-ops, and those that operators add."""

import hashlib
import re
from collections.abc import Collection
from datetime import datetime
from functools import cache

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person, Principal
from nanny_ops.control.db.database import Tx
from nanny_ops.control.scripts.store import script_store
from nanny_ops.control.scripts.store.script_store import Script
from nanny_ops.errors import NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.patch_scripts import shipped
from nanny_ops.patch_scripts.distribution import SERVED, script_for
from nanny_ops.patch_scripts.shipped import identifier
from nanny_ops.protocol.patch import MAX_SCRIPT_NAME, ScriptUpload, ScriptVersion
from nanny_ops.protocol.text import text_file
from nanny_ops.protocol.text.clock import stamp

#: A name becomes part of a URL.
NAME = re.compile(rf"[a-z0-9][a-z0-9._-]{{0,{MAX_SCRIPT_NAME - 1}}}")


def ship(tx: Tx, now: datetime) -> None:
    """Store the versions that are shipped with this release, if missing."""
    known = {script.id for script in script_store.shipped(tx)}
    for script_id, name, checksum in shipped_scripts():
        if script_id not in known:
            script_store.add(
                tx,
                Script(
                    id=script_id,
                    team_id=None,
                    name=name,
                    description=f"Upgrades packages with {name}.",
                    content=shipped.content(name),
                    sha256=checksum,
                    shipped=True,
                    families=list(SERVED[name]),
                    created_at=now,
                ),
            )


@cache
def shipped_scripts() -> tuple[tuple[str, str, str], ...]:
    """Return id, name and SHA-256 of each shipped script."""
    digests = shipped.digests().items()
    return tuple((identifier(name, sha256), name, sha256) for name, sha256 in digests)


def add(tx: Tx, person: Person, upload: ScriptUpload, now: datetime) -> tuple[Script, bool]:
    """Store a script; return its version, and whether it is new. Raises Forbidden, ValidationFailed."""
    team_id = person.team_for("operator", "patch")
    content = _checked(upload)
    checksum = hashlib.sha256(content).hexdigest()
    script_id = identifier(upload.name, checksum)
    known = script_store.get(tx, script_id, [team_id])
    if known is None and script_store.exists(
        tx, script_id
    ):  # another team has the same script, which this team must not see
        script_id = identifier(upload.name, hashlib.sha256(team_id.encode() + content).hexdigest())
        known = script_store.get(tx, script_id, [team_id])
    if known is not None:
        return known, False
    script = Script(
        id=script_id,
        team_id=team_id,
        name=upload.name,
        description=upload.description.replace("\0", ""),
        content=content,
        sha256=checksum,
        shipped=False,
        families=[],
        created_at=now,
        created_by=person.id,
    )
    script_store.add(tx, script)
    audit.note(tx, "script.add", script.id, now, team_id, sha256=script.sha256)
    return script, True


def named(tx: Tx, script_id: str, teams: Collection[str]) -> Script:
    """Return a version that these teams may use. Raises NotFound."""
    script = script_store.get(tx, script_id, teams)
    if script is None:
        raise NotFound(f"There is no script '{script_id}'.")
    return script


def is_stored(tx: Tx, script_id: str, teams: Collection[str]) -> bool:
    """Return whether these teams have a version."""
    return script_store.get(tx, script_id, teams) is not None


def get_for_download(tx: Tx, script_id: str, caller: Principal, now: datetime) -> Script:
    """Return a version for download, and log the download in the audit log. Raises NotFound."""
    script = named(tx, script_id, caller.teams)
    audit.note(tx, "script.download", script.id, now, script.team_id or "", sha256=script.sha256)
    return script


def for_families(tx: Tx, families: Collection[str]) -> Script:
    """Return this release's script for the first of these distributions that has one.

    Each is a distribution's name, optionally with a version, ``centos:7.9``. Raises NoScriptForTarget.
    """
    words = [word for family in families for word in family.lower().split()]
    name, reason = script_for(words)
    own = {script_id for script_id, *_ in shipped_scripts()}  # the newest one depends on the clock and on downgrades
    if name and (script := script_store.preferred(tx, name, own)):
        return script
    description = ", ".join(sorted(set(words))) or "an unknown system"
    raise NoScriptForTarget(f"{reason or f'No shipped script supports {description}.'} Choose one with script_id.")


def among(tx: Tx, script: Script, pinned: Collection[str] | None) -> Script:
    """Return the newest shipped version of a script whose SHA-256 is pinned; the script itself if it is, or none is."""
    if pinned is None or script.sha256 in pinned:
        return script
    return script_store.newest_shipped(tx, script.name, pinned) or script


def replacement_of(script: Script) -> str:
    """Return the SHA-256 of this release's version of a script that another release has shipped; else nothing."""
    own = shipped.digests().get(script.name, "")
    return own if script.shipped and own != script.sha256 else ""


def to_response(script: Script) -> ScriptVersion:
    """Return a version as lists show it."""
    return ScriptVersion(
        id=script.id,
        name=script.name,
        description=script.description,
        sha256=script.sha256,
        shipped=script.shipped,
        families=script.families,
        created_by=script.created_by,
        created_at=stamp(script.created_at),
    )


def runnable(content: str) -> str:
    """Remove a byte-order mark and Windows line ends, with which Linux cannot run the script's first line.

    Other scripts are not changed, even if later lines have Windows line ends, since the sender may know their SHA-256.
    """
    plain = text_file.plain(content)
    return plain if plain.split("\n", 1)[0] != content.split("\n", 1)[0] else content


def _checked(upload: ScriptUpload) -> bytes:
    if not NAME.fullmatch(upload.name):
        raise ValidationFailed("name: use lower-case letters, digits, '.', '_' and '-' only.", field="name")
    content = runnable(upload.content)
    first = content.split("\n", 1)[0]
    if not first.startswith("#!") or not first[2:].strip():
        raise ValidationFailed("content: a script must begin with '#!' and its interpreter.", field="content")
    if "\0" in content:
        raise ValidationFailed("content: must not contain a NUL character; scripts are text.", field="content")
    try:
        return content.encode()
    except UnicodeEncodeError:
        raise ValidationFailed("content: must be valid Unicode.", field="content") from None
