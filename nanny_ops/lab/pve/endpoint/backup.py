"""Backups of guests: vzdump's log, and its automatic fallback to another mode."""

import shlex
import time
from dataclasses import dataclass
from typing import Any

from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state import retention
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.snapshot import check_lock, feature
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.lab.pve.state.task import Interrupted, Worker

#: The file name suffix for each compression.
_ENDS = {"0": "", "1": ".lzo", "lzo": ".lzo", "gzip": ".gz", "zstd": ".zst"}
#: Defaults if neither the call nor the node's configuration sets a value.
_DEFAULTS: dict[str, Any] = {
    "mode": "snapshot",
    "compress": "0",
    "mailnotification": "always",
    "notification-mode": "auto",
    "bwlimit": 0,
    "ionice": 7,
    "lockwait": 180,
    "stopwait": 10,
    "pigz": 0,
    "zstd": 1,
    "remove": 1,
    "stdexcludes": 1,
    "all": 0,
    "stop": 0,
    "quiet": 0,
    "fleecing": {"enabled": 0},
    "performance": {"max-workers": 16, "pbs-entries-max": 1_048_576},
}
_LIMITED = (
    "There is a max backup limit of {} enforced by the target storage or the vzdump parameters. "
    "Either increase the limit or delete old backups."
)
#: Protected backups of a guest on a storage, for a caller who does not administer it.
MAX_PROTECTED = 5
#: Read rate in bytes per second.
READ = 150_000_000
#: Minimum size of an archive in bytes.
MIN_ARCHIVE_SIZE = 80 << 20


def vzdump(api: Api, call: Call) -> Any:
    """Start a task that backs guests up, one after another."""
    storage = call.text("storage", "local")
    if storage not in api.cluster.storages:
        raise Refusal(500, f"could not get storage information for '{storage}': storage '{storage}' does not exist")
    vmids = _vmids(api, call)
    if not vmids:
        raise Refusal(400, "you have to specify either 'all', 'pool' or 'vmid'")
    if "storage" in call.given:
        call.caller.need(f"/storage/{storage}", "Datastore.AllocateSpace")
    for vmid in vmids:
        call.caller.need(f"/vms/{vmid}", "VM.Backup")
    only = str(vmids[0]) if len(vmids) == 1 else ""
    return api.tasks.begin(
        call.node, "vzdump", only, call.caller.who, lambda worker: _job(api, call, worker, vmids, storage)
    )


def defaults(api: Api, call: Call) -> Any:
    """Return the default options of a backup."""
    name = call.text("storage", "local")
    storage = api.cluster.storages.get(name)
    if storage is None:
        raise Refusal(500, f"storage '{name}' does not exist")
    where = {"storage": name, "dumpdir": f"{storage.path}/dump"}
    older = {"notification-policy": "always"} if api.cluster.release == "8.4" else {}
    return _DEFAULTS | older | where | {"prune-backups": storage.options.get("prune-backups", "keep-all=1")}


