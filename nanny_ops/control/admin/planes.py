"""The control planes of a PostgreSQL database: which there are, and whether they fit together.

All need the same secret key. A control plane with another one would refuse the others' tokens, fail to decrypt what
they store, and break the audit log, so :mod:`.pairing` refuses it.
"""

import hashlib
import hmac
import os
import socket
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import lru_cache
from pathlib import Path

from pydantic import SecretStr

from nanny_ops import __version__
from nanny_ops.control.admin.store import plane_store
from nanny_ops.control.admin.store.plane_store import Plane
from nanny_ops.control.db.database import Tx
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.settings import Settings
from nanny_ops.errors import SettingsError

#: The lock under which a control plane prepares the database and registers.
START_LOCK = "start of a control plane"
#: Time without a sign of life after which a control plane counts as down, and after which it is forgotten.
DOWN_AFTER, FORGOTTEN_AFTER = timedelta(seconds=60), timedelta(days=30)
#: Directories whose content should be equal; other settings that name a file belong to the machine, as do these.
COMPARED_DIRECTORIES = ("package_dir", "playbook_dir", "rule_dir")
OF_THE_MACHINE = frozenset(
    {"host", "port", "behind_proxy", "trusted_proxies", "database_url", "secret_key", "log_format", "log_level"}
    | {"playbook_url", "playbook_parallel", "playbook_memory_mb", "playbook_forks", "backup_keep"}
)


def describe(tx: Tx, settings: Settings, now: datetime) -> Plane:
    """Return the control plane with these settings; a data directory that none has used yet has no ``home``."""
    home = Folders(settings.data_dir / "playbooks").known_home
    return Plane(home=home, place=place_of(settings), secret_id=secret_id(tx), seen_at=now)


def place_of(settings: Settings) -> str:
    """Return the host name and the data directory of this control plane."""
    return f"{socket.gethostname()}:{settings.data_dir.absolute()}"[:512]


def secret_id(tx: Tx) -> str:
    """Return a fingerprint of this control plane's secret key."""
    return _digest(tx.seal, "secret key")


def known(tx: Tx) -> list[Plane]:
    """Return the control planes on record; SQLite and the databases of early releases have none."""
    return plane_store.every(tx) if plane_store.has_table(tx) else []


def is_up(plane: Plane, now: datetime) -> bool:
    """Return whether a control plane has given a sign of life lately, and has not stopped since."""
    return not plane.stopped and now - plane.seen_at < DOWN_AFTER


def register(tx: Tx, own: Plane) -> list[Plane]:
    """Store a control plane in place of those that it succeeds, and return the others."""
    others = []
    for other in plane_store.every(tx):
        if succeeds(own, other, own.seen_at) or own.seen_at - other.seen_at > FORGOTTEN_AFTER:
            plane_store.remove(tx, other)
        else:
            others.append(other)
    plane_store.put(tx, own)
    return others


def accept_secret(tx: Tx, settings: Settings, now: datetime) -> list[str]:
    """Make this secret key that of the database; return the places that need it. Raises SettingsError."""
    tx.lock(START_LOCK)
    own = describe(tx, settings, now)
    differing = [other for other in plane_store.every(tx) if other.secret_id != own.secret_id]
    for other in differing:
        if is_up(other, now):
            raise SettingsError(
                f"The control plane {other.place} runs with another secret key. Copy that key, or stop it first; "
                "one that was killed counts as running for a minute."
            )
        plane_store.remove(tx, other)
    if not plane_store.every(tx):
        plane_store.put(tx, replace(own, stopped=True))
    return [other.place for other in differing if other.place != own.place]


def require_all_down(tx: Tx, settings: Settings, now: datetime) -> None:
    """Raise SettingsError if another control plane runs."""
    if running := [other.place for other in known(tx) if is_up(other, now) and other.place != place_of(settings)]:
        raise SettingsError(
            f"Stop the other control planes first: {', '.join(running)}. One that was killed counts as running for a "
            "minute."
        )


def digests(seal: bytes, settings: Settings) -> dict[str, str]:
    """Return keyed hashes of the version, the settings and the directories that should be equal; this reads files."""
    values: dict[str, object] = {"version": __version__}
    for name, field in Settings.model_fields.items():
        value = getattr(settings, name)
        if name in COMPARED_DIRECTORIES:
            values[name] = _content(value) if value else []
        elif name not in OF_THE_MACHINE and field.annotation not in (Path, Path | None):
            values[name] = value.get_secret_value() if isinstance(value, SecretStr) else value
    return {name: _digest(seal, repr((name, value))) for name, value in values.items()}


def difference(own: Plane, other: Plane) -> str:
    """Return what should be equal on two control planes and is not; empty if there is nothing."""
    names = [name for name, digest in own.digests.items() if other.digests.get(name, digest) != digest]
    shown = [f"the files in {name}" if name in COMPARED_DIRECTORIES else name for name in names]
    return f"It differs from this control plane in {', '.join(shown)}; make them equal." if names else ""


def homes_seen(planes: Sequence[Plane], since: datetime) -> set[str]:
    """Return the data directories whose control planes ran since an instant."""
    return {plane.home for plane in planes if plane.seen_at >= since}


def succeeds(own: Plane, other: Plane, now: datetime) -> bool:
    """Return whether a record is of this control plane, also before it was moved or lost its data directory."""
    same = (own.home == other.home, own.place == other.place)
    return all(same) or (any(same) and not is_up(other, now))


def _digest(seal: bytes, text: str) -> str:
    return hmac.digest(seal, b"planes " + text.encode(errors="replace"), "sha256")[:8].hex()


def _content(directory: Path) -> list[tuple[str, str]]:
    """Return the names and hashes of the files below a directory, without hidden ones."""
    found = []
    for parent, directories, names in os.walk(directory):
        directories[:] = [name for name in directories if not name.startswith((".", "__pycache__"))]
        for file in (Path(parent, name) for name in names if not name.startswith(".")):
            try:
                status = file.stat()
                digest = _file_digest(file, status.st_size, status.st_mtime_ns) if file.is_file() else ""
            except OSError:
                digest = "unreadable"
            found.append((str(file.relative_to(directory)), digest))
    return sorted(found)


@lru_cache(maxsize=16_384)
def _file_digest(file: Path, _size: int, _changed_at: int) -> str:
    with file.open("rb") as source:
        return hashlib.file_digest(source, "sha256").hexdigest()
