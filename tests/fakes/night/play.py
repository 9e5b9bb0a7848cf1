"""Play the days and nights of a scenario. Without days that is one night, and the next after a failure."""

import asyncio
import logging
import tempfile
import uuid
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from random import Random
from typing import Any, TypeVar
from unittest import mock

import structlog

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.procedure import node_limits
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.window import NIGHT_SECONDS
from tests.fakes import virtual_time
from tests.fakes.night import agreement, console, judge, restrictions, stand_ins
from tests.fakes.night.acts import Day
from tests.fakes.night.admin import Admin
from tests.fakes.night.cluster import Client, NightCluster
from tests.fakes.night.faults import Faults
from tests.fakes.night.hindrance import Hindrance
from tests.fakes.night.judge import BROKEN, Cost, Finding, Morning
from tests.fakes.night.life import Life
from tests.fakes.night.necessity import Necessity
from tests.fakes.night.node import READING, Node
from tests.fakes.night.plane import Plane
from tests.fakes.night.programs import NodePrograms
from tests.fakes.night.scenario import Scenario
from tests.fakes.night.shell import done
from tests.fakes.night.stage import DAY, EVENING, Stage, where
from tests.fakes.night.witness import Witness
from tests.fakes.night.writers import Writers

#: Seconds from the evening to the morning, which is half an hour after the window.
NIGHT = EVENING + NIGHT_SECONDS + 1800
#: Seconds without a job, a fault or a mail after which nothing is expected any more, once the report has come.
QUIET = 120
_MEMORY = Path("/dev/shm")
T = TypeVar("T")


@dataclass(frozen=True)
class Played:
    """What has come of a scenario."""

    scenario: Scenario
    nights: int
    #: The faults whose moment has come before the report.
    struck: int
    #: The guests that have met their harm, or whose dpkg was cut off.
    damaged: set[str]
    findings: list[Finding]
    crashes: list[str]
    story: list[str]
    #: The updates that each guest lacks in the end.
    pending: dict[str, list[str]]
    #: Seconds from the opening of the first window to the last report.
    seconds: float
    #: What the first night has cost each guest that has met its harm, and works again.
    costs: dict[str, Cost]

    @property
    def broken(self) -> list[Finding]:
        """The findings that break a promise."""
        return [finding for finding in self.findings if finding.verdict in BROKEN]

    def __str__(self) -> str:
        return "\n".join([repr(self.scenario), *self.story, *map(str, self.findings), repr(self.costs)])


def play(scenario: Scenario, *, next_night: bool = True) -> Played:
    """Play a scenario; the same one always has the same story."""
    return staged(scenario, lambda night: night.play(next_night=next_night))


def staged(scenario: Scenario, plot: Callable[["Night"], Awaitable[T]]) -> T:
    """Run a plot on the cluster of a scenario, in virtual time."""

    async def story() -> T:
        night = Night(scenario, Path(home))
        no_packages = mock.patch.object(node_limits, "DPKG_STATUS", Path(home, "status"))  # not those of this machine
        with stand_ins.replaced(night.answers()), _errors_noted(night.stage), no_packages, console.in_virtual_time():
            for name in scenario.nodes:
                night.nodes[name] = Node(name, night.home / name, night.cluster, night.plane)
            return await plot(night)

    with tempfile.TemporaryDirectory(prefix="nanny-night-", dir=_MEMORY if _MEMORY.is_dir() else None) as home:
        outcome: T = virtual_time.play(story)
    return outcome


