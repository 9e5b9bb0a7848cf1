"""Guests as Proxmox VE sees them: power, locks, failed tasks, the guest agent, nesting and PCI devices."""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources import proxmox_api as api
from nanny_ops.diagnosis.sources.counters import clock, extract, now
from nanny_ops.diagnosis.sources.recent_logs import DAY, kernel_lines, last_logged
from nanny_ops.diagnosis.survey import Survey, optional

MAX_TASKS = 4
#: Seconds for which a running backup may log nothing.
QUIET_BACKUP = 3 * 3600
_FIRST_ERROR = (
    r"(?i)^(?!INFO|WARN)(?:[\d: -]{20})?"
    r"(?:(?:TASK )?ERROR: (.*)|(.*(?:fail|cannot|can't|unable|not exist|unsupported|no space).*))"
)
_TASK_KINDS = {
    "vzdump": "backup",
    "qmstart": "start",
    "vzstart": "start",
    "qmigrate": "migration",
    "vzmigrate": "migration",
}


@dataclass(kw_only=True)
class Guest:
    """The target guest, or a locked guest of the node; ``task`` is a running task that may hold the lock."""

    guest: str
    tool: str
    status: str
    lock: str
    task: str
    all_tasks_seen: bool
    last_task: str


@dataclass(kw_only=True)
class FailedTask:
    """The latest backup, start or migration of a guest, which failed; ``error`` is the first in its log."""

    kind: str
    guest: str
    age: Seconds
    status: str
    error: str
    running: bool | None = None
    log: str


@dataclass(kw_only=True)
class GuestAgent:
    """The agent of a running virtual machine whose configuration enables it."""

    guest: str
    answers: bool
    uptime: Seconds
    error: str


@dataclass(kw_only=True)
class Nesting:
    """What a container may do, and what was denied to the containers or sandboxes in it."""

    guest: str
    nesting: bool
    keyctl_missing: bool
    denial: str
    error: str


@dataclass(kw_only=True)
class PciDevice:
    """A device that is passed through to a virtual machine."""

    guest: str
    address: str
    exists: bool
    iommu: bool
    driver: str
    running: bool


@dataclass(kw_only=True)
class BindMount:
    """A directory of the node that a stopped container needs in order to start."""

    guest: str
    key: str
    path: str
    exists: bool


def _guests(survey: Survey) -> list[api.Row]:
    if survey.scope.type != "node":
        lock = (optional(api.guest_config, survey) or {}).get("lock", "")
        kind = "qemu" if survey.scope.type == "vm" else "lxc"
        return [{**api.guest_status(survey), "vmid": survey.scope.vmid, "type": kind, "lock": lock}]
    local = [row["name"] for row in api.listing(survey, "/cluster/status") if row.get("local")]
    return [row for row in api.listing(survey, "/cluster/resources --type vm") if row.get("node") in local]


def guests(survey: Survey) -> Iterator[Guest]:
    """Measure the target guest, or the node's locked guests."""
    for row in _guests(survey):
        vmid = str(row["vmid"])
        if survey.scope.type == "node" and not row.get("lock"):
            continue
        holder = _lock_holder(survey, vmid) if row.get("lock") else ""
        tasks = optional(api.tasks, survey) or []
        last = next((task for task in tasks if str(task.get("id")) == vmid and task.get("endtime")), None)
        yield Guest(
            guest=vmid,
            tool="qm" if row["type"] == "qemu" else "pct",
            status=row.get("qmpstatus") or row["status"],
            lock=_lock_now(survey, row) if row.get("lock") else "",
            task=holder,
            all_tasks_seen=survey.scope.type == "node",
            last_task=f"{last['type']} by {last.get('user')}: {last.get('status')}" if last else "",
        )


def _lock_holder(survey: Survey, vmid: str) -> str:
    """Return a running task that may hold a guest's lock; a backup job for several guests has no ID."""
    running = api.running_tasks(survey)
    if survey.scope.type == "node":
        # An incoming migration is a task of the other node.
        running += [
            task
            for task in api.listing(survey, "/cluster/tasks")
            if task.get("id") and not task.get("endtime") and "migrate" in task["type"]
        ]
    else:
        log, age = _backup_log(survey)
        if log and age < QUIET_BACKUP and not re.search("Finished Backup|Backup of VM .* failed", log):
            return "vzdump"
    own = [task for task in running if str(task.get("id")) == vmid or (task["type"] == "vzdump" and not task.get("id"))]
    return str(own[0]["type"]) if own else ""


