"""Guests as Proxmox VE sees them: power, locks, the guest agent, nesting and PCI devices."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources import proxmox_api as api
from nanny_ops.diagnosis.sources.counters import clock
from nanny_ops.diagnosis.sources.recent_logs import kernel_lines, last_logged
from nanny_ops.diagnosis.survey import Survey, optional

MAX_CONTAINERS = 4
#: Seconds for which a running backup may log nothing.
QUIET_BACKUP = 3 * 3600
_BACKUP_LOCKS = {"backup", "snapshot", "snapshot-delete"}
_STATES = {"running", "stopped", "paused", "suspended", "io-error", "internal-error", "guest-panicked"}


@dataclass(kw_only=True)
class Guest:
    """The target guest, or a locked guest of the node; ``task`` is a running task that may hold the lock."""

    guest: str
    tool: str
    status: str
    lock: str
    task: str = ""
    all_tasks_seen: bool = False
    #: Every task that could hold the lock was seen.
    holder_known: bool = False
    last_task: str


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


def guests(survey: Survey) -> Iterator[Guest]:
    """Measure the target guest, or the node's locked guests."""
    for row in api.guest_rows(survey):
        vmid = str(row["vmid"])
        if survey.scope.type == "node" and not row.get("lock"):
            continue
        tasks = optional(api.tasks, survey) or []
        last = next((task for task in tasks if str(task.get("id")) == vmid and task.get("endtime")), None)
        measure = Guest(
            guest=vmid,
            tool="qm" if row["type"] == "qemu" else "pct",
            status=row.get("qmpstatus") or row["status"],
            lock=row.get("lock", ""),
            last_task=f"{last['type']} by {last.get('user')}: {last.get('status')}" if last else "",
        )
        if measure.status not in _STATES:
            survey.skip(f"guest {vmid} has the status {measure.status}")
        if measure.lock:
            with survey.part():
                measure.task = _lock_holder(survey, vmid, measure.lock)
                measure.lock = _lock_now(survey, row)
                measure.all_tasks_seen = survey.scope.type == "node"
                measure.holder_known = measure.all_tasks_seen or not _may_be_copied(measure)
        yield measure


def _may_be_copied(guest: Guest) -> bool:
    """Return whether a clone may hold the lock: its task has the ID of the source, which a guest's scope excludes."""
    return guest.lock in {"clone", "create"} and not re.match(r"\w+(create|restore) .*: (?!OK$)", guest.last_task)


def _lock_holder(survey: Survey, vmid: str, lock: str) -> str:
    """Return a running task that may hold a guest's lock."""
    running = api.running_tasks(survey)
    if survey.scope.type == "node":
        # An incoming migration or clone is a task of the other node.
        elsewhere = [task for task in api.listing(survey, "/cluster/tasks") if not task.get("endtime")]
        running += [task for task in elsewhere if re.search("migrate|clone", task["type"])]
    elif lock in _BACKUP_LOCKS:
        log, age = api.backup_log(survey, vmid)
        if log and (age or 0) < QUIET_BACKUP and not re.search("Finished Backup|Backup of VM .* failed", log):
            return "vzdump"
    for task in running:
        kind, subject = task["type"], str(task.get("id") or "")
        # The move of a disk to another guest has an ID such as 100-scsi0>101-scsi1; a backup of several has none.
        if vmid in re.findall(r"(?:^|>)(\d+)", subject) or (kind == "vzdump" and not subject and lock in _BACKUP_LOCKS):
            return str(kind)
        if kind.endswith("clone") and lock in {"clone", "create"}:
            return f"{kind} of guest {subject}"
    return ""


def _lock_now(survey: Survey, row: api.Row) -> str:
    """Read the lock again after the tasks, since its task may have ended in between."""
    path = f"{api.NODE}/{'qemu' if row['type'] == 'qemu' else 'lxc'}/{int(row['vmid'])}/config"
    return str(api.pvesh(survey, path, reading=2).json().get("lock", ""))


def guest_agent(survey: Survey) -> Iterator[GuestAgent]:
    """Ping the guest agent."""
    status, options = api.guest_status(survey), str(api.guest_config(survey).get("agent", "")).split(",")
    if status.get("qmpstatus", status["status"]) == "running" and {"1", "enabled=1"} & set(options):
        ping = survey.run(f"qm agent {survey.scope.vmid} ping", "node")
        survey.excuse(ping)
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
        if output.ok or "No such file" in output.text:
            yield BindMount(guest=vmid, key=key, path=sources[vmid, key], exists="No such file" not in output.text)
        else:
            survey.skip(f"{sources[vmid, key]}: {output.failure}")


def _stopped_containers(survey: Survey) -> dict[str, api.Row]:
    """Return configurations: the target's, or on a node those of containers that failed to start or are named."""
    if survey.scope.type != "node":
        stopped = api.guest_status(survey)["status"] == "stopped"
        return {str(survey.scope.vmid): api.guest_config(survey)} if stopped else {}
    starts = [task for task in optional(api.tasks, survey) or [] if task["type"] == "vzstart"]
    failed = {str(task.get("id")) for task in starts if api.has_failed(survey, task)}
    concerned = (failed if survey.mentions(api.START_WORDS) else set()) | set(re.findall(r"[\w-]+", survey.question))
    rows = [row for row in api.guest_rows(survey) if row["type"] == "lxc" and row["status"] == "stopped"]
    vmids = [int(row["vmid"]) for row in rows if {str(row["vmid"]), str(row.get("name")).lower()} & concerned]
    outputs = {str(vmid): api.pvesh(survey, f"{api.NODE}/lxc/{vmid}/config") for vmid in vmids[:MAX_CONTAINERS]}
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
            running=(optional(api.guest_status, survey) or {}).get("status") == "running",
        )


PROBES = (
    Probe("guest", "guest state", Guest, guests, normal="{guest} is {status}", relies_on=("guest configuration",)),
    Probe(
        "guest_agent",
        "guest agent",
        GuestAgent,
        guest_agent,
        targets=("vm",),
        normal="answers: {answers}",
        is_failure=lambda row: not row["answers"],
    ),
    Probe("nesting", "container features", Nesting, nesting, targets=("container",)),
    Probe("bind_mount", "mount points", BindMount, bind_mounts, targets=("node", "container"), normal="{path} exists"),
    Probe("pci_device", "PCI devices", PciDevice, pci_devices, targets=("vm",), normal="{address} uses {driver}"),
)
