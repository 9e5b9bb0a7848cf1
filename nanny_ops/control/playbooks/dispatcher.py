"""Starts playbook runs, copies their events to the event log, and reattaches to them after a restart."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from pathlib import Path
from typing import IO

import structlog

from nanny_ops.control.accounts import team_key
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.db.database import Database
from nanny_ops.control.db.topic import Topic
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.worker import Worker
from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.orders.store.shared_output_store import outputs_in
from nanny_ops.control.playbooks import process_tree
from nanny_ops.control.playbooks import runs as playbook_run
from nanny_ops.control.playbooks import supervisor as playbook_supervisor
from nanny_ops.control.playbooks.catalogue import Catalogue, Entry, require_ansible
from nanny_ops.control.playbooks.folder import OUTPUT, Folder, Folders, Order, RunResult
from nanny_ops.control.playbooks.runs import progress_of, spec_of
from nanny_ops.control.playbooks.secret_file import require_readable
from nanny_ops.control.playbooks.store import playbook_run_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.errors import Conflict, NannyError
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.playbook_run import RunOutcome
from nanny_ops.protocol.text.clock import EPOCH, now, parse_stamp

log = structlog.get_logger()
#: Seconds between two polls: while something runs, and otherwise unless an event is logged.
BUSY, IDLE = 0.5, 5.0
#: Seconds between two polls at least: every job and parent order wakes the runner.
MIN_INTERVAL = 0.1
#: Seconds between two sweeps for old and abandoned runs.
SWEEP = 600.0
#: Time for a supervisor to start, maximum attempts to start it, and time for it to exit when asked to.
START_TIMEOUT, TRIES, GRACE = timedelta(seconds=30), 3, timedelta(seconds=60)
LOST = "The playbook process ended without a result; its events show what it did until then. The run is not repeated."


@dataclass
class Watched:
    """The state of an active run in this process: how far it has read, and when it started a supervisor."""

    offset: int = 0
    skip: int = 0
    started: datetime | None = None
    tries: int = 0


@dataclass
class PlaybookRunner:
    """Executes the runs of one data directory; if several processes share it, only one does."""

    database: Database
    folders: Folders
    catalogue: Catalogue
    settings: Settings
    bus: Bus
    launch: Callable[[Folder, str], None] = playbook_supervisor.launch
    clock: Callable[[], datetime] = now
    counts: ProcessMetrics = field(default_factory=ProcessMetrics)
    _watched: dict[str, Watched] = field(default_factory=dict)
    _lock: IO[bytes] | None = None
    _swept: datetime | None = None

    def __post_init__(self) -> None:
        """Start nothing yet."""
        self._worker = Worker(
            self.bus,
            self._round,
            failure="playbook runs not polled",
            retry=IDLE,
            pause=MIN_INTERVAL,
            topic=Topic.OWN_ORDERS,
        )

    def start(self) -> None:
        """Start; the store must be ready."""
        self._worker.start()

    async def stop(self) -> None:
        """Stop; the next runner reattaches to active runs."""
        await self._worker.stop()
        if self._lock is not None:
            self._lock.close()

    async def step(self) -> bool:
        """Poll each open run once; return whether any is still active."""
        found = await self.database.read(lambda tx: playbook_run_store.open_of(tx, self.folders.home))
        running = [run for run in found if run.status == Status.RUNNING and await self._follow(run)]
        elsewhere: list[StoredOrder] = []
        if any(run.status == Status.PENDING for run in found):
            elsewhere = await self.database.read(lambda tx: playbook_run_store.running_elsewhere(tx, self.folders.home))
        for run in found:
            if run.status != Status.PENDING or len(running) >= self.settings.playbook_parallel:
                continue
            if not playbook_run.waits(run, [*running, *elsewhere]) and await self._begin(run):
                running.append(run)
        return bool(running)

    async def sweep(self) -> None:
        """Delete old runs, and end abandoned ones."""
        home = self.folders.home
        for run in await self.database.write(lambda tx: playbook_run.abandon(tx, home, self.clock())):
            lifecycle.count_end(self.counts, run)
        for key in await self.database.write(lambda tx: playbook_run.delete_old(tx, home, self.settings, self.clock())):
            await asyncio.to_thread(self.folders.of(key).drop)
        run_ids = await asyncio.to_thread(self.folders.run_ids)
        for key in await self.database.read(
            lambda tx: playbook_run_store.unknown(tx, run_ids)
        ):  # their team was removed
            await asyncio.to_thread(self.folders.of(key).drop)

    async def _round(self) -> float:
        """Do one round, unless another process holds the lock; return the seconds until the next."""
        if self._lock is None:
            self._lock = await asyncio.to_thread(self.folders.try_lock)
        if self._lock is None:
            return IDLE
        busy = await self.step()
        if self._swept is None or (self.clock() - self._swept).total_seconds() >= SWEEP:
            if self._swept is None:  # an earlier release has not shared them
                for run_id in await asyncio.to_thread(self.folders.run_ids):
                    await self._share(run_id)
            self._swept = self.clock()
            await self.sweep()
        if not busy:
            return IDLE
        await asyncio.sleep(BUSY - MIN_INTERVAL)  # events do not shorten this: each poll of a run logs some
        return 0

    async def _begin(self, run: StoredOrder) -> bool:
        watched = self._watched.setdefault(run.id, Watched())
        folder, spec = self.folders.of(run.id), spec_of(run)
        try:
            key = await self.database.write(lambda tx: team_key.private(tx, run.team_id, self.settings, self.clock()))
            entry, order = await asyncio.to_thread(self._order, run, bool(key))
            given = await asyncio.to_thread(self.catalogue.resolved, entry, spec.vars)
            inventory, excluded = await self.database.read(lambda tx: playbook_run.inventory(tx, run))
            if excluded != progress_of(run).excluded:
                await self.database.write(lambda tx: playbook_run.exclude(tx, run.id, excluded, self.clock()))
            scopes = entry.playbook.token
            token = await self.database.write(lambda tx: playbook_run.begin(tx, run.id, self.clock(), scopes))
            if token is None:
                return False
            watched.started, watched.tries = self.clock(), watched.tries + 1
            await asyncio.to_thread(folder.prepare, order, inventory, given, spec.host_keys, key)
            await asyncio.to_thread(self.launch, folder, token)
        except (NannyError, OSError) as error:
            await self._end(run, RunResult(outcome=RunOutcome.REFUSED, reason=f"It could not be started: {error}"))
            return False
        log.info("playbook run started", id=run.id, playbook=spec.playbook, check=spec.check, excluded=len(excluded))
        return True

    def _order(self, run: StoredOrder, has_own_key: bool) -> tuple[Entry, Order]:
        """Return the playbook and the supervisor's order; ``has_own_key`` if the run's folder has the team's key.

        Raises NannyError if the ordered playbook is no longer available.
        """
        require_ansible()
        require_readable(self.settings)
        spec = spec_of(run)
        entry = self.catalogue.find(spec.playbook)
        if self.catalogue.digest(entry, spec.vars) != spec.digest:
            raise Conflict("The playbook's files have changed since it was requested.")
        terms = self.settings
        folder = self.folders.of(run.id)
        foreign = run.team_id if run.team_id != DEFAULT else ""
        return entry, Order(
            run_id=run.id,
            playbook=str(entry.path),
            check=spec.check,
            timeout=spec.timeout_seconds,
            memory=terms.playbook_memory_mb,
            forks=terms.playbook_forks,
            ansible_home=str(self.folders.ansible_home(foreign)),
            remote_user=terms.playbook_remote_user,
            ssh_key_file=_named(folder.ssh_key if has_own_key else terms.playbook_ssh_key_file),
            only_this_key=bool(foreign),
            with_user_keys=has_own_key and not foreign,
            vault_password_file=_named(terms.playbook_vault_password_file),
            known_hosts_file=_named(terms.playbook_known_hosts_file),
            host_keys_file=_named(folder.host_keys) if spec.host_keys else "",
            url=terms.playbook_url or terms.address,
            ca_file=_named(terms.playbook_ca_file),
        )

    async def _follow(self, run: StoredOrder) -> bool:
        """Read new events; return whether the run is still active."""
        watched = self._watched.setdefault(run.id, Watched(skip=progress_of(run).events))
        folder = self.folders.of(run.id)
        kept = await asyncio.to_thread(folder.is_supervised)  # checked first: the files of a dead process are final
        await self._read(run, folder, watched)
        await self._share(run.id)
        if not kept and not folder.has_started:
            return await self._revive(run, watched)
        if kept:
            await self._press(run, folder)
            return True
        result = await asyncio.to_thread(folder.read_result)
        if result is None:
            met = await asyncio.to_thread(process_tree.kill, lambda: process_tree.marked(run.id))
            left = f" {met} leftover processes were killed." if met else ""
            result = RunResult(outcome=RunOutcome.UNKNOWN, reason=LOST + left)
        await self._end(run, result)
        return False

    async def _read(self, run: StoredOrder, folder: Folder, watched: Watched) -> None:
        while True:
            lines, offset = await asyncio.to_thread(folder.read, watched.offset)
            fresh = lines[watched.skip :]
            if fresh or self._is_stale(run):
                await self.database.write(lambda tx, fresh=fresh: playbook_run.ingest(tx, run.id, fresh, self.clock()))  # type: ignore[misc]
            watched.offset, watched.skip = offset, max(0, watched.skip - len(lines))
            if not lines:
                return

    async def _share(self, run_id: str) -> None:
        """Let the other control planes read a run's output."""
        if not self.database.sqlite:
            outputs = outputs_in(self.settings.data_dir, self.database)
            await asyncio.to_thread(outputs.mirror, run_id, OUTPUT, self.folders.of(run_id).output)

    def _is_stale(self, run: StoredOrder) -> bool:
        since = self.clock() - run.updated_at
        return since.total_seconds() >= playbook_run.PROGRESS_INTERVAL

    async def _revive(self, run: StoredOrder, watched: Watched) -> bool:
        """Restart the supervisor of a run that has not begun; the run begins only once, however often this is done."""
        if watched.started is not None and self.clock() - watched.started < START_TIMEOUT:
            return True
        if watched.tries >= TRIES:
            await self._end(run, RunResult(outcome=RunOutcome.REFUSED, reason="Its process ended before it began."))
            return False
        await self.database.write(lambda tx: playbook_run.requeue(tx, run.id))
        return False

    async def _press(self, run: StoredOrder, folder: Folder) -> None:
        """Ask the supervisor of a cancelled run to exit; kill it if it does not, or if it is over its time limit."""
        requested = progress_of(run).cancel_requested_at
        if requested and not folder.cancelled:
            await asyncio.to_thread(folder.cancel)
        over = (run.started_at or EPOCH) + timedelta(seconds=spec_of(run).timeout_seconds)
        if self.clock() >= min(over, parse_stamp(requested) if requested else over) + GRACE:
            await asyncio.to_thread(process_tree.kill, lambda: process_tree.marked(run.id))

    async def _end(self, run: StoredOrder, result: RunResult) -> None:
        ended = await self.database.write(lambda tx: playbook_run.end(tx, run.id, result, self.clock()))
        self._watched.pop(run.id, None)
        if ended is not None:
            lifecycle.count_end(self.counts, ended)


def _named(path: Path | None) -> str:
    return "" if path is None else str(Path(path).absolute())
