"""The sections of a report beside status and configuration, with their interval, privileges and request.

To add a section, write a function that converts the response to report fields, and add a line here.
"""

import re
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from math import ceil, inf
from typing import Any

from nanny_ops.errors import GuestAgentForbids, GuestAgentOff, GuestAgentSilent, GuestStopped, ProxmoxError
from nanny_ops.machine.proxmox import cluster, guest, node, storage_server, usage, zfs
from nanny_ops.machine.proxmox.permissions import Permissions
from nanny_ops.machine.proxmox.row import with_fields
from nanny_ops.protocol.pve.guest import is_agent_enabled
from nanny_ops.protocol.pve.protection import StorageSetup
from nanny_ops.protocol.pve.pve_access import privilege_names
from nanny_ops.protocol.pve.thin_pool import pool_name

#: Seconds.
QUARTER, HOUR, DAY = 900.0, 3600.0, 86_400.0
#: Messages of Proxmox VE for software that is not installed or not set up.
ABSENT = re.compile(
    r"binary not installed|not initialized|No such file or directory|not installed|not configured", re.IGNORECASE
)
#: Seconds after a VM's start during which its guest agent may not be running yet.
STARTING = 600
_NOT_YET = "The system of VM {} is unknown: it started {:.0f} s ago, and its guest agent does not respond yet."

#: ``get(path, **parameters)``; raises ProxmoxError.
Get = Callable[..., Any]


@dataclass(frozen=True, eq=False)
class Subject:
    """The subject of a section: a node, a guest, or with neither the cluster."""

    node: str
    kind: str = ""
    vmid: int = 0
    running: bool = False
    conf: Mapping[str, Any] = field(default_factory=dict)
    now: Callable[[], float] = time.time
    #: Uptime of a guest in seconds, if known.
    uptime: float = inf

    @property
    def name(self) -> str:
        """Return its name, as used for its data quality."""
        return f"{self.kind}/{self.vmid}" if self.kind else self.node

    @property
    def path(self) -> str:
        """Return its path in the API."""
        return f"nodes/{self.node}/{self.kind}/{self.vmid}" if self.kind else f"nodes/{self.node}"


@dataclass(frozen=True, eq=False)
class Section:
    """A part of a report; ``read`` returns report fields, None if there is no such data here."""

    name: str
    every: float
    read: Callable[[Get, Subject], dict[str, Any] | None]
    #: Path with ``{node}`` and ``{vmid}``, on which any of the privileges is required, if there are any.
    on: str = "/"
    privileges: tuple[str, ...] = ()
    #: Privileges that are required on everything below a path, because the API silently omits objects without them.
    everywhere: tuple[tuple[str, str], ...] = ()
    #: Whether the section applies to a subject; others have no line.
    fits: Callable[[Subject], bool] = lambda _: True

    def missing_privilege(self, subject: Subject, permissions: Permissions, release: str) -> tuple[str, str]:
        """Return the missing privilege and its path, both empty if none is missing."""
        place = self.on.format(node=subject.node, vmid=subject.vmid)
        needed = privilege_names(release, self.privileges)
        if needed and (missing := permissions.missing(place, *needed)):
            return missing, place
        lacking = (item for item in self.everywhere if permissions.missing_below(*item))
        path, privilege = next(lacking, ("", ""))
        return privilege, path


def _request(path: str, make: Callable[[Any], dict[str, Any]]) -> Callable[[Get, Subject], dict[str, Any] | None]:
    def read(get: Get, subject: Subject) -> dict[str, Any] | None:
        return make(get(f"{subject.path}/{path}") or [])

    return read


def _clock(get: Get, subject: Subject) -> dict[str, Any]:
    return node.clock(get(f"{subject.path}/time"), subject.now())


def _name_servers(get: Get, subject: Subject) -> dict[str, Any]:
    setting = get(f"{subject.path}/dns") or {}
    return {"name_servers": [str(setting[key]) for key in ("dns1", "dns2", "dns3") if setting.get(key)]}


