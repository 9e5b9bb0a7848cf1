"""The time of a simulated night, its processes, and its story."""

import asyncio
import threading
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from random import Random
from typing import Any

from tests.fakes.life import Killed
from tests.fakes.puppet import Puppet

#: The true time at which the first window opens.
WINDOW_OPENS = datetime(2026, 3, 3, 3, tzinfo=UTC)
#: Seconds before a window at which the play of its night begins.
EVENING = 420
DAY = 86_400


@dataclass
class Process:
    """A program that blocks, such as the supervisor of a job; ``node`` is empty for one of the simulation."""

    name: str
    node: str
    puppet: Puppet
    task: "asyncio.Task[Any]"
    #: The cluster's list of guests, until the process waits or sends a change; nothing else can alter it.
    guest_list: Any = None


@dataclass
class Stage:
    """What all parts of a night share. Only one task or process runs at a time, so a seed always plays alike."""

    random: Random
    loop: asyncio.AbstractEventLoop = field(default_factory=asyncio.get_running_loop)
    #: Seconds by which the clock of the control plane is wrong, and those of the nodes.
    plane_error: float = 0.0
    node_error: float = 0.0
    story: list[str] = field(default_factory=list)
    #: Exceptions that nobody expected, of the product or of the simulation.
    crashes: list[str] = field(default_factory=list)
    _tasks: "list[asyncio.Task[Any]]" = field(default_factory=list)
    _here: threading.local = field(default_factory=threading.local)

    def seconds(self) -> float:
        """Return the seconds since the play began, which no jump of a clock changes."""
        return self.loop.time()

    def true_time(self) -> datetime:
        return WINDOW_OPENS + timedelta(seconds=self.seconds() - EVENING)

    def plane_time(self) -> datetime:
        return self.true_time() + timedelta(seconds=self.plane_error)

    def node_time(self) -> datetime:
        return self.true_time() + timedelta(seconds=self.node_error)

    def tell(self, text: str) -> None:
        """Add a line to the story."""
        self.story.append(f"{self.true_time():%a %H:%M:%S} {text}")

    @property
    def process(self) -> Process | None:
        """The process that calls; None in a task."""
        return getattr(self._here, "process", None)

    def begin(self, work: Coroutine[Any, Any, Any]) -> "asyncio.Task[Any]":
        """Run a coroutine until it ends, or the night does."""
        task = self.loop.create_task(work)
        task.add_done_callback(self._note_crash)
        self._tasks.append(task)
        return task

    def spawn(self, name: str, work: Callable[[], object], node: str = "") -> Process:
        """Run a function that waits by :meth:`sleep`; cancelling its task kills it."""

        def live() -> None:
            self._here.process = process
            work()

        puppet = Puppet(live)
        process = Process(name, node, puppet, self.begin(puppet.play()))
        return process

    def sleep(self, seconds: float) -> None:
        """Let time pass for the calling process. Raises Killed."""
        process = self.process
        if process is None:  # the agent's own short calls take no time
            return
        process.guest_list = None
        process.puppet.sleep(seconds)
        self.check_alive()

    def check_alive(self) -> None:
        """Raise Killed in a process that was killed, so that its unwinding does nothing to the world."""
        process = self.process
        if process is not None and process.puppet.cut:
            raise Killed(process.name)

    async def clear(self) -> None:
        """End all tasks and processes."""
        while self._tasks:
            tasks = self._tasks
            self._tasks = []
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    def crash(self, text: str) -> None:
        self.crashes.append(text)
        self.tell(f"CRASH {text}")

    def _note_crash(self, task: "asyncio.Task[Any]") -> None:
        if not task.cancelled() and (error := task.exception()) is not None:
            self.crash(where(error))


def where(error: BaseException) -> str:
    """Return an exception with the line that has raised it."""
    trace = error.__traceback__
    if trace is None:
        return repr(error)
    while trace.tb_next is not None:
        trace = trace.tb_next
    return f"{error!r} at {trace.tb_frame.f_code.co_filename}:{trace.tb_lineno}"
