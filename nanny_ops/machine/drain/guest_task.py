"""Run a task of a guest as root, and find the cause of its failure in its log."""

import re

from nanny_ops.errors import ProxmoxError
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox import task

#: Seconds for a task whose program has returned to be listed as ended, and characters of a cause.
END, CAP = 240.0, 300
_PREFIX = re.compile(r"^(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d )?(?:\[[\w-]+\] )?")
_ERROR = re.compile(r"(?:TASK )?ERROR: (?:migration aborted \(duration [\d:]+\): )?(.*)")
_REFUSED = re.compile(r"can't migrate local ")
#: Errors that only point to what a program has printed before.
_POINTER = re.compile(r"check log|command .*failed")
_STOP, _START = re.compile(r"(?:qm|vz)(?:stop|shutdown|suspend)"), re.compile(r"(?:qm|vz)(?:start|reboot|resume)")


def run(cluster: ClusterAccess, path: str, seconds: float, **parameters: object) -> tuple[task.Upid | None, str]:
    """Return the task, if one was started, and the cause of its failure, empty if it has none."""
    upid = None
    try:
        upid = task.Upid.parse(cluster.root(seconds).post(path, **parameters))
        task.follow(cluster.api, upid, END, pace=cluster.pace)
    except ProxmoxError as error:
        return upid, cause(error.details.get("log", [])) or error.message
    return upid, ""


def cause_since(cluster: ClusterAccess, request: task.Upid, nodes: list[str]) -> str:
    """Return why the first task failed that the HA manager began for a request; empty if none did.

    Raises ProxmoxError.
    """
    wanted = {"vmid": request.about, "since": request.started, "statusfilter": "error"}
    rows = [row for node in nodes for row in cluster.api.get(f"nodes/{node}/tasks", **wanted)]
    first = min(reversed(rows), key=lambda row: row["starttime"], default=None)
    return cause(task.log(cluster.api, task.Upid.parse(first["upid"]))) if first else ""


def stopped_on_request(cluster: ClusterAccess, vmid: int) -> bool:
    """Return whether somebody has asked for a guest that is down to be stopped. Raises ProxmoxError.

    A crash of the guest or its node leaves no task. The shutdown of a node does, but within its task ``stopall``.
    """
    tasks = [row for node in cluster.online for row in cluster.api.get(f"nodes/{node}/tasks", vmid=vmid, limit=1000)]
    power = [row for row in tasks if _STOP.fullmatch(row["type"]) or _START.fullmatch(row["type"])]
    last = max(power, key=lambda row: row["starttime"], default=None)
    if last is None or not _STOP.fullmatch(last["type"]):
        return False
    shutdowns = cluster.api.get(f"nodes/{last['node']}/tasks", typefilter="stopall")
    return not any(row["starttime"] <= last["starttime"] <= row.get("endtime", 0) for row in shutdowns)


def cause(log: list[str]) -> str:
    """Return the line of a failed task's log that says why; often it is not the one with ``ERROR:``."""
    lines = [text for line in log if (text := _PREFIX.sub("", line).strip())]
    before = ""
    for line in lines:
        if _REFUSED.match(line):
            return line[:CAP]
        if error := _ERROR.match(line):
            return (before if before and _POINTER.search(error[1]) else error[1])[:CAP]
        before = "" if line.startswith("# ") else line
    return ""
