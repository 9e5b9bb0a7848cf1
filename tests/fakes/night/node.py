"""A node in a simulated night: its agent, and the supervisors of its jobs."""

import asyncio
from collections.abc import Callable
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Any

from nanny_ops.agent import job_operation, policy_watch
from nanny_ops.agent.collectors.proxmox import Proxmox
from nanny_ops.agent.context import Context
from nanny_ops.agent.spool import Spool
from nanny_ops.agent.trust import Trust
from nanny_ops.agent.worker import Worker
from nanny_ops.control.agents import policies
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.machine.dispatch.perform_job import perform_job
from nanny_ops.machine.guest_starter import Starter
from nanny_ops.machine.interface.verbs import GuestLocation, LocateGuest, ProxmoxAccess, ReadProxmox
from nanny_ops.machine.launch import job_store, pending_start
from nanny_ops.machine.procedure import access
from nanny_ops.machine.procedure.journal import Journal
from nanny_ops.machine.proxmox import guest_location
from nanny_ops.machine.proxmox.reader import Reader
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.machine.trust.pinned_keys import PinnedKeys
from nanny_ops.machine.trust.policy import Policy
from nanny_ops.protocol.logic.progress import WATCH
from nanny_ops.protocol.patch_report import Step
from tests.fakes.night.cluster import Client, NightCluster
from tests.fakes.night.link import Link
from tests.fakes.night.plane import Plane
from tests.fakes.night.stage import Process, Stage, where

#: Seconds between two readings of Proxmox VE, two signs of life, and two looks at a job that has not ended.
READING, HEARTBEAT, JOB_LOOK = 300, 60, 20
POLICY = Policy(operations=frozenset({"patch", "reboot", "rollback", "prune", "restart", "investigation"}))