def _storages(get: Get, subject: Subject) -> dict[str, Any]:
    """Read what the forecast of snapshots and backups needs beside the usage of storages, and their servers."""
    rows = sorted(get("storage") or [], key=lambda row: str(row["storage"]))
    found: dict[str, Any] = {"storage_setups": [asdict(StorageSetup.of(row)) for row in rows]}
    found["remote_storages"] = [asdict(storage) for storage in storage_server.remote_storages(rows)]
    with suppress(ProxmoxError):  # it fails while the default storage for backups is disabled or offline
        found["vzdump_tmpdir"] = bool(get(f"{subject.path}/vzdump/defaults").get("tmpdir"))
    if any(map(pool_name, rows)):
        with suppress(ProxmoxError):  # it needs Sys.Audit on /, and LVM hangs on a failing disk
            pools = node.thin_pools(rows, get(f"{subject.path}/disks/lvmthin") or [])
            found["thin_pools"] = [asdict(pool) for pool in pools]
    return found


def _zfs_snapshots(get: Get, subject: Subject) -> dict[str, Any]:
    storages = get("storage") or []
    found: dict[str, Any] = {"zfs_snapshot_series": zfs.series_by_guest(storages, subject.now())}
    if claims := zfs.snapshot_claims(storages):
        # In whole GiB, so that the node's report does not change with each reading.
        found["zfs_snapshot_claims"] = {volume: ceil(size / 2**30) * 2**30 for volume, size in claims.items()}
    return found


def _replication(get: Get, subject: Subject) -> dict[str, Any]:
    return {str(vmid): jobs for vmid, jobs in guest.replications(get(f"{subject.path}/replication") or []).items()}


def _backups(get: Get, subject: Subject) -> dict[str, Any]:
    """Find backups on all storages of a node; if one cannot be read, the result is unknown."""
    storages = get(f"{subject.path}/storage", content="backup", enabled=1)
    backups: list[Any] = []
    for storage in sorted(storages, key=lambda storage: str(storage["storage"])):
        if storage.get("active") == 0:
            raise ProxmoxError(f"Storage {storage['storage']} on {subject.node} is not active.")
        backups += get(f"{subject.path}/storage/{storage['storage']}/content", content="backup")
    return guest.newest_backups(backups)


def _ha(get: Get, _subject: Subject) -> dict[str, Any]:
    entries = get("cluster/ha/status/current") or []
    # Only Proxmox VE 9 has rules, and only there do services have ``failback``.
    rules = get("cluster/ha/rules") if any("failback" in entry for entry in entries) else None
    return {"ha": cluster.ha(entries, rules or [])}


def _uncovered(get: Get, _: Subject) -> dict[str, Any]:
    return {"vmids": sorted(int(guest["vmid"]) for guest in get("cluster/backup-info/not-backed-up") or [])}


def _snapshots(get: Get, subject: Subject) -> dict[str, Any]:
    return {"snapshots": guest.snapshots(get(f"{subject.path}/snapshot") or [])}


def _hour(get: Get, subject: Subject) -> dict[str, Any]:
    return {"hour": usage.hour(get(f"{subject.path}/rrddata", timeframe="hour", cf="AVERAGE") or [])}


def _interfaces(get: Get, subject: Subject) -> dict[str, Any]:
    return {"addresses": guest.addresses(get(f"{subject.path}/interfaces"), subject.conf)}


def _agent(get: Get, subject: Subject) -> dict[str, Any]:
    """Read system, host name, file systems and addresses from a VM's guest agent; stop at the first failure."""
    if not is_agent_enabled(str(subject.conf.get("agent") or "")):
        return {"guest_agent": guest.agent_off("The guest agent is not enabled in this VM's options.")}
    try:
        osinfo = get(f"{subject.path}/agent/get-osinfo")["result"]
    except GuestAgentSilent as error:
        if subject.uptime < STARTING:
            raise ProxmoxError(_NOT_YET.format(subject.vmid, subject.uptime)) from error
        return {"guest_agent": guest.agent_off(error.message)}
    except (GuestAgentOff, GuestAgentForbids, GuestStopped) as error:
        return {"guest_agent": guest.agent_off(error.message)}
    if "error" in osinfo and _is_frozen(get, subject):
        raise ProxmoxError(f"The file systems of VM {subject.vmid} are frozen, so its guest agent tells nothing.")
    hostname = get(f"{subject.path}/agent/get-host-name")["result"]
    filesystems = get(f"{subject.path}/agent/get-fsinfo")["result"]
    interfaces = get(f"{subject.path}/agent/network-get-interfaces")["result"]
    if not isinstance(interfaces, list):  # the agent's error comes in place of a result
        interfaces = []
    guest_agent = guest.agent(osinfo, hostname, filesystems if isinstance(filesystems, list) else [])
    return {"guest_agent": guest_agent, "addresses": guest.addresses(interfaces, subject.conf)}


