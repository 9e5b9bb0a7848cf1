"""The control plane of a simulated night: its own services and loops, without HTTP."""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from math import inf
from pathlib import Path
from typing import Any

from sqlalchemy import func, select

from nanny_ops.control import legacy, scheduler
from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.admin import runtime_setting
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.core import operations
from nanny_ops.control.db.tables.rollout import rollouts
from nanny_ops.control.db.tables.schedule import schedules
from nanny_ops.control.db.topic import Topic
from nanny_ops.control.events.bus import Bus
from nanny_ops.control.events.store import event_store
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.notifications import outbox  # noqa: F401  loaded late, but its stand-ins are needed
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.notifications.notifier import Notifier
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.orders.driver import Driver
from nanny_ops.control.settings import Settings
from nanny_ops.control.snapshots import prune
from nanny_ops.control.support.process_metrics import ProcessMetrics
from nanny_ops.control.update_status import scheduled_scan
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.protocol.operation import OPEN
from nanny_ops.protocol.rollout import SETTLED_STATES
from tests.fakes.night import database
from tests.fakes.night.stage import Stage

TEAM = team_store.DEFAULT
ADMIN = Person("user-1", "admin@example.com", "admin", False, {TEAM: "admin"})
#: Seconds between two rounds of the quick sweeps unless something calls for one, and of the slow ones.
QUICK, SLOW = 60, 900
_NEXT_DUE = select(func.min(schedules.c.due_at))
_OPEN = select(func.count()).where(operations.c.status.in_(OPEN), operations.c.agent_id.is_not(None))
_RUNS = select(rollouts.c.window_end).where(rollouts.c.state.not_in(SETTLED_STATES))

Sweep = Callable[[], Awaitable[None]]


class Plane:
    """One control plane, which can be killed and started again."""

    def __init__(self, stage: Stage, home: Path, nodes: Collection[str], settings: Mapping[str, Any]) -> None:
        self.stage = stage
        self._nodes = nodes
        self.database = database.empty()
        self.database.on_commit = self._on_commit
        # The checks for updates are ordered by the play, and no investigation is simulated.
        self.settings = Settings(data_dir=home, survey_hours=0, investigation_after_patch="off", **settings)
        self.mails: list[Message] = []
        self.on_mail: Callable[[Message], None] = lambda _message: None
        #: When the last report was sent, in the seconds of the stage.
        self.reported_at = inf
        #: Set while it runs.
        self.is_up = asyncio.Event()
        #: What gets the events of each agent.
        self.listeners: dict[str, Callable[[Event], None]] = {}
        self._bus = Bus()
        self._counts = ProcessMetrics()
        self._streamed = 0
        self._logged = asyncio.Event()
        self._hurried = asyncio.Event()
        self._running: list[asyncio.Task[Any]] = []
        self.database.write_now(lambda tx: runtime_setting.publish(tx, self.settings))
        self.database.write_now(self._enroll)

    def agent(self, node: str) -> HostAgent:
        return HostAgent(node, TEAM, node)

    def check_for_updates(self, guests: Collection[Guest]) -> None:
        """Order the daily check of each guest."""

        def write(tx: Tx) -> None:
            agents = agent_store.get_many(tx, self._nodes)
            due = []
            for guest in guests:
                agent = agents[guest.node]
                key, name = f"{guest.kind}:{guest.vmid}", f"{guest.kind}-{guest.vmid}"
                scope = agent.cluster_pk or ""
                kept = patch_status_store.find(tx, scope, key)
                due.append(scheduled_scan.Target(agent, scope, key, name, kept.tried_at if kept else None))
            scheduled_scan.place(tx, due, self.stage.plane_time())

        self.database.write_now(write)

    def has_work(self) -> bool:
        """Return whether an order is open or a snapshot has expired; this only decides how long a night is played."""
        if self.database.read_now(lambda tx: prune.is_due(tx, self.stage.plane_time())):
            return True
        return bool(self.database.read_now(lambda tx: tx.connection.execute(_OPEN).scalar()))

    def has_unfinished_run(self) -> bool:
        """Return whether a rollout may still begin a task in its window; this too only decides how long to play."""
        ends = self.database.read_now(lambda tx: tx.connection.execute(_RUNS).scalars().all())
        return any(end is not None and end > self.stage.plane_time() for end in ends)

    def start(self) -> None:
        self._running = [self.stage.begin(work) for work in (self._work(), self._stream(), self._sweep())]
        self.is_up.set()

    def kill(self) -> None:
        self.is_up.clear()
        for task in self._running:
            task.cancel()

    def hurry(self) -> None:
        """Let the quick sweeps run within their real interval, since something has changed."""
        self._hurried.set()

    async def send(self, endpoint: Endpoint, message: Message, now: datetime, settled: object = None) -> dict[str, int]:
        del endpoint, now, settled
        self.mails.append(message)
        self.on_mail(message)
        if message.type == "digest":
            self.reported_at = self.stage.seconds()
        self.stage.tell(f"MAIL ({message.severity}) {message.title}\n" + message.body.replace("\n\n", "\n"))
        return {}

    def _enroll(self, tx: Tx) -> None:
        now = self.stage.plane_time()
        for node in self._nodes:
            system = ("debian", "debian", "13", "", "", "linux")
            agent_store.add(tx, agent_store.Agent(node, TEAM, node, *system, [], "active", now, last_seen=now))

    def _on_commit(self, topics: Collection[Topic]) -> None:
        self._bus.wake(topics)
        self._logged.set()

    async def _work(self) -> None:
        driver = Driver(self.database, self._bus, self._counts, self.stage.plane_time)
        notifier = Notifier(self.database, self._bus, self.stage.plane_time, self.settings)
        driver.start()
        notifier.start()
        try:
            await asyncio.Event().wait()
        finally:
            await driver.stop()
            await notifier.stop()

    async def _stream(self) -> None:
        """Pass the events of the log to their agents."""
        while True:
            self._logged.clear()
            events = self.database.read_now(lambda tx: event_store.after(tx, self._streamed, 10_000))
            for event in events:
                self._streamed = event.seq
                if event.subject in self.listeners:
                    self.listeners[event.subject](event)
            await self._logged.wait()
            await asyncio.sleep(0.2)

    async def _sweep(self) -> None:
        clock = self.stage.plane_time
        ticker = scheduler.Ticker(self.database, self.settings, self._counts, legacy.complete_confirmed, clock)
        quick: list[Sweep] = []
        slow: list[Sweep] = []
        for job in scheduler.make(ticker).get_jobs():
            if job.trigger.interval <= timedelta(seconds=scheduler.EXPIRY_INTERVAL):
                quick.append(job.func)
            elif job.trigger.interval <= timedelta(seconds=scheduler.FLEET_INTERVAL):  # not the retention
                slow.append(job.func)
        slow_at = self.stage.seconds()
        while True:
            await asyncio.sleep(scheduler.EXPIRY_INTERVAL)
            self._hurried.clear()
            for sweep in quick:
                await sweep()
            if self.stage.seconds() >= slow_at:
                slow_at += SLOW
                for sweep in slow:
                    await sweep()
            due = self.database.read_now(lambda tx: tx.connection.execute(_NEXT_DUE).scalar())
            pause = min(QUICK, (due - clock()).total_seconds()) if due else QUICK
            with suppress(TimeoutError):
                await asyncio.wait_for(self._hurried.wait(), max(0, pause - scheduler.EXPIRY_INTERVAL))