def _backup_log(survey: Survey) -> tuple[str, int]:
    """Return the end and the age of the target's last backup log; jobs for several guests are outside its scope."""
    path = f"/var/log/vzdump/{'qemu' if survey.scope.type == 'vm' else 'lxc'}-{survey.scope.vmid}.log"
    log, changed = survey.run(f"tail -n 20 {path}", "node"), survey.run(f"stat -c %Y {path}", "node")
    return (log.text, now(survey, "node") - int(changed.text)) if log.ok and changed.ok else ("", 0)


def _lock_now(survey: Survey, row: api.Row) -> str:
    """Read the lock again after the tasks, since its task may have ended in between."""
    path = f"{api.NODE}/{'qemu' if row['type'] == 'qemu' else 'lxc'}/{int(row['vmid'])}/config"
    return str(api.pvesh(survey, path, reading=2).json().get("lock", ""))


def failed_tasks(survey: Survey) -> Iterator[FailedTask]:
    """Measure the failures of the last week after which no task of the same kind has succeeded."""
    latest: dict[tuple[str, str], api.Row] = {}
    for task in api.tasks(survey):
        guest = str(task.get("id") or "")
        if task["type"] in _TASK_KINDS:
            latest.setdefault((_TASK_KINDS[task["type"]], guest), task)
    failed = [(key, task) for key, task in latest.items() if _has_failed(survey, task)][:MAX_TASKS]
    logs = [
        api.pvesh(survey, shlex.quote(f"{api.NODE}/tasks/{task['upid']}/log") + " --limit 500") for _, task in failed
    ]
    for ((kind, guest), task), log in zip(failed, logs, strict=True):
        # Line by line, so that a truncated log is still usable.
        text = "\n".join(json.loads(line) for line in re.findall(r'"t" ?: ?("(?:[^"\\]|\\.)*")', log.result.output))
        in_job = re.search(r"Backup of VM (\d+) failed - (.*)", text)
        yield FailedTask(
            kind=kind,
            guest=guest or (in_job[1] if in_job else "all"),
            age=max(0, now(survey, "node") - int(task["endtime"])),
            status=task["status"],
            error=in_job[2] if in_job and not guest else extract(_FIRST_ERROR, text) or task["status"],
            running=any(str(row["vmid"]) == guest and row["status"] == "running" for row in _guests(survey)),
            log=task["upid"],
        )
    if survey.scope.type != "node" and not any(kind == "backup" for (kind, _), _ in failed):
        text, age = _backup_log(survey)
        if (error := extract(r"Backup of VM \d+ failed - (.*)", text)) and age < 7 * DAY:
            yield FailedTask(
                kind="backup",
                guest=str(survey.scope.vmid),
                age=age,
                status="failed",
                error=error,
                log="/var/log/vzdump",
            )


def _has_failed(survey: Survey, task: api.Row) -> bool:
    if not task.get("endtime") or task.get("status", "OK").startswith(("OK", "WARNINGS")):
        return False
    return now(survey, "node") - int(task["endtime"]) < 7 * DAY


def guest_agent(survey: Survey) -> Iterator[GuestAgent]:
    """Ping the guest agent."""
    status, options = api.guest_status(survey), str(api.guest_config(survey).get("agent", "")).split(",")
    if status.get("qmpstatus", status["status"]) == "running" and {"1", "enabled=1"} & set(options):
        ping = survey.run(f"qm agent {survey.scope.vmid} ping", "node")
        if not ping.timed_out:
            ping.require(any_status=True)
        # The agent serves one caller at a time, and this investigation keeps it busy.
        answers = ping.ok or clock(survey).ok
        error = "" if answers else ping.failure
        yield GuestAgent(guest=str(survey.scope.vmid), answers=answers, uptime=status.get("uptime", 0), error=error)