def bytes_to_read(guest: Guest) -> int:
    """Return how much a backup of a guest reads; that decides how long the backup takes."""
    return max(MIN_ARCHIVE_SIZE * 3, guest.disk // 8)


def _vmids(api: Api, call: Call) -> list[int]:
    excluded = {int(vmid) for vmid in call.text("exclude").replace(",", " ").split()}
    if pool := call.text("pool"):
        members = api.cluster.pools[pool].vmids if pool in api.cluster.pools else set()
    elif call.flag("all"):
        members = {guest.vmid for guest in api.cluster.list_guests(node=call.node)}
    else:
        return [int(vmid) for vmid in call.text("vmid").replace(",", " ").split()]
    local_guests = {guest.vmid for guest in api.cluster.list_guests(node=call.node)}
    return sorted((members & local_guests) - excluded)


def _job(api: Api, call: Call, worker: Worker, vmids: list[int], storage: str) -> None:
    options = {name: call.text(name) for name in call.given if name != "vmid"}
    words = " ".join(f"--{name} {shlex.quote(value)}" for name, value in options.items())
    worker.log(f"INFO: starting new backup job: vzdump {' '.join(map(str, vmids))} {words}")
    failed = [vmid for vmid in vmids if not _back_up_guest(api, call, worker, vmid, storage)]
    worker.log(f"INFO: Backup job finished {'with errors' if failed else 'successfully'}")
    if failed:
        raise Refusal(500, "job errors")


def _back_up_guest(api: Api, call: Call, worker: Worker, vmid: int, storage: str) -> bool:
    """Back one guest up and return whether it succeeded."""
    backup = _Backup(api, call, worker, storage, api.clock())
    try:
        backup.make(_found(api, call.node, vmid))
    except Interrupted:
        return backup.fail(vmid, f"{backup.command} failed: interrupted by signal")
    except Refusal as error:
        return backup.fail(vmid, error.text)
    return True


def _found(api: Api, node: str, vmid: int) -> Guest:
    guest = api.cluster.guests.get(vmid)
    if guest is None or guest.node != node:
        raise Refusal(500, f"unable to find VM '{vmid}'")
    return guest


@dataclass
class _Backup:
    """One guest's backup."""

    api: Api
    call: Call
    worker: Worker
    storage: str
    began: float
    #: The command that runs, as an error names it.
    command: str = "command 'tar'"

    def info(self, line: str) -> None:
        self.worker.log(f"INFO: {line}")

    def fail(self, vmid: int, reason: str) -> bool:
        self.worker.log(f"ERROR: Backup of VM {vmid} failed - {reason}")
        self.info(f"Failed at {_date(self.api.clock())}")
        return False

    def make(self, guest: Guest) -> None:
        """Back a guest up, and then remove older backups, unless the call says that none is to be removed."""
        removes = bool(self.keep) and self.call.flag("remove", default=True)
        if self.call.flag("protected"):
            self.check_protected(guest)
        elif self.keep and not removes and len(self.older(guest)) >= retention.limit(self.keep):
            raise Refusal(500, _LIMITED.format(retention.limit(self.keep)))
        self.dump(guest)
        if removes:
            self.prune(guest)
        took = time.strftime("%H:%M:%S", time.gmtime(self.api.clock() - self.began))
        self.info(f"Finished Backup of VM {guest.vmid} ({took})")
        self.info(f"Backup finished at {_date(self.api.clock())}")

    def check_protected(self, guest: Guest) -> None:
        """Raise Refusal if the guest has as many protected backups as the storage or the caller's rights allow."""
        place = self.api.cluster.storages[self.storage]
        default = -1 if self.call.caller.may(f"/storage/{place.name}", "Datastore.Allocate") else MAX_PROTECTED
        most = int(place.options.get("max-protected-backups", default))
        if 0 <= most <= sum(item.protected and item.vmid == guest.vmid for item in place.volumes_on(guest.node)):
            raise Refusal(
                500, f"The number of protected backups per guest is limited to {most} on storage '{place.name}'"
            )

    @property
    def keep(self) -> retention.Keep:
        """Return which backups are kept: what the call says, or the storage."""
        configured = self.api.cluster.storages[self.storage].options.get("prune-backups", "")
        return retention.parse(self.call.text("prune-backups", configured))

    def older(self, guest: Guest) -> list[Volume]:
        """Return the guest's backups that count for the retention."""
        volumes = self.api.cluster.storages[self.storage].volumes_on(guest.node)
        return [
            backup
            for backup in volumes
            if backup.content == "backup" and backup.vmid == guest.vmid and not backup.protected
        ]

    def prune(self, guest: Guest) -> None:
        """Remove the guest's backups that the retention does not keep."""
        self.info(f"prune older backups with retention: {', '.join(f'{k}={v}' for k, v in sorted(self.keep.items()))}")
        gone = retention.outdated(self.keep, self.older(guest))
        for backup in gone:
            self.info(f"removing backup '{backup.volid}'")
            self.api.cluster.storages[self.storage].volumes_on(guest.node).remove(backup)
        self.info(f"pruned {len(gone)} backup(s){' not covered by keep-retention policy' if gone else ''}")

    def dump(self, guest: Guest) -> None:
        running = self.api.cluster.power.read(guest).running
        self.info(f"Starting Backup of VM {guest.vmid} ({guest.kind})")
        self.info(f"Backup started at {_date(self.began)}")
        self.info(f"status = {'running' if running else 'stopped'}")
        check_lock(guest)
        mode = self.mode(guest, running=running)
        self.info(f"backup mode: {mode}")
        self.info("ionice priority: 7")
        self.lock(guest)
        try:
            self.copy(guest, mode)
        finally:
            with self.api.lock:
                guest.conf.pop("lock", None)
                self.api.cluster.records.write(guest)

    def mode(self, guest: Guest, *, running: bool) -> str:
        """Return the mode: the requested one, unless the disks or the guest's state forbid it."""
        wanted = self.call.text("mode", "snapshot")
        if not running:
            return "stop"
        if wanted == "snapshot" and guest.kind == "lxc":
            self.contents(guest)
            if not feature(guest, "snapshot", self.api.cluster.storages):
                self.info("mode failure - some volumes do not support snapshots")
                self.info("trying 'suspend' mode instead")
                return "suspend"
        return wanted

    def contents(self, guest: Guest) -> None:
        self.info(f"{'CT' if guest.kind == 'lxc' else 'VM'} Name: {guest.name}")
        if guest.kind == "lxc":
            self.info("including mount point rootfs ('/') in backup")
        for volume in guest.volumes if guest.kind == "qemu" else ():
            self.info(f"include disk '{volume.key}' '{volume.volid}'")

    def lock(self, guest: Guest) -> None:
        guest.conf["lock"] = "backup"
        try:
            self.api.cluster.save(guest, self.worker.task.pid)
        except Refusal:
            del guest.conf["lock"]
            raise

    def copy(self, guest: Guest, mode: str) -> None:
        place = self.api.cluster.storages[self.storage]
        stem = f"vzdump-{guest.kind}-{guest.vmid}-{time.strftime('%Y_%m_%d-%H_%M_%S', time.gmtime(self.began))}"
        end = (".tar" if guest.kind == "lxc" else ".vma") + _ENDS[self.call.text("compress", "0")]
        archive = f"{place.path}/dump/{stem}{end}"
        if mode != "snapshot" or guest.kind == "qemu":
            self.contents(guest)
        if mode == "suspend":
            self.suspend(guest, f"{place.path}/dump/{stem}.tmp")
        elif mode == "snapshot" and guest.kind == "lxc":
            self.info("create storage snapshot 'vzdump'")
        self.info(f"creating vzdump archive '{archive}'")
        self.pack(
            guest,
            place,
            Volume(f"{self.storage}:backup/{stem}{end}", "backup", end[1:], MIN_ARCHIVE_SIZE, int(self.began)),
        )
        if mode == "snapshot" and guest.kind == "lxc":
            self.info("cleanup temporary 'vzdump' snapshot")

    def suspend(self, guest: Guest, directory: str) -> None:
        """Copy twice, the second time while the guest is frozen."""
        source = f"/proc/{self.api.cluster.power.read(guest).pid}/root/"
        self.command = f"command 'rsync --stats -h -X -A --numeric-ids -aH --delete {source}/./ {directory}'"
        self.info(f"starting first sync {source} to {directory}")
        self.worker.spend(2)
        self.info("first sync finished - transferred 255.24M bytes in 2s")
        self.info("suspending guest")
        if not self.api.cluster.power.freeze(guest):
            self.worker.log("WARN: nothing can be frozen where this lab runs; the guest goes on")
        try:
            self.info(f"starting final sync {source} to {directory}")
            self.worker.spend(0.5)
            self.info("final sync finished - transferred 0 bytes in 0s")
        finally:
            self.info("resuming guest")
            self.api.cluster.power.thaw(guest)
        self.info("guest is online again after <1 seconds")

    def pack(self, guest: Guest, place: Storage, archive: Volume) -> None:
        read = bytes_to_read(guest)
        rate = min(READ, 1024 * self.call.number("bwlimit") or READ)
        self.worker.spend(read / rate)
        self.info(f"Total bytes written: {read} ({read >> 20}MiB, {rate >> 20}MiB/s)")
        self.info(f"archive file size: {archive.size >> 20}MB")
        notes = self.call.text("notes-template").replace("{{guestname}}", guest.name)
        notes = notes.replace("{{vmid}}", str(guest.vmid)).replace("{{node}}", guest.node)
        if notes:
            self.info("adding notes to backup")
        volume = Volume(
            archive.volid,
            "backup",
            archive.form,
            archive.size,
            archive.created,
            vmid=guest.vmid,
            notes=notes,
            protected=self.call.flag("protected"),
            conf=dict(guest.conf),
        )
        place.volumes.setdefault("" if place.shared else guest.node, []).append(volume)


def _date(now: float) -> str:
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(now))


ROUTES = (
    Route("POST", "/nodes/{node}/vzdump", vzdump),
    Route("GET", "/nodes/{node}/vzdump/defaults", defaults),
)
