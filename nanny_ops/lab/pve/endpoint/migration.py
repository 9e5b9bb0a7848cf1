"""Endpoints that move guests to other nodes; a container's disk is copied, a running machine's memory is not."""

import time
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from nanny_ops.lab.pve import migration_check
from nanny_ops.lab.pve.api import Api, Route
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint import power
from nanny_ops.lab.pve.endpoint.guest import find_guest
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.guest import WORD, Guest
from nanny_ops.lab.pve.state.snapshot import check_lock
from nanny_ops.lab.pve.state.task import Work, Worker

#: Copy rate of disks in bytes per second.
COPIED = 120_000_000
#: Seconds that a restart migration gives a container to shut down; it is not killed then.
SHUTDOWN_TIMEOUT = 180
TASKS = {"lxc": "vzmigrate", "qemu": "qmigrate"}


def where(api: Api, call: Call) -> Any:
    """Return the nodes that a guest could move to."""
    guest, reading = find_guest(api, call)
    refused = {
        name: {"guest-identity-unsupported": {"version": version, "required-version": migration_check.KEEPS_UIDS}}
        for name, version in migration_check.too_old(api.cluster, guest).items()
    }
    others = [
        node.name for node in api.cluster.nodes.values() if node.online and node.name not in (guest.node, *refused)
    ]
    running = int(reading.running)
    if guest.kind == "lxc":
        return {"running": running, "allowed-nodes": others, "not-allowed-nodes": refused}
    local = migration_check.local_volumes(api.cluster, guest)
    disks = [{"volid": volume.volid, "size": volume.size, "cdrom": 0} for volume in local]
    nothing: dict[str, Any] = {"local_resources": [], "mapped-resources": [], "mapped-resource-info": {}}
    return nothing | {"running": running, "local_disks": disks, "allowed_nodes": others, "not_allowed_nodes": refused}


def migrate(api: Api, call: Call) -> Any:
    """Start a task that moves a guest."""
    target = call.text("target")
    if target == call.node:
        raise call.parameter_error(target="target is local node.")
    api.cluster.need_quorum()
    if target not in api.cluster.nodes:
        raise Refusal(500, f"no such cluster node '{target}'")
    guest, reading = find_guest(api, call)
    if reading.running and not call.flag("online") and not call.flag("restart"):
        description = "container without --online or --restart" if guest.kind == "lxc" else "VM without --online"
        raise Refusal(500, f"can't migrate running {description}")
    migration_check.check_identity(api.cluster, guest, target)
    sid = f"{'ct' if guest.kind == 'lxc' else 'vm'}:{guest.vmid}"
    if sid in api.cluster.ha and api.cluster.ha[sid].managed:
        return api.tasks.begin(call.node, "hamigrate", guest.vmid, call.caller.who, partial(_request, api, sid, target))
    timeout = call.number("timeout", SHUTDOWN_TIMEOUT)
    move = _Move(api, guest, target, call.flag("with-local-disks"), call.flag("force"), timeout)
    return api.tasks.begin(call.node, TASKS[guest.kind], guest.vmid, call.caller.who, move.run)


def by_manager(api: Api, guest: Guest, target: str) -> Work:
    """Return the work of a migration that the HA manager begins; it copies disks, also to a node without a replica."""

    def work(worker: Worker) -> None:
        worker.log("task started by HA resource agent")
        _Move(api, guest, target, with_local_disks=True, force=True).run(worker)

    return work


def _request(api: Api, sid: str, target: str, worker: Worker) -> None:
    worker.log(f"Requesting HA migration for {sid.upper().replace(':', ' ')} to node {target}")
    api.cluster.update_ha(sid, requested_target=target)


