"""The lab's Proxmox VE in memory and in virtual time, with the product's own drain jobs on its nodes."""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.commands import pvecm
from nanny_ops.lab.pve import routes
from nanny_ops.lab.pve.api import Api
from nanny_ops.lab.pve.endpoint.snapshot import without_binds
from nanny_ops.lab.pve.ha_manager import ROUND, Manager
from nanny_ops.lab.pve.server import Request
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.ceph import OFFLINE, CephNow
from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.draft import draft
from nanny_ops.lab.pve.state.guest import Figures, Guest, Kind
from nanny_ops.lab.pve.state.node import Node
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.lab.pve.state.task import Tasks
from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.interface.verbs import JobResult
from nanny_ops.machine.jobs.drain_job import execute
from nanny_ops.machine.proxmox.client import translate
from nanny_ops.machine.proxmox.guest_location import Guest as Location
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.drain import DrainAction, DrainSpec, GuestMove
from tests.unit.lab.pve.pretended import ADMIN, AUDITOR, NOW, Memory, rights

NODES = ("pve1", "pve2", "pve3")
HOOK = "local:snippets/hook.sh"


class SimulatedPve:
    """Three nodes with the storages ``pool`` (shared), ``thin``, ``zfs`` and ``local``.

    A task has ended when its UPID is answered. The HA manager has a round whenever somebody waits.
    """

    factor = 1.0

    def __init__(self, directory: Path, release: str = "9.3") -> None:
        self.directory, self.time = directory, NOW
        nodes = {name: Node(name, number, f"192.0.2.{number}") for number, name in enumerate(NODES, 1)}
        self.state = Cluster("rig", release, nodes, Figures(lambda: self.time), Memory())
        for name, kind in {"pool": "rbd", "thin": "lvmthin", "zfs": "zfspool"}.items():
            self.state.storages[name] = Storage(name, kind, shared=name == "pool")
        self.tasks = Tasks(lambda: self.time, self, self._conduct)
        self.api = Api(self.state, rights(release), self.tasks, routes.ROUTES, lambda: self.time)
        self.manager = Manager(self.api)
        #: Called before each request of a job; it may raise.
        self.before_request: Callable[[str, str], None] = lambda _method, _path: None
        #: What a task has left going on, and the time at which it happens.
        self._late: list[tuple[float, Callable[[], None]]] = []
        #: The nodes during whose reboot data of Ceph was offline.
        self.outages: list[str] = []
        self._in_task = self._deferred = False

    def add(self, vmid: int, kind: Kind = "lxc", node: str = "pve1", *, ha: bool = False, **settings: Any) -> Guest:
        """Add a guest that has run for a day, by default on shared storage."""
        guest = draft(vmid, kind, node, f"g{vmid}", **{"storage": "pool", **settings})
        self.state.create(guest)
        self.state.power.start(guest)
        self.time += 86_400
        if ha:
            self.state.ha[self.sid(vmid)] = HaResource(self.sid(vmid))
        return guest

    def sid(self, vmid: int) -> str:
        return f"{'ct' if self.state.guests[vmid].kind == 'lxc' else 'vm'}:{vmid}"

    def stop(self, vmid: int) -> None:
        self.state.power.stop(self.state.guests[vmid])

    def snapshot(self, vmid: int, name: str) -> None:
        guest = self.state.guests[vmid]
        guest.snapshots[name] = {**guest.conf, "snaptime": int(self.time)}
        guest.conf["parent"] = name

    def put_hook(self, *nodes: str) -> None:
        for node in nodes:
            self.state.storages["local"].volumes[node] = [Volume(HOOK, "snippets", "snippet", 1, 0)]

    def running(self) -> dict[int, str]:
        """Return the node of each guest that runs."""
        return {guest.vmid: guest.node for guest in self.state.list_guests() if self.state.power.read(guest).running}

    def done(self, *kinds: str) -> list[tuple[str, int, str]]:
        """Return type, guest and exit status of these tasks, oldest first."""
        tasks = sorted((task for node in NODES for task in self.tasks.of(node)), key=lambda task: task.pid)
        return [(task.kind, int(task.vmid), task.exitstatus) for task in tasks if task.kind in kinds]

    def ceph(self) -> CephNow:
        assert self.state.ceph is not None
        return CephNow(self.state.ceph, self.state.nodes, self.time)

    def reboot(self, node: str) -> None:
        for guest in self.state.list_guests(node=node):
            self.state.power.stop(guest)
        self.state.ha_draining.discard(node)
        self.state.set_online(node, online=False)
        if self.state.ceph and (self.ceph().groups()[OFFLINE] or not self.ceph().has_quorum()):
            self.outages.append(node)
        self.time += 120
        self.state.set_online(node, online=True)
        Direct(self, node, ADMIN).post(f"nodes/{node}/startall")

    def rounds(self, count: int = 1) -> None:
        for _ in range(count):
            self.time += ROUND
            due, self._late = (
                [late for late in self._late if late[0] <= self.time],
                [late for late in self._late if late[0] > self.time],
            )
            for _, work in due:
                self._deferred = True
                work()
                self._deferred = False
            self.manager.act()

    @contextmanager
    def beside_task(self) -> Iterator[None]:
        """Let other tasks run at once, from within the work of a task that takes long."""
        self._in_task = False
        try:
            yield
        finally:
            self._in_task = True

    def access(self, node: str = "pve1") -> ClusterAccess:
        return _Access(self, node)

    def job(self, node: str = "pve1") -> Path:
        """Return the directory of a node's jobs."""
        path = self.directory / node / "jobs" / "job"
        path.mkdir(parents=True, exist_ok=True)
        return path

    def do(self, action: DrainAction, **fields: Any) -> JobResult:
        """Carry out an order on pve1."""
        return execute(self.job(), DrainSpec(action=action, maintenance_id="m", **fields), self.access())

    def evacuate(self, targets: dict[int, str], **fields: Any) -> JobResult:
        moves = [GuestMove(vmid=vmid, target=target) for vmid, target in targets.items()]
        guests = [guest.vmid for guest in self.state.list_guests(node="pve1")]
        return self.do("evacuate", guests=sorted({*guests, *targets}), moves=moves, timeout_seconds=7200, **fields)

    def wait(self, seconds: float, interrupted: object) -> None:
        """Let the work of a task take its time."""
        del interrupted
        self.time += 0 if self._deferred else seconds

    def _conduct(self, work: Any) -> None:
        if self._in_task:
            # A shutdown that its task gave up on, with the seconds that it still takes; or the start after a reboot.
            last = work.args[-1]
            self._late.append((self.time + (0 if isinstance(last, Guest) else last), work))
            return
        self._in_task = True
        try:
            work()
        finally:
            self._in_task = False


