"""What each kind of fault does to the cluster of a night."""

import asyncio
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field

from tests.fakes.night import life
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import Inside
from tests.fakes.night.life import Life
from tests.fakes.night.node import Node
from tests.fakes.night.plane import Plane
from tests.fakes.night.scenario import ALL_NIGHT, NODES, THIN, Fault, Trouble
from tests.fakes.night.stage import EVENING

#: Size and used bytes of metadata with which LVM refuses a new volume, as recorded.
SHORT_METADATA = (4 << 20, 3_350_000)
#: How often, and after how many seconds, an admin tries to start a guest that they have stopped.
STARTS, START_PAUSE = 30, 30


@dataclass
class Faults:
    """Plays the faults of the first night."""

    cluster: NightCluster
    plane: Plane
    nodes: dict[str, Node]
    life: Life
    #: The faults that are under way and will end by themselves.
    active: list[Fault] = field(default_factory=list)
    #: The nodes whose thin pool stays short of metadata until the morning.
    short_pools: set[str] = field(default_factory=set)
    struck: int = 0

    async def play(self, fault: Fault) -> None:
        stage, guest = self.cluster.stage, self.cluster.named(fault.guest)
        if fault.is_aimed:
            await guest.has_reached[fault.phase].wait()
        await asyncio.sleep(fault.delay if fault.is_aimed else EVENING + fault.delay - stage.seconds())
        if any(mail.type == "digest" for mail in self.plane.mails):  # no report can know what happens after it
            return
        stage.tell(f"FAULT {fault}; it is on {guest.entry.node}")
        self.struck += 1
        if fault.seconds < ALL_NIGHT:
            self.active.append(fault)
        await self._strike(fault, guest)
        stage.tell(f"the fault {fault.trouble} at {fault.guest} is over")
        self.active.remove(fault)

    async def _strike(self, fault: Fault, guest: Inside) -> None:
        spawn = self.cluster.stage.spawn
        match fault.trouble:
            case Trouble.MIGRATION:
                await spawn("admin", lambda: self._migrate(guest)).task
            case Trouble.DOWN:
                await spawn("admin", lambda: self._interrupt(guest, fault.seconds)).task
            case Trouble.SUPERVISOR_KILLED:
                for process in self.nodes[guest.entry.node].supervisors.values():
                    process.task.cancel()
            case _ if fault.trouble in life.TROUBLES:
                await self.life.disturb(fault, guest)
            case _:
                with self._lasting(fault, guest):
                    await asyncio.sleep(fault.seconds)

    def _lasting(self, fault: Fault, guest: Inside) -> AbstractContextManager[None]:
        node = guest.entry.node
        match fault.trouble:
            case Trouble.DNS:
                return _added(self.cluster, "dns_faults", 1)
            case Trouble.PVESTATD:
                return _member(self.cluster.state.nodes[node].stopped, "pvestatd")
            case Trouble.STORAGE:
                return _member(self.cluster.storage_of(guest).offline, node)
            case Trouble.METADATA:
                return self._short_pool(node, is_lasting=fault.seconds >= ALL_NIGHT)
            case Trouble.PLANE_KILLED:
                return self._without_plane()
        return self._wrong_clocks(fault)

    @contextmanager
    def _short_pool(self, node: str, *, is_lasting: bool) -> Iterator[None]:
        metadata = self.cluster.state.storages[THIN].metadata
        metadata[node] = SHORT_METADATA
        if is_lasting:
            self.short_pools.add(node)
        try:
            yield
        finally:
            if is_lasting or node not in self.short_pools:
                metadata.pop(node, None)

    @contextmanager
    def _without_plane(self) -> Iterator[None]:
        self.plane.kill()
        yield
        if not self.plane.is_up.is_set():
            self.plane.start()

    @contextmanager
    def _wrong_clocks(self, fault: Fault) -> Iterator[None]:
        stage = self.cluster.stage
        of_nodes = fault.jump if fault.trouble is Trouble.ALL_CLOCKS else 0
        with _added(stage, "plane_error", fault.jump), _added(stage, "node_error", of_nodes):
            self.plane.hurry()
            yield
        self.plane.hurry()

    def _migrate(self, guest: Inside) -> None:
        entry, random = guest.entry, self.cluster.stage.random
        how = {"restart": 1} if entry.kind == "lxc" else {"online": 1}
        was_running = guest.started_at is not None
        target = random.choice([node for node in NODES if node != entry.node])
        status = self.cluster.run_task(guest, "migrate", target=target, **how)
        self.cluster.stage.tell(f"the migration of {guest.name} to {target} ends: {status}")
        if was_running and not self._is_managed(guest):
            self._start_again(guest)

    def _interrupt(self, guest: Inside, seconds: float) -> None:
        if guest.started_at is None:
            return
        if self._is_managed(guest):
            self.cluster.state.power.stop(guest.entry)
        elif self.cluster.run_task(guest, "status/stop") == "OK":
            self.cluster.stage.sleep(seconds)
            self._start_again(guest)

    def _start_again(self, guest: Inside) -> None:
        """Start a guest that the fault has stopped, unless somebody else has done so."""
        for _ in range(STARTS):
            if guest.started_at is not None or self.cluster.run_task(guest, "status/start") == "OK":
                return
            if self.cluster.storage_of(guest).offline or guest.entry.lock:
                self.cluster.stage.sleep(START_PAUSE)
            else:
                return

    def _is_managed(self, guest: Inside) -> bool:
        return any(resource.vmid == guest.entry.vmid for resource in self.cluster.state.ha.values())


@contextmanager
def _added(owner: object, name: str, amount: float) -> Iterator[None]:
    setattr(owner, name, getattr(owner, name) + amount)
    try:
        yield
    finally:
        setattr(owner, name, getattr(owner, name) - amount)


@contextmanager
def _member(members: set[str], name: str) -> Iterator[None]:
    members.add(name)
    try:
        yield
    finally:
        members.discard(name)
