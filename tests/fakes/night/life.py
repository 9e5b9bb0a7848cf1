"""The ordinary life of a guest during a night: its users, its jobs, its database, and its admin."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from random import Random

from nanny_ops.lab.pve.endpoint import backup
from tests.fakes.night import files
from tests.fakes.night.cluster import BACKUPS, NightCluster
from tests.fakes.night.commands import Commands
from tests.fakes.night.guest import Inside
from tests.fakes.night.scenario import Fault, Trouble

_OF_FILES = {
    Trouble.FILE_CREATED: files.create,
    Trouble.FILE_REPLACED: files.replace,
    Trouble.FILE_DELETED: files.delete,
}
#: The field of a guest that is set while each of these lasts.
_STATES = {Trouble.DATABASE_DOWN: "database_is_down", Trouble.DISK_FULL: "has_full_disk"}
TROUBLES = {*_OF_FILES, *_STATES, Trouble.BACKUP, Trouble.PAUSE, Trouble.ADMIN_ROLLS_BACK, Trouble.HICCUPS}
#: The least and the most seconds of a hiccup, and of the time between two.
_HICCUP = (20, 120)
#: How often, and after how many seconds, the admin tries to roll back a guest that is locked.
_TRIES, _PAUSE = 10, 30


class Life:
    """Plays the disturbances of ``TROUBLES``."""

    def __init__(self, cluster: NightCluster, commands: Commands) -> None:
        self._cluster = cluster
        self._stage = cluster.stage
        self._commands = commands
        # Not that of the stage, so that a change of the product changes no disturbance.
        self._random = Random(f"life {cluster.scenario.seed}")

    async def disturb(self, fault: Fault, guest: Inside) -> None:
        """Play a disturbance to its end."""
        if change := _OF_FILES.get(fault.trouble):
            self._stage.tell(f"{guest.name}: {fault.trouble} {change(guest, self._random)}")
        elif fault.trouble is Trouble.BACKUP:
            await self._stage.spawn("backup job", lambda: self._back_up(guest, fault.seconds)).task
        elif fault.trouble is Trouble.ADMIN_ROLLS_BACK:
            await self._stage.spawn("admin", lambda: self._roll_back(guest)).task
        elif fault.trouble is Trouble.PAUSE:
            await self._pause(fault.seconds)
        elif fault.trouble is Trouble.HICCUPS:
            await self._hiccup(guest, until=self._stage.seconds() + fault.seconds)
        else:
            with _state(guest, _STATES[fault.trouble]):
                await asyncio.sleep(fault.seconds)

    def _back_up(self, guest: Inside, seconds: float) -> None:
        """Run vzdump, which fails if the guest is locked."""
        kib_per_second = int(backup.bytes_to_read(guest.entry) / seconds / 1024)
        status = self._cluster.run_task(guest, "vzdump", vmid=guest.entry.vmid, storage=BACKUPS, bwlimit=kib_per_second)
        self._stage.tell(f"the backup of {guest.name} ends: {status}")

    def _roll_back(self, guest: Inside) -> None:
        for _ in range(_TRIES):
            if not guest.restore_points:
                return
            if self._cluster.run_task(guest, f"snapshot/{list(guest.restore_points)[-1]}/rollback") == "OK":
                guest.reject_by_rollback()
                guest.was_disturbed = True
                self._cluster.run_task(guest, "status/start")
                return
            self._stage.sleep(_PAUSE)

    async def _pause(self, seconds: float) -> None:
        for guest in self._cluster.guests.values():
            guest.was_disturbed = True
        self._commands.pause()
        await asyncio.sleep(seconds)
        self._commands.resume()

    async def _hiccup(self, guest: Inside, until: float) -> None:
        while self._stage.seconds() < until:
            with _state(guest, "has_hiccup"):
                await asyncio.sleep(self._random.uniform(*_HICCUP))
            await asyncio.sleep(self._random.uniform(*_HICCUP))


@contextmanager
def _state(guest: Inside, name: str) -> Iterator[None]:
    guest.was_disturbed = True
    setattr(guest, name, True)
    try:
        yield
    finally:
        setattr(guest, name, False)