class Direct:
    """A client without a network."""

    def __init__(self, pve: SimulatedPve, node: str, token: str) -> None:
        self.pve, self.node, self.token = pve, node, token

    def get(self, path: str, /, **parameters: Any) -> Any:
        return self._ask("GET", path, parameters)

    def post(self, path: str, /, **parameters: Any) -> Any:
        return self._ask("POST", path, parameters)

    def put(self, path: str, /, **parameters: Any) -> Any:
        return self._ask("PUT", path, parameters)

    def delete(self, path: str, /, **parameters: Any) -> Any:
        return self._ask("DELETE", path, parameters)

    def unlock(self, guest: Location) -> None:
        """Do what root's ``pct unlock`` does."""
        self.pve.before_request("PUT", f"unlock/{guest.vmid}")
        self.pve.state.update(guest.vmid, lock=None)

    def bind_snapshot(self, verb: str, guest: Location, name: str, description: str = "") -> str:
        """Do what root's ``snapshot_task.pl`` does."""
        self.pve.before_request("POST", f"bind-snapshot/{verb}")
        return without_binds(self.pve.api, self.node, verb, str(guest.vmid), name, description)

    def _ask(self, method: str, path: str, parameters: dict[str, Any]) -> Any:
        self.pve.before_request(method, path)
        target = f"/api2/json/{quote(path, safe='/:@!')}?{urlencode(parameters, doseq=True)}"
        request = Request(method, target, {"authorization": f"PVEAPIToken={self.token}=secret"}, b"")
        reply = self.pve.api.answer(self.node, request)
        if reply.status != 200:
            raise translate(reply.status, reply.reason, path, self.token, self.node)
        return json.loads(reply.body)["data"]


class _Access(ClusterAccess):
    def __init__(self, pve: SimulatedPve, node: str) -> None:
        def sleep(seconds: float) -> None:
            pve.rounds(max(1, round(seconds / ROUND)))

        super().__init__(Direct(pve, node, AUDITOR), {}, pace=Pace(lambda: pve.time, sleep), now=lambda: pve.time)
        self.pve, self.admin = pve, Direct(pve, node, ADMIN)

    def root(self, seconds: float = 0) -> Direct:
        del seconds
        return self.admin

    def output(self, *argv: str, accept: tuple[int, ...] = (0,)) -> str:
        del accept
        match argv:
            case ("pvecm", "status"):
                rows, now = self.admin.get("cluster/status"), datetime.fromtimestamp(self.pve.time, UTC)
                return pvecm.status(rows, 1, now, qdevice=bool(self.pve.state.qdevice))[0]
            case ("ha-manager", "crm-command", "node-maintenance", "enable", node):
                self.pve.state.ha_maintenance.add(node)
            case ("ha-manager", "crm-command", "node-maintenance", "disable", node):
                self.pve.state.ha_maintenance.discard(node)
            case ("ceph", "osd", "ok-to-stop", *numbers):
                if refusal := self.pve.ceph().why_not_stop([f"osd.{number}" for number in numbers]):
                    raise ProxmoxError(f"'{' '.join(argv)}' failed: Error EBUSY: {refusal}")
            case ("ceph", "mds", "ok-to-stop", *names):
                if not self.pve.ceph().running("mds", [f"mds.{name}" for name in names]):
                    raise ProxmoxError(f"'{' '.join(argv)}' failed: Error EBUSY: insufficient standby MDS daemons")
            case _:
                raise AssertionError(argv)
        return ""
