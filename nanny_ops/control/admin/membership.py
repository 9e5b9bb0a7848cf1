"""A control plane among those of a PostgreSQL database: it joins them, gives signs of life, and leaves."""

import asyncio
import secrets
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial

import structlog

from nanny_ops.control.admin import pairing, planes
from nanny_ops.control.admin.store import plane_store
from nanny_ops.control.admin.store.plane_store import Plane
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.peers import Peers
from nanny_ops.control.events.worker import Worker
from nanny_ops.control.orders.store.shared_output_store import SharedOutputs
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks.folder import Folders
from nanny_ops.control.scripts import shared_key, signature, signing
from nanny_ops.control.scripts.signing import Signer
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Unavailable
from nanny_ops.protocol.text.local_times import moment

log = structlog.get_logger()
#: Seconds between two signs of life, and between two searches for what is left in the data directory or by others.
INTERVAL, TIDY_INTERVAL = 20.0, 600.0
#: Time without a sign of life after which the waiting playbook runs of a control plane are ended.
GONE_AFTER = timedelta(minutes=15)
#: Seconds that a shutdown waits for the database to note it.
LEAVE_TIMEOUT = 5.0


class Membership:
    """This control plane, and the others as they were at its last sign of life."""

    def __init__(
        self,
        database: Database,
        settings: Settings,
        peers: Peers,
        use_signer: Callable[[Signer], None],
        clock: Callable[[], datetime],
    ) -> None:
        """Do nothing yet; ``use_signer`` gets the signing key, and each that replaces it."""
        self._database, self._settings, self._peers = database, settings, peers
        self._use_signer, self._clock = use_signer, clock
        self._own: Plane | None = None
        self._others: list[Plane] = []
        self._warned: dict[str, str] = {}
        quiet = Bus()  # events do not concern these
        self._beating = Worker(quiet, self.beat, failure="no sign of life stored", retry=INTERVAL)
        self._tidying = Worker(quiet, self.tidy, failure="outputs not moved to the database", retry=60)
        peers.on("planes", self._beating.wake)
        peers.answer("sees", self._sees)

    async def join(self) -> None:
        """Register, and take the signing key of all. Raises SettingsError if this control plane does not fit."""
        own, self._others = await asyncio.to_thread(self._database.write_now, self._register)
        if any([await self._is_copy_of(twin) for twin in self._others if twin.home == own.home]):
            # With one id, both would start the same playbook runs.
            log.warning("the data directory is a copy of another control plane's, and gets an id of its own")
            await asyncio.to_thread(Folders(self._settings.data_dir / "playbooks").forget_home)
            await self._database.write(partial(plane_store.remove, plane=own))
            own, self._others = await asyncio.to_thread(self._database.write_now, self._register)
        self._own = own
        await self.beat()
        self._peers.tell("planes")

    def start(self) -> None:
        """Begin the work in the background."""
        self._beating.start()
        self._tidying.start()

    async def stop(self) -> None:
        """End it, and note that this control plane has stopped."""
        await self._beating.stop()
        await self._tidying.stop()
        if (own := self._own) is not None:
            stopped = replace(own, seen_at=self._clock(), stopped=True)
            with suppress(Unavailable, TimeoutError):
                async with asyncio.timeout(LEAVE_TIMEOUT):
                    await self._database.write(lambda tx: plane_store.put(tx, stopped))

    def problems(self) -> dict[str, str]:
        """Return the other control planes by their place, each with what is wrong or an empty text.

        One that was stopped is left out, and after a day one that has failed.
        """
        own, now = self._own, self._clock()
        return {
            other.place: planes.difference(own, other)
            if planes.is_up(other, now)
            else f"It has not run since {moment(other.seen_at)}."
            for other in self._others
            if own is not None and not other.stopped and now - other.seen_at < timedelta(days=1)
        }

    async def beat(self) -> float:
        """Give a sign of life, and follow the others and their signing key; return the seconds until the next."""
        if (own := self._own) is None:
            return INTERVAL
        if self._others:
            own = replace(own, digests=await asyncio.to_thread(planes.digests, self._database.seal, self._settings))
        signer = await self._database.read(shared_key.current)
        if signer is not None and signer.key_id != own.signing_key_id:
            await asyncio.to_thread(signing.keep_signer, self._settings.data_dir, signer)
            self._use_signer(signer)
            own = replace(own, signing_key_id=signer.key_id)
        self._own = seen = replace(own, seen_at=self._clock())
        self._others = await self._database.write(lambda tx: planes.register(tx, seen))
        self._peers.are_present = any(planes.is_up(other, seen.seen_at) for other in self._others)
        problems = self.problems()
        for place, problem in problems.items() - self._warned.items():
            if problem:
                log.warning("another control plane needs attention", place=place, reason=problem)
        self._warned = problems
        return INTERVAL

    async def tidy(self) -> float:
        """Move outputs from the data directory to the database, and end what control planes that are gone have left."""
        outputs, moved = SharedOutputs(self._settings.data_dir, self._database.aside), 0
        for order_id in await asyncio.to_thread(outputs.local_orders):
            try:
                moved += await asyncio.to_thread(outputs.move_in, order_id)
            except Unavailable as error:
                if not isinstance(error.__cause__, OSError):
                    raise
                log.warning("outputs not moved to the database", order=order_id, reason=error.message)
        if moved:
            log.info("outputs moved to the database", files=moved)
        await self._database.write(self._tidy_runs)
        return TIDY_INTERVAL

    def _tidy_runs(self, tx: Tx) -> None:
        now = self._clock()
        present = planes.homes_seen(plane_store.every(tx), now - GONE_AFTER)
        playbook_run.tidy_orphans(tx, present, self._settings, now - GONE_AFTER, now)

    def _register(self, tx: Tx) -> tuple[Plane, list[Plane]]:
        tx.lock(planes.START_LOCK)
        settings, now = self._settings, self._clock()
        pairing.check_key(tx, settings)
        home = Folders(settings.data_dir / "playbooks").home
        # The record names no signing key until the first sign of life has written its file.
        own = replace(planes.describe(tx, settings, now), process=self._peers.id)
        before = [plane for plane in plane_store.every(tx) if plane.home == home and planes.succeeds(own, plane, now)]
        signer = shared_key.choose(tx, settings.data_dir, before[0].signing_key_id if before else "")
        signature.adopt(tx, signer, now)
        return own, planes.register(tx, own)

    async def _is_copy_of(self, twin: Plane) -> bool:
        """Return whether a control plane with the same id of its data directory runs, and has another directory."""
        probe = self._settings.data_dir / f".probe-{secrets.token_hex(8)}"
        await asyncio.to_thread(probe.touch)
        try:
            is_shared = await self._peers.ask(twin.process, "sees", probe.name)
        finally:
            await asyncio.to_thread(probe.unlink)
        return is_shared is False

    async def _sees(self, name: str) -> bool:
        return await asyncio.to_thread((self._settings.data_dir / name).exists)
