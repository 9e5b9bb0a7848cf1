"""The application of a simulated guest: its owner's updater, and its database on a bind mount."""

import asyncio
from collections.abc import Sequence

from tests.fakes.night.guest import Inside, Run, Trait

UPDATERS = "/etc/nanny-ops/update.d"
#: The bind mount in a guest, and the folder of its node in which each VMID has the source.
MOUNT, SOURCES = "/srv/data", "/tank"
DEVICE = "64769"
_DATABASE = "library.db"
_SECONDS = 20


async def update(guest: Inside, run: Run) -> None:
    """Do what ``updaters/launch.sh`` does with the owner's updater."""
    await asyncio.sleep(_SECONDS)
    guest.unpack(guest.application, guest.offered[guest.application])
    del guest.disk.unfinished[guest.application]
    guest.start_service(guest.stage.seconds())
    guest.stage.tell(f"{guest.name}: its updater has run")
    run.stdout += b"exit 0\n"
    run.code = 0


def answer(guest: Inside, script: str, arguments: Sequence[str]) -> list[str] | None:
    """Return the lines of a script in ``updaters`` or ``outside_state``, by its name; None for any other."""
    match script:
        case "survey":
            return [*_survey(guest), "end"]
        case "find-state":
            return [f"{MOUNT}/{_DATABASE}"] if Trait.BIND_MOUNT in guest.traits else []
        case "stamp-state":
            return stamps(guest, arguments)
        case "open-mounts":
            return ["/", MOUNT]
        case "device":
            return [DEVICE]
    return None


def stamps(guest: Inside, paths: Sequence[str]) -> list[str]:
    size = 8192 if guest.has_migrated else 4096
    return [f"{size} 2026-01-01 00:00:00.000000000" if path.endswith(_DATABASE) else "-" for path in paths]


def _survey(guest: Inside) -> list[str]:
    if guest.application not in guest.disk.versions:
        return []
    path = f"{UPDATERS}/{guest.service}"
    versions = f"{guest.disk.versions[guest.application]}\t{guest.offered[guest.application]}"
    return [f"own\t{path}\t", f"told\t{path}\t{path}.version\t0\t{versions}"]
