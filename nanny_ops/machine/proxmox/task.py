"""Parse UPIDs and wait for tasks of Proxmox VE.

A response 200 with a UPID only means that a task was started. Its result is only available in the task's status.
"""

import random
import re
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any, Protocol

from nanny_ops.errors import (
    ProxmoxError,
    ProxmoxUnreachable,
    TaskFailed,
    TaskLost,
    TaskUnfinished,
)
from nanny_ops.machine.proxmox.refusal import to_error

#: First and maximum seconds between two status requests.
FIRST_PAUSE, MAX_PAUSE = 0.25, 5.0
#: Lines of a task's log per request, and maximum number of lines.
PAGE, MAX_LINES = 500, 5000
#: Lines of the log that are stored with a failure.
TAIL = 20
#: Tasks about a guest that do not change it: open consoles, and copies out of a container.
READ_ONLY_TASKS = frozenset({"vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell", "pull_file"})
_UPID = re.compile(
    r"UPID:(?P<node>[A-Za-z0-9][A-Za-z0-9-]*):[0-9A-F]{8,}:[0-9A-F]{8,}:(?P<started>[0-9A-F]{8}):"
    r"(?P<kind>[^:\s/]+):(?P<about>[^:\s/]*):(?P<user>[^:\s/]+):"
)
_WARNINGS = re.compile(r"WARNINGS: (\d+)")


class Api(Protocol):
    """The API client that tasks need."""

    def get(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``GET /path``."""

    def post(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``POST /path``."""

    def put(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``PUT /path``."""

    def delete(self, path: str, /, **parameters: Any) -> Any:
        """Return the data of ``DELETE /path``."""


@dataclass(frozen=True)
class Pace:
    """The clock for waits: time and sleep in seconds, and random numbers for jitter."""

    tick: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep
    random: Callable[[], float] = random.random


PACE = Pace()


@dataclass(frozen=True)
class Upid:
    """A parsed task ID. ``about`` is the guest ID or another object, or empty."""

    text: str
    node: str
    kind: str
    about: str
    user: str
    #: Seconds since the epoch.
    started: int

    @classmethod
    def parse(cls, text: object) -> "Upid":
        """Parse a UPID. Raises ProxmoxError for anything else, such as null if no task was started."""
        match = _UPID.fullmatch(text) if isinstance(text, str) else None
        if match is None:
            raise ProxmoxError(f"Proxmox VE started no task; it returned {str(text)[:100]!r}.")
        return cls(match[0], match["node"], match["kind"], match["about"], match["user"], int(match["started"], 16))

    @property
    def path(self) -> str:
        """Return the task's path in the API of its node."""
        return f"nodes/{self.node}/tasks/{self.text}"


@dataclass(frozen=True)
class TaskEnd:
    """The result of a successful task; ``warnings`` is the number of warnings in its log."""

    upid: Upid
    warnings: int = 0
    log: list[str] = field(default_factory=list)


def follow(
    api: Api, upid: Upid, seconds: float, *, pace: Pace = PACE, watch: Callable[[], None] = lambda: None
) -> TaskEnd:
    """Wait until a task has succeeded, for at most ``seconds``; ``watch`` is called before each status request.

    Requests to a node that does not respond are repeated until the deadline. The task keeps running if this function
    fails; see :func:`abort`. Raises TaskFailed or the error that its exit status names, TaskUnfinished, TaskLost.
    """
    exit_status = _await_end(api, upid, seconds, pace, watch)
    lines = _log_of_ended(api, upid)
    if succeeded(exit_status):
        warned = _WARNINGS.fullmatch(exit_status)
        return TaskEnd(upid, int(warned[1]) if warned else 0, lines)
    subject = f"The Proxmox VE task {upid.kind} on {upid.node}"
    details: dict[str, Any] = {"upid": upid, "exit_status": exit_status, "log": lines[-TAIL:]}
    raise to_error(exit_status, subject, **details) or TaskFailed(f"{subject} failed: {exit_status[:300]}", **details)


def has_ended(error: ProxmoxError) -> bool:
    """Return whether an error of :func:`follow` is the task's own end; after any other it may still be running."""
    return "exit_status" in error.details


def abort(api: Api, upid: Upid, seconds: float = 30.0, *, pace: Pace = PACE) -> str:
    """Stop a task, wait for its end, and return its exit status; an ended task is not changed.

    Raises ProxmoxForbidden (tasks of other users require Sys.Modify), TaskUnfinished, TaskLost.
    """
    api.delete(upid.path)
    return _await_end(api, upid, seconds, pace, lambda: None)


def log(api: Api, upid: Upid) -> list[str]:
    """Return a task's log, at most :data:`MAX_LINES` lines. Raises ProxmoxError."""
    lines: list[str] = []
    while len(lines) < MAX_LINES:
        page = api.get(f"{upid.path}/log", start=len(lines), limit=PAGE)
        lines += [str(line.get("t", "")) for line in page or []]
        if len(page or []) < PAGE:
            break
    return lines[:MAX_LINES]


def succeeded(exit_status: str) -> bool:
    """Return whether an exit status means success: ``OK``, or ``WARNINGS`` with their number."""
    return exit_status == "OK" or _WARNINGS.fullmatch(exit_status) is not None


def _await_end(api: Api, upid: Upid, seconds: float, pace: Pace, watch: Callable[[], None]) -> str:
    until, pause = pace.tick() + seconds, FIRST_PAUSE
    while True:
        watch()
        status = _get_status(api, upid)
        if status is not None and status.get("status") != "running":
            return str(status.get("exitstatus", ""))
        if pace.tick() >= until:
            raise TaskUnfinished(
                f"The Proxmox VE task {upid.kind} on {upid.node} did not end within {seconds:.0f} s.", upid=upid
            )
        pace.sleep(min(pause * (0.75 + pace.random() / 2), max(0.05, until - pace.tick())))
        pause = min(pause * 1.5, MAX_PAUSE)


def _get_status(api: Api, upid: Upid) -> dict[str, Any] | None:
    """Return the task's status, None while the node does not respond."""
    try:
        status: dict[str, Any] = api.get(f"{upid.path}/status")
    except ProxmoxUnreachable:
        return None
    except ProxmoxError as error:
        if error.details.get("status") == 400:
            raise TaskLost(f"{upid.node} does not know the task {upid.text}.", upid=upid) from error
        error.details = {**error.details, "upid": upid}
        raise
    return status


def _log_of_ended(api: Api, upid: Upid) -> list[str]:
    """Return the log of an ended task, or a line with the error if it cannot be read."""
    try:
        return log(api, upid)
    except ProxmoxError as error:
        return [f"(the log could not be read: {error.message})"]
