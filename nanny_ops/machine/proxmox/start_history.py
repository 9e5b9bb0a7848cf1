"""The attempts to start a guest, read from the tasks of its node.

The task list is the one place that has them all: our own, those of the HA manager, and the one that follows
``qm reboot``. It also outlasts a killed supervisor.
"""

import re
from dataclasses import dataclass

from nanny_ops.machine.proxmox import task
from nanny_ops.machine.proxmox.guest_location import Guest
from nanny_ops.machine.proxmox.task import Api, Upid
from nanny_ops.protocol.logic.package_list import plain

#: The types of tasks that start a guest, and those with which users stop one.
START_TASKS = frozenset({"vzstart", "vzreboot", "qmstart"})
STOP_TASKS = frozenset({"vzstop", "vzshutdown", "qmstop", "qmshutdown", "hastop"})
#: Messages of a failed start that blame the node or another task. No rollback of the guest would mend them.
_NOT_THE_GUEST = re.compile(
    r"no quorum|is locked|can't lock file|got timeout|already running|interrupt|unexpected status"
    r"|storage '\S+' (?:is not online|is disabled|does not exist)|activate storage|volume '\S+' does not exist"
    r"|No space left|Input/output error|Cannot allocate memory|cannot set up guest memory|hugepage"
    r"|bridge '\S+' does not exist|Failed to create network device|PCI device|KVM virtualisation|hookscript error"
    r"|Device \S+ does not exist|directory '[^']+' does not exist"
)
#: Lines of a task's log that say nothing about why it failed. LXC logs ``safe_mount`` also for an optional mount,
#: such as an unplugged USB device; a required mount gets a second line.
_NO_CAUSE = re.compile(
    r"^(?:TASK |WARN|task started by HA|stopping swtpm|safe_mount: )|warning:|error occurred in another process"
)
#: An error of LXC, after its function and line number. The first one is the cause, and the others follow from it.
_LXC_ERROR = re.compile(r"\w+: \d+ ")


@dataclass(frozen=True)
class History:
    """What the tasks say about a guest that is stopped now."""

    #: The starts that have ended, without those that the node made fail; and how many of them succeeded.
    tries: int = 0
    successes: int = 0
    #: Whether a task is starting it now, and whether one has stopped it after the last start.
    is_starting: bool = False
    was_stopped_again: bool = False
    #: Why the last start failed, empty if it did not; and whether that was the node's fault.
    failure: str = ""
    blames_node: bool = False


def read(api: Api, guest: Guest, since: int) -> History:
    """Return the history since a time in epoch seconds. Raises ProxmoxError."""
    rows = api.get(f"nodes/{guest.node}/tasks", vmid=guest.vmid, since=since, source="all") or []
    newest_first = [row for row in rows if row.get("type") in START_TASKS | STOP_TASKS]
    starts = [row for row in newest_first if row["type"] in START_TASKS]
    if not starts:
        return History()
    if any("endtime" not in row for row in starts):
        return History(is_starting=True)
    ends = [str(row.get("status")) for row in starts]
    log = [] if task.succeeded(ends[0]) else task.log(api, Upid.parse(starts[0]["upid"]))
    return History(
        tries=sum(not _NOT_THE_GUEST.search(end) for end in ends),
        successes=sum(task.succeeded(end) for end in ends),
        was_stopped_again=newest_first[0]["type"] in STOP_TASKS,
        failure="" if task.succeeded(ends[0]) else _describe(ends[0], log),
        blames_node=any(_NOT_THE_GUEST.search(line) for line in [ends[0], *log]),
    )


def _describe(exit_status: str, log: list[str]) -> str:
    """Return the exit status with the log's line about the cause, since the status mostly says only that it failed."""
    cause = _cause(log)
    return plain(f"{exit_status[:300]} ({cause[:300]})" if cause else exit_status[:300])


def _cause(log: list[str]) -> str:
    lines = [line for line in log if line.strip() and not _NO_CAUSE.search(line)]
    for is_cause in (_NOT_THE_GUEST.search, _LXC_ERROR.match):
        for line in lines:
            if is_cause(line):
                return line
    return lines[-1] if lines else ""  # QEMU ends with its error, and harmless messages come before