def _is_frozen(get: Get, subject: Subject) -> bool:
    """Return whether a freeze has disabled ``get-osinfo``; ``fsfreeze-status`` is a POST, which no reading sends."""
    commands = with_fields(get(f"{subject.path}/agent/info")["result"].get("supported_commands"), "name")
    enabled = {command["name"] for command in commands if command.get("enabled")}
    has_thawed_since = "guest-get-osinfo" in enabled
    return has_thawed_since or ("guest-fsfreeze-thaw" in enabled and "guest-fsfreeze-freeze" not in enabled)


AUDIT = ("Sys.Audit",)

#: Also used for the cluster's ID.
CERTIFICATES = Section("node.certificates", 6 * HOUR, _request("certificates/info", node.certificates))
STORAGES = Section("node.storages", HOUR, _storages, "/nodes/{node}", AUDIT)
#: Only root on the node itself can read it, so it is left to the helper.
ZFS_SNAPSHOTS = Section("node.zfs_snapshots", HOUR, _zfs_snapshots, "/storage", ("Datastore.Audit",))
NODE: tuple[Section, ...] = (
    CERTIFICATES,
    Section("node.subscription", DAY, _request("subscription", node.subscription)),
    Section("node.versions", 6 * HOUR, _request("apt/versions", node.versions), "/nodes/{node}", AUDIT),
    Section("node.updates", 6 * HOUR, _request("apt/update", node.updates), "/nodes/{node}", ("Sys.Modify",)),
    Section("node.services", QUARTER, _request("services", node.services), "/nodes/{node}", AUDIT),
    Section("node.disks", 6 * HOUR, _request("disks/list", node.disks), "/nodes/{node}", AUDIT),
    Section("node.zfs", HOUR, _request("disks/zfs", node.zfs), "/", AUDIT),
    STORAGES,
    Section("node.clock", HOUR, _clock, "/nodes/{node}", AUDIT),
    Section("node.dns", HOUR, _name_servers, "/nodes/{node}", AUDIT),
)
#: Read once per node, reported with its guests.
SHARED: tuple[Section, ...] = (
    Section("guest.replication", QUARTER, _replication),
    # Without these privileges the API returns empty lists.
    Section(
        "guest.backup", HOUR, _backups, everywhere=(("/storage", "Datastore.AllocateSpace"), ("/vms", "VM.Backup"))
    ),
)
SNAPSHOTS = Section("guest.snapshots", HOUR, _snapshots, "/vms/{vmid}", ("VM.Audit",))
#: Reported with the usage; in the guest's own data it would be a change every hour.
HOURS = Section("guest.hour", HOUR, _hour, "/vms/{vmid}", ("VM.Audit",), fits=lambda subject: subject.running)
GUEST: tuple[Section, ...] = (
    SNAPSHOTS,
    Section(
        "guest.addresses",
        QUARTER,
        _interfaces,
        "/vms/{vmid}",
        ("VM.Audit",),
        fits=lambda subject: subject.kind == "lxc" and subject.running,
    ),
    Section(
        "guest.agent",
        QUARTER,
        _agent,
        "/vms/{vmid}",
        ("VM.GuestAgent.Audit", "VM.GuestAgent.Unrestricted"),
        fits=lambda subject: subject.kind == "qemu" and subject.running,
    ),
)
CLUSTER: tuple[Section, ...] = (
    Section("cluster.jobs", HOUR, lambda get, _: {"jobs": cluster.jobs(get("cluster/backup") or [])}, "/", AUDIT),
    Section("cluster.ha", 0.0, _ha, "/", AUDIT),
    Section(
        "cluster.ceph",
        0.0,
        lambda get, _: {"ceph": cluster.ceph(get("cluster/ceph/status"))},
        "/",
        ("Sys.Audit", "Datastore.Audit"),
    ),
)
#: Guests without a backup job: a cheap request, which every agent sends for its own guests.
UNCOVERED = Section("guest.backup_jobs", HOUR, _uncovered, "/", AUDIT)
VOTES = Section("cluster.votes", 6 * HOUR, lambda get, _: cluster.votes(get("cluster/config/nodes") or []), "/", AUDIT)