def nesting(survey: Survey) -> Iterator[Nesting]:
    """Measure the container's features against what failed in it."""
    config = api.guest_config(survey)
    features = str(config.get("features", "")).split(",")
    lines = [line.text for line in (optional(kernel_lines, survey) or []) if 'apparmor="DENIED"' in line.text]
    runtime = r"(?=.*(docker|containerd|runc|podman|OCI runtime))(?=.*(mount|keyring|apparmor|namespace|sysctl))"
    yield Nesting(
        guest=str(survey.scope.vmid),
        nesting="nesting=1" in features,
        keyctl_missing=bool(config.get("unprivileged")) and "keyctl=1" not in features,
        denial=next((text for text in reversed(lines) if f'profile="lxc-{survey.scope.vmid}_' in text), ""),
        error=last_logged(survey, rf"^({runtime}|.*set up mount namespacing).*(denied|not permitted|not implemented)"),
    )


def bind_mounts(survey: Survey) -> Iterator[BindMount]:
    """Measure the bind mounts of stopped containers; the start task reports only that a hook failed."""
    sources = {
        (vmid, key): str(value).split(",")[0]
        for vmid, config in _stopped_containers(survey).items()
        for key, value in config.items()
        if re.fullmatch(r"mp\d+", key) and str(value).startswith("/")
    }
    outputs = {mount: survey.run(f"stat -c %F {shlex.quote(path)}", "node") for mount, path in sources.items()}
    for (vmid, key), output in outputs.items():
        exists = "No such file" not in output.require(any_status=True).text
        yield BindMount(guest=vmid, key=key, path=sources[vmid, key], exists=exists)


def _stopped_containers(survey: Survey) -> dict[str, api.Row]:
    """Return configurations: the target's, or on a node those of containers that failed to start or are named."""
    if survey.scope.type != "node":
        stopped = api.guest_status(survey)["status"] == "stopped"
        return {str(survey.scope.vmid): api.guest_config(survey)} if stopped else {}
    failed = {
        str(task.get("id")) for task in api.tasks(survey) if task["type"] == "vzstart" and _has_failed(survey, task)
    }
    concerned = failed | set(re.findall(r"[\w-]+", survey.question))
    rows = [row for row in _guests(survey) if row["type"] == "lxc" and row["status"] == "stopped"]
    vmids = [int(row["vmid"]) for row in rows if {str(row["vmid"]), str(row.get("name")).lower()} & concerned]
    outputs = {str(vmid): api.pvesh(survey, f"{api.NODE}/lxc/{vmid}/config") for vmid in vmids[:MAX_TASKS]}
    return {vmid: dict(output.json()) for vmid, output in outputs.items()}


def pci_devices(survey: Survey) -> Iterator[PciDevice]:
    """Measure the devices of hostpci entries on the node."""
    outputs = {}
    for key, value in api.guest_devices(survey, "hostpci").items():
        match = re.match(r"(?:host=)?([0-9a-f]{4}:)?([0-9a-f]{2}:[0-9a-f]{2})(\.\d)?", value.lower())
        if not match or "mdev=" in value:
            survey.skip(f"{key} is a mapped or mediated device")
            continue
        address = f"{match[1] or '0000:'}{match[2]}{match[3] or '.0'}"
        paths = [f"/sys/bus/pci/devices/{address}/{name}" for name in ("subsystem", "driver", "iommu_group")]
        outputs[address] = survey.run(f"stat -c %N {' '.join(paths)}", "node")
    for address, output in outputs.items():
        links = dict(output.require(any_status=True).findall(r"/(\w+)' -> '.*/([^/]+)'$"))
        yield PciDevice(
            guest=str(survey.scope.vmid),
            address=address,
            exists=bool(links),
            iommu="iommu_group" in links,
            driver=links.get("driver", "no driver"),
            running=api.guest_status(survey)["status"] == "running",
        )


PROBES = (
    Probe("guest", "guest state", Guest, guests, normal="{guest} is {status}"),
    Probe("failed_task", "tasks", FailedTask, failed_tasks),
    Probe("guest_agent", "guest agent", GuestAgent, guest_agent, targets=("vm",), normal="answers: {answers}"),
    Probe("nesting", "container features", Nesting, nesting, targets=("container",)),
    Probe("bind_mount", "mount points", BindMount, bind_mounts, targets=("node", "container"), normal="{path} exists"),
    Probe("pci_device", "PCI devices", PciDevice, pci_devices, targets=("vm",), normal="{address} uses {driver}"),
)