@dataclass
class _Move:
    """One migration, in Proxmox VE's order: a container is shut down before its volumes are examined."""

    api: Api
    guest: Guest
    target: str
    with_local_disks: bool
    force: bool
    timeout: int = SHUTDOWN_TIMEOUT

    def run(self, worker: Worker) -> None:
        began, restart = self.api.clock(), self.guest.kind == "lxc" and self._running

        def duration() -> str:
            return f"(duration {_span(self.api.clock() - began)})"

        try:
            self._prepare(worker)
            self._transfer(worker, restart=restart)
        except Refusal as error:
            self._say(worker, f"ERROR: migration aborted {duration()}: {error.text}")
            raise Refusal(500, "migration aborted") from error
        if restart and not self._start_on_target(worker):
            self._say(worker, f"ERROR: migration finished with problems {duration()}")
            raise Refusal(500, "migration problems")
        self._say(worker, f"migration finished successfully {duration()}")

    @property
    def _running(self) -> bool:
        return self.api.cluster.power.read(self.guest).running

    def _say(self, worker: Worker, line: str) -> None:
        worker.log(f"{time.strftime('%Y-%m-%d %H:%M:%S', time.gmtime(self.api.clock()))} {line}")

    def _prepare(self, worker: Worker) -> None:
        cluster, guest = self.api.cluster, self.guest
        check_lock(guest)
        migration_check.check_guest(cluster, guest, self.target, force=self.force)
        if not cluster.nodes[self.target].online:
            raise Refusal(500, "Can't connect to destination address using public key")
        if guest.kind == "lxc" and self._running:
            self._say(worker, f"shutdown CT {guest.vmid}")
            power.end(self.api, guest, worker, self.timeout, force=False)

    def _transfer(self, worker: Worker, *, restart: bool) -> None:
        guest, target = self.guest, self.api.cluster.nodes[self.target]
        self._say(
            worker, f"starting migration of {WORD[guest.kind]} {guest.vmid} to node '{target.name}' ({target.ip})"
        )
        with self.api.lock:
            guest.conf["lock"] = "migrate"
            self.api.cluster.save(guest, worker.task.pid)
        try:
            self._copy(worker)
        except Refusal as error:
            self._say(worker, f"ERROR: {error.text}")
            self._say(worker, "aborting phase 1 - cleanup resources")
            if restart:
                self._say(worker, "start container on source node")
                power.start_now(self.api, guest, worker)
            raise
        finally:
            self.api.cluster.update(guest.vmid, lock=None)
        if guest.kind == "lxc":
            self._say(worker, "start final cleanup")
        self._switch()

    def _copy(self, worker: Worker) -> None:
        cluster, guest = self.api.cluster, self.guest
        say, local = partial(self._say, worker), migration_check.local_volumes(cluster, guest)
        for volume in guest.volumes:
            if guest.kind == "qemu" and volume in local:
                say(f"found local disk '{volume.volid}' (attached)")
            elif volume in local:
                say(f"found local volume '{volume.volid}' (in current VM config)")
            elif guest.kind == "lxc":
                say(f"volume '{volume.volid}' is on shared storage '{volume.storage}'")
        migration_check.check_volumes(cluster, guest, self.target, say, with_local_disks=self.with_local_disks)
        if self.target in guest.behaviour.unreachable:
            raise Refusal(500, f"ssh: connect to host {cluster.nodes[self.target].ip} port 22: Connection timed out")
        self._replicate(worker)
        for volume in local:
            worker.spend(volume.size / COPIED)
            say(f"volume '{volume.volid}' is '{volume.volid}' on the target")
        if guest.kind == "qemu" and self._running:
            try:
                migration_check.check_machine(cluster, guest, self.target)
                power.check_start(self.api, guest, self.target)
            except Refusal as error:
                say(f"[{self.target}] {error.text}")
                raise Refusal(500, "online migrate failure - remote command failed with exit code 255") from error

    def _replicate(self, worker: Worker) -> None:
        """Run the guest's replication job to the target, if it has one. Raises Refusal with the job's error."""
        jobs, now = self.api.cluster.replications, int(self.api.clock())
        for name, job in list(jobs.items()):
            if (job.vmid, job.target) == (self.guest.vmid, self.target):
                self._say(worker, "start replication job")
                if job.fault:
                    jobs[name] = replace(job, last_try=now, fail_count=job.fail_count + 1, error=job.fault)
                    raise Refusal(500, job.fault)
                jobs[name] = replace(job, last_try=now, last_sync=now, fail_count=0, error="")

    def _switch(self) -> None:
        """Move the configuration; a replication to the target turns round."""
        cluster, source = self.api.cluster, self.guest.node
        with self.api.lock:
            cluster.migrate(self.guest.vmid, self.target)
            for name, job in list(cluster.replications.items()):
                if (job.vmid, job.target) == (self.guest.vmid, self.target):
                    cluster.replications[name] = replace(job, target=source)

    def _start_on_target(self, worker: Worker) -> bool:
        """Start a container where it is now; one that does not start stays there."""
        command = f"/usr/bin/ssh root@{self.api.cluster.nodes[self.target].ip} pct start {self.guest.vmid}"
        self._say(worker, "start container on target node")
        self._say(worker, f"# {command}")
        try:
            power.start_now(self.api, self.guest, worker)
        except Refusal as error:
            self._say(worker, error.text)
            self._say(worker, f"ERROR: command '{command}' failed: exit code 255")
            return False
        return True


def _span(seconds: float) -> str:
    return time.strftime("%H:%M:%S", time.gmtime(seconds))


ROUTES = (
    Route("GET", "/nodes/{node}/lxc/{vmid}/migrate", where),
    Route("GET", "/nodes/{node}/qemu/{vmid}/migrate", where),
    Route("POST", "/nodes/{node}/lxc/{vmid}/migrate", migrate),
    Route("POST", "/nodes/{node}/qemu/{vmid}/migrate", migrate),
)