class Night:
    """The parts of a play."""

    def __init__(self, scenario: Scenario, home: Path) -> None:
        self.scenario = scenario
        self.home = home
        self.stage = Stage(Random(f"night {scenario.seed}"))
        self.cluster = NightCluster(self.stage, scenario)
        self.plane = Plane(self.stage, home, scenario.nodes, scenario.settings)
        self.nodes: dict[str, Node] = {}
        self.admin = Admin(self.cluster, self.plane)
        self.faults = Faults(self.cluster, self.plane, self.nodes, Life(self.cluster, self.admin.commands))
        self._witness = Witness(self.cluster, self.admin.commands)
        self.plane.on_mail = self._witness.read
        self._necessity = Necessity(self.cluster)
        self.writers = Writers(self.cluster.guests, pause=15 if scenario.is_large else 1)
        self.costs: dict[str, Cost] = {}
        self.nights = 0
        self.findings: list[Finding] = []
        self._is_set_up = False
        #: How many mails the admin had read by the last morning.
        self._read = 0

    async def play(self, *, next_night: bool) -> Played:
        if self.scenario.days:
            await self._series()
        else:
            await self._faulty_night(next_night=next_night)
        stage, struck = self.stage, self.faults.struck
        pending = {guest.label: guest.pending() for guest in self.cluster.everyone}
        return Played(
            self.scenario,
            self.nights,
            struck,
            self._damaged(),
            self.findings,
            stage.crashes,
            stage.story,
            pending,
            self.plane.reported_at - EVENING,
            self.costs,
        )

    async def _faulty_night(self, *, next_night: bool) -> None:
        for fault in self.scenario.faults:
            self.stage.begin(self.faults.play(fault))
        if self.scenario.pause:
            self.stage.begin(restrictions.pause(self.admin.commands, *self.scenario.pause))
        await self._one_night(is_checked=True)
        if self.scenario.guest_windows or self.scenario.pause:
            self.findings = list(restrictions.judged(self.scenario, self.cluster.guests.values(), self.findings))
        elif next_night and not self.stage.crashes and (self._damaged() or self._has_used_remedy()):
            self.faults.short_pools.clear()
            for guest in self.cluster.everyone:
                guest.patch_seconds = 0
            await asyncio.sleep(DAY - self.stage.seconds())
            await self._one_night(is_checked=False)

    async def _series(self) -> None:
        for number, day in enumerate(self.scenario.days, 1):
            await asyncio.sleep((number - 0.5) * DAY - self.stage.seconds())
            await self._one_day(day)
            if self.stage.crashes:
                return
            if number > 1:
                self.cluster.publish(updates_all=day.updates_all)
            await asyncio.sleep(number * DAY - self.stage.seconds())
            await self._one_night(is_checked=day.is_checked)

    def _damaged(self) -> set[str]:
        return {guest.label for guest in self.cluster.everyone if judge.is_damaged(guest)}

    def _has_used_remedy(self) -> bool:
        return any(guest.rollbacks or guest.downgraded_at for guest in self.cluster.everyone)

    async def _one_day(self, day: Day) -> None:
        try:
            await self.begin()
            await asyncio.wait([self.stage.begin(self.admin.spend_day(day.acts))])  # its exception counts as a crash
        finally:
            await self.stage.clear()

    async def _one_night(self, *, is_checked: bool) -> None:
        stage, mails = self.stage, self.plane.mails
        self.nights += 1
        before = judge.evening(self.cluster, mails)
        try:
            await self.begin()
            if is_checked:
                guests = [guest for guest in self.cluster.guests.values() if guest.hindrance is not Hindrance.STOPPED]
                self.plane.check_for_updates([guest.entry for guest in guests])
            await asyncio.sleep(before.at + EVENING - 1 - stage.seconds())
            before_run = mails[self._read :]
            await self._await_morning(before)
            stage.tell(f"MORNING {self.nights}")
            morning = Morning(self.nights, self.cluster, before, mails, before_run, self.faults.short_pools)
            self.findings += morning.findings()
            for guest, evidence in (await self._witness.morning()).items():
                for judged in (self._necessity.verdicts, agreement.verdicts):
                    found = judged(guest, evidence, before.at)
                    self.findings += [Finding(self.nights, verdict, guest.label, detail) for verdict, detail in found]
            if self.nights == 1:
                self.costs = morning.costs()
        finally:
            await stage.clear()
        self._read = len(mails)
        for guest in self.cluster.everyone:
            guest.news = ""
            guest.forbidden.clear()

    async def begin(self) -> None:
        """Start the cluster, the control plane and the agents; the first call also adds the schedule."""
        self.cluster.begin()
        self.stage.begin(self.writers.write())
        self.plane.start()
        for node in self.nodes.values():
            await node.join()
        if not self._is_set_up:
            self.admin.commands.set_up()
            restrictions.add_windows(self.admin.commands, self.cluster.guests.values())
            self._is_set_up = True
        for node in self.nodes.values():
            self.stage.begin(node.live(self.stage.random.uniform(0, READING)))
        await asyncio.sleep(1)  # the agents listen by then

    async def _await_morning(self, before: judge.Evening) -> None:
        """Wait until the morning, or until the report has come and all is quiet; a crash ends the night too."""
        stage = self.stage
        quiet_since = stage.seconds()
        told = 0
        while stage.seconds() < before.at + NIGHT and not stage.crashes:
            await asyncio.sleep(30)
            is_paused = stage.seconds() < EVENING + sum(self.scenario.pause or ())
            is_busy = self.faults.active or is_paused or any(node.supervisors for node in self.nodes.values())
            if is_busy or len(self.plane.mails) > told:
                quiet_since = stage.seconds()
                told = len(self.plane.mails)
            has_report = any(mail.type == "digest" for mail in self.plane.mails[before.mails :])
            if has_report and stage.seconds() - quiet_since >= QUIET and not self._has_work():
                return

    def _has_work(self) -> bool:
        return self.plane.has_work() or self.plane.has_unfinished_run()

    def answers(self) -> dict[str, Callable[..., Any]]:
        """Return what stands in for the clock, randomness, programs and network."""
        stage, random = self.stage, self.stage.random
        return {
            "monotonic": stage.seconds,
            "time": lambda: stage.node_time().timestamp(),
            "sleep": stage.sleep,
            "now": lambda: stage.node_time() if stage.process else stage.plane_time(),
            "random": random.random,
            "uniform": random.uniform,
            "uuid4": lambda: uuid.UUID(int=random.getrandbits(128), version=4),
            "token_hex": lambda size=32: random.randbytes(size).hex(),
            "which": lambda name, *_mode, **_where: f"/usr/sbin/{name}",
            "run": lambda *argv, **options: self._programs().run(*argv, **options),
            "run_to_files": lambda *argv, **options: self._programs().run_to_files(*argv, **options),
            "launch": self._launch,
            "start_detached": self._start_guests,
            "mark": self._mark,
            "connect": lambda _access: Client(self.cluster, self._programs().node),
            "gather": _in_turn,
            "send": self.plane.send,
            "create_connection": _refuse,
            "socket": _refuse,
            "Popen": _refuse,
        }

    def _programs(self) -> NodePrograms:
        self.stage.check_alive()
        assert self.stage.process is not None, "only a job may start a program"
        return NodePrograms(self.cluster, self.stage.process.node)

    def _node_of(self, path: Path) -> Node:
        return self.nodes[path.relative_to(self.home).parts[0]]

    def _launch(self, directory: Path, seal: str) -> ProcessResult:
        self._node_of(directory).launch(directory, seal)
        return done()

    def _start_guests(self, _module: str, folder: Path, *_unit: object) -> ProcessResult:
        self._node_of(folder).start_guests(folder)
        return done()

    def _mark(self, kind: str, vmid: int, **options: Any) -> str:
        """Return a boot marker, which the product reads from files that say what the node would."""
        node, guest = self._programs().node, self.cluster.guests[vmid]
        is_here = guest.entry.node == node
        files = {
            "proc/sys/kernel/random/boot_id": node,
            f"etc/pve/qemu-server/{vmid}.conf": is_here and "name",
            f"run/qemu-server/{vmid}.pid": is_here and guest.started_at is not None and "7",
            "proc/7/stat": f"7 (kvm) S {'0 ' * 18}{int(100 * ((guest.started_at or 0) + 10**6))} 0",
        }
        for name, content in files.items():
            path = self.nodes[node].home / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.unlink(missing_ok=True)
            if content:
                path.write_text(content)
        marker: str = stand_ins.REAL["mark"](kind, vmid, root=self.nodes[node].home, **options)
        return marker