class Node:
    """The agent's ID is the name of its node."""

    def __init__(self, name: str, home: Path, cluster: NightCluster, plane: Plane) -> None:
        self.name = name
        self.home = home
        self.cluster = cluster
        self.plane = plane
        self.stage = cluster.stage
        self.jobs = home / job_store.FOLDER
        #: The supervisor of each job that has one, by its folder.
        self.supervisors: dict[Path, Process] = {}
        self._starter: Process | None = None
        #: Set and replaced when a job makes room for another: it ends, or only watches from now on.
        self._room_made = asyncio.Event()
        self._asked = asyncio.Event()
        self._reader = Reader(Client(cluster, name), str(home), host=name)
        self._context = self._make_context()
        self._collector = Proxmox(self._context)
        self.jobs.mkdir(parents=True)
        cluster.mount(name, home)  # its home stands for /etc/pve too
        access.write(self.jobs, access.JobAccess(access=self._access, node=name))

    async def join(self) -> None:
        """Report the policy and a first reading."""
        self._report_policy()
        await self._read()

    async def live(self, first_reading: float) -> None:
        """Be the agent for one night."""
        with closing(Spool(self.home / "spool.db", cap=1 << 26)) as spool:
            worker = Worker(self._context, spool)
            self.plane.listeners[self.name] = lambda event: self._hear(worker, event)
            pending_start.resume(pending_start.folder_of(self.jobs))
            self.stage.begin(self._poll(first_reading))
            try:
                while True:
                    if self.plane.is_up.is_set():
                        self._beat()
                    worker.resume()
                    await asyncio.sleep(HEARTBEAT)
            finally:
                await worker.close()

    async def do(self, verb: Any) -> Any:
        """Do what the agent asks of its machine."""
        if isinstance(verb, ReadProxmox):
            return self._reader.read(verb)
        if isinstance(verb, LocateGuest):
            api = Client(self.cluster, self.name)
            return GuestLocation(other_node=guest_location.other_node(api, verb.guest, verb.vmid))
        return perform_job(verb, jobs_dir=self.jobs)

    def launch(self, directory: Path, seal: str) -> None:
        """Start the supervisor of a job, unless it has one."""
        lock = ExitStack()
        if not lock.enter_context(job_store.supervised(directory)):
            lock.close()
            return

        def ended(_task: object) -> None:
            lock.close()
            del self.supervisors[directory]
            self._make_room()

        self.supervisors[directory] = self.stage.spawn(
            "supervisor", lambda: self._supervise(directory, seal), self.name
        )
        self.supervisors[directory].task.add_done_callback(ended)

    def start_guests(self, folder: Path) -> None:
        """Start the guest starter, unless it runs."""
        if self._starter is None or self._starter.task.done():
            self._starter = self.stage.spawn("guest starter", lambda: Starter(folder).run(), self.name)

    @property
    def _access(self) -> ProxmoxAccess:
        return ProxmoxAccess(url=f"https://{self.name}.invalid:8006", token="a@pve!b=c", pmxcfs_root=str(self.home))

    def _make_context(self) -> Context:
        link: Any = Link(self.plane, self.name)
        machine: Any = self
        policy = replace(POLICY, updaters=True) if self.cluster.scenario.has_updaters else POLICY
        if self.cluster.scenario.has_bind_mounts:
            policy = replace(policy, bind_snapshots=True)
        shared: dict[str, Any] = {"client": link, "machine": machine, "policy": policy, "now": self.stage.node_time}
        trust = Trust(pinned=PinnedKeys(self.home / "trusted_keys.json"), local=None, **shared)
        return Context(
            agent_id=self.name,
            sleep=self._sleep,
            trust=trust,
            proxmox=self._access,
            policy_file="policy.toml",
            **shared,
        )

    async def _sleep(self, seconds: float) -> None:
        """Sleep; instead of looking at a job each second, the agent is woken when one makes room."""
        room_made = self._room_made
        await asyncio.sleep(seconds)
        if seconds == job_operation.POLL and self.supervisors:
            with suppress(TimeoutError):
                await asyncio.wait_for(room_made.wait(), JOB_LOOK)

    def _make_room(self) -> None:
        self._room_made.set()
        self._room_made = asyncio.Event()

    def _supervise(self, directory: Path, seal: str) -> None:
        supervisor = Supervisor(directory, {}, seal, open_journal=self._open_journal)
        try:
            supervisor.supervise()
        except Exception as error:  # noqa: BLE001  as in the supervisor's own process
            self.stage.crash(where(error))
            supervisor.record_crash(error)
        pending_start.resume(pending_start.folder_of(self.jobs))

    def _open_journal(self, directory: Path, now: Callable[[], datetime]) -> Journal:
        return _MortalJournal(self.stage, directory, now, on_watch=self._make_room)

    def _hear(self, worker: Worker, event: Event) -> None:
        if event.topic == query_service.TOPIC and event.payload["about"] == "policy":
            self._report_policy()
        elif event.topic == query_service.TOPIC:
            self._collector.renew(self._context)
            self._asked.set()
            self.stage.loop.call_later(policy_watch.STATUS_LAG, self._asked.set)
        elif "record" in event.payload:
            record = event.payload["record"]
            if event.payload["action"] == "create":
                what = f"{record.get('mode', '')} {record.get('target', '')}"
                self.stage.tell(f"{record['id'][:12]} is ordered on {self.name}: {what}")
            worker.submit(event.topic, event.payload["action"], record)

    async def _poll(self, first: float) -> None:
        due = self.stage.seconds() + first
        while True:
            try:
                await asyncio.wait_for(self._asked.wait(), due - self.stage.seconds())
            except TimeoutError:
                due += READING
            else:
                self.plane.hurry()
            self._asked.clear()
            await self._read()

    async def _read(self) -> None:
        await self._collector.deliver(await self._collector.collect())

    def _report_policy(self) -> None:
        report, agent = self._context.policy_report(), self.plane.agent(self.name)
        self.plane.database.write_now(lambda tx: policies.ingest(tx, agent, report, self.stage.plane_time()))

    def _beat(self) -> None:
        self.plane.database.write_now(lambda tx: agent_store.change(tx, self.name, last_seen=self.stage.plane_time()))


class _MortalJournal(Journal):
    """A journal in which a supervisor that was killed ends no step while it unwinds."""

    def __init__(
        self, stage: Stage, directory: Path, now: Callable[[], datetime], *, on_watch: Callable[[], None]
    ) -> None:
        super().__init__(directory, now, sync=lambda _descriptor: None)
        self._stage = stage
        self._on_watch = on_watch

    def begin(self, step: str) -> None:
        super().begin(step)
        if step == WATCH:
            self._on_watch()

    def end(self, step: Step) -> None:
        self._stage.check_alive()
        super().end(step)
