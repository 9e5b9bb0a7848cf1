"""The clients of the simulated guests, which write one record per second and note when a service is down.

A set of records is a number with one bit for each. Every second record goes to the guest's service, and the others go
to a program that no update touches, and that so acknowledges writes while the service is down.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass

from tests.fakes.night.guest import Inside, Outage


@dataclass
class Writers:
    """Writes to all guests while the product runs."""

    guests: Mapping[int, Inside]
    #: Seconds between two records.
    pause: int = 1
    _number: int = 0

    async def write(self) -> None:
        while True:
            await asyncio.sleep(self.pause)
            self._number += 1
            record, is_for_service = 1 << self._number, self._number % 2 == 0
            for guest in self.guests.values():
                works = guest.works
                self._note(guest, works=works)
                if works if is_for_service else guest.is_booted and guest.has_network:
                    guest.acknowledged |= record
                    guest.disk.records |= record
                    guest.disk.service_records |= record * is_for_service

    def _note(self, guest: Inside, *, works: bool) -> None:
        is_down = bool(guest.outages) and guest.outages[-1].ended is None
        if works and is_down:
            guest.outages[-1].ended = guest.stage.seconds()
        elif not (works or is_down):
            guest.outages.append(Outage(guest.stage.seconds(), is_by_update=guest.has_harm))
        guest.down_seconds += 0 if works else self.pause