def _in_turn(calls: Mapping[Any, Callable[[], Any]], _until: float, **_options: Any) -> dict[Any, Any]:
    """Do what ``transport.gather`` does, without threads."""
    results = {}
    for key, call in calls.items():
        try:
            results[key] = call()
        except ProxmoxError as error:
            results[key] = error
    return results


def _refuse(*arguments: object, **_options: object) -> None:
    raise NotImplementedError(f"a night starts no program and opens no connection: {arguments!r:.200}")


@contextmanager
def _errors_noted(stage: Stage) -> Iterator[None]:
    """Count each exception that the product logs as a crash, and print no log."""

    def note(_logger: object, _level: str, entry: Any) -> Any:
        if isinstance(error := entry.get("exc_info"), BaseException):
            stage.crash(f"{entry['event']}: {where(error)}")
        raise structlog.DropEvent

    class Handler(logging.Handler):
        def emit(self, record: logging.LogRecord) -> None:
            if record.exc_info and record.exc_info[1] is not None:
                stage.crash(where(record.exc_info[1]))

    logger, handler, before = logging.getLogger("nanny_ops"), Handler(), structlog.get_config()
    structlog.configure(processors=[note])
    logger.addHandler(handler)
    propagates = logger.propagate
    logger.propagate = False
    try:
        yield
    finally:
        logger.propagate = propagates
        logger.removeHandler(handler)
        structlog.configure(**before)
