"""The lab's Proxmox VE in memory, on the stage of a night, with guests whose truth is known."""

import json
import os
from collections.abc import Callable
from contextlib import nullcontext
from dataclasses import dataclass, field
from itertools import chain
from pathlib import Path
from random import Random
from typing import Any
from urllib.parse import quote, urlencode

from nanny_ops.errors import ProxmoxError
from nanny_ops.lab.pve import routes
from nanny_ops.lab.pve.api import Api
from nanny_ops.lab.pve.conf import ConfTree
from nanny_ops.lab.pve.ha_manager import ROUND, Manager
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.server import Request
from nanny_ops.lab.pve.shape.guest import guest_resource
from nanny_ops.lab.pve.state import identity
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.draft import draft
from nanny_ops.lab.pve.state.guest import Figures, Guest
from nanny_ops.lab.pve.state.guest_agent import Ended, Programs
from nanny_ops.lab.pve.state.node import Node
from nanny_ops.lab.pve.state.storage import Storage, Volume
from nanny_ops.lab.pve.state.task import Tasks
from nanny_ops.machine.proxmox.client import translate
from tests.fakes.night import application, files
from tests.fakes.night.guest import DAILY, MODULES, NETWORK, NEW, OLD, Harm, Inside, Trait, address_of
from tests.fakes.night.health import RESOLVER
from tests.fakes.night.hindrance import RUNTIME, TOOL, Hindrance
from tests.fakes.night.scenario import SHARED, THIN, Scenario
from tests.fakes.night.shell import Shell
from tests.fakes.night.stage import Stage
from tests.unit.lab.pve.pretended import ADMIN, rights

RELEASE = "9.3"
#: Seconds for which the guests have run when the play begins.
UPTIME = 86_400
BACKUPS = "nas"
TEMPLATE = f"{BACKUPS}:vztmpl/debian-13-standard_13.1-2_amd64.tar.zst"
#: Megabytes of memory with which no guest starts.
_TOO_MUCH = 4_000_000
_HA_MANAGER = "HA manager"
_LIST_GUESTS = ("GET", "cluster/resources", {"type": "vm"})


class NightCluster:
    """Nodes, each with a thin pool, and shared storages for disks and for backups."""

    #: For the lab's tasks, which take as long as real ones.
    factor = 1.0

    def __init__(self, stage: Stage, scenario: Scenario) -> None:
        self.stage = stage
        self.scenario = scenario
        #: The guests that exist, the last guest of each VMID, and all that have ever existed.
        self.guests: dict[int, Inside] = {}
        self.last_in: dict[int, Inside] = {}
        self.everyone: list[Inside] = []
        self._offered = dict.fromkeys(scenario.offered, NEW)
        self._random = Random(f"guests {scenario.seed}")
        #: How many faults keep names from being resolved.
        self.dns_faults = 0
        booted = self._clock() - 2 * UPTIME
        nodes = {
            name: Node(name, number, f"192.0.2.{number}", booted=booted)
            for number, name in enumerate(scenario.nodes, 1)
        }
        self._files = _Files(self._clock, self.guests)
        self.state = Cluster("night", RELEASE, nodes, _Power(stage.seconds, cluster=self), self._files)
        self.state.storages[THIN] = Storage(THIN, "lvmthin", path="", content=("rootdir", "images"))
        self.state.storages[SHARED] = Storage(SHARED, "rbd", path="", content=("rootdir", "images"), shared=True)
        backups = Storage(BACKUPS, "nfs", path=f"/mnt/pve/{BACKUPS}", content=("backup", "vztmpl"), shared=True)
        backups.volumes[""] = [Volume(TEMPLATE, "vztmpl", "tzst", 1 << 27, int(booted))]
        self.state.storages[BACKUPS] = backups
        if scenario.rebalances_on_start:
            self.state.crs["ha-rebalance-on-start"] = "1"
        self.tasks = Tasks(self._clock, self, self._conduct)
        self.api = Api(self.state, rights(RELEASE), self.tasks, routes.ROUTES, self._clock)
        self.api.programs = Programs(_Machines(self.guests))
        self.api.lock = nullcontext()  # type: ignore[assignment]  # one process runs at a time
        self._add_guests(scenario)
        for client, server in scenario.uses.items():
            self.named(client).server = self.named(server)
            self.named(server).clients.append(self.named(client))

    def mount(self, node: str, folder: Path) -> None:
        """Let a folder be ``/etc/pve`` of a node; the private folder of all nodes lies beside it."""
        (folder.parent / "priv").mkdir(exist_ok=True)
        (folder / "priv").symlink_to("../priv")
        (folder / "local").symlink_to(f"nodes/{node}")
        tree = ConfTree(folder)
        tree.write_members(self.state.name, self.scenario.nodes, quorate=True)
        self._files.trees.append(tree)
        for guest in self.state.list_guests():
            self._files.write(guest)

    def named(self, label: str) -> Inside:
        return next(guest for guest in self.everyone if guest.label == label)

    def has(self, guest: Inside) -> bool:
        return guest in self.guests.values()

    @property
    def resolver(self) -> Inside | None:
        return self.named(RESOLVER) if RESOLVER in self.scenario.guests else None

    def add(self, entry: Guest, label: str, *, service: str, harm: Harm | None = None) -> Inside:
        """Give a guest of Proxmox VE its inside, with the oldest version of each package."""
        guest = Inside(self.stage, entry, label, service, self._offered, harm, self.resolves)
        guest.has_old_versions = self.scenario.has_old_versions
        guest.patch_seconds = self.scenario.patch_seconds
        guest.disk.machine_id = "5e" * 16 if self.scenario.shares_machine_id else self.new_machine_id()
        if self.scenario.offers_services:
            self._offered.setdefault(guest.package, NEW)
        guest.disk.versions |= {
            name: OLD for name in (*MODULES, NETWORK, RUNTIME, TOOL) if name in self.scenario.offered
        }
        if harm:
            guest.disk.versions[guest.harmful] = OLD
            self._offered[guest.harmful] = NEW
        self.guests[entry.vmid] = guest
        self.everyone.append(guest)
        return guest

    def new_machine_id(self) -> str:
        return self._random.randbytes(16).hex()

    def publish(self, *, updates_all: bool) -> None:
        """Offer the new versions of a day; a harmful version is never replaced."""
        packages = {DAILY, *self._offered} if updates_all else {DAILY}
        for name in packages - {guest.harmful for guest in self.everyone}:
            self._offered[name] = str(float(self._offered.get(name, OLD)) + 1)

    def storage_of(self, guest: Inside) -> Storage:
        return self.state.storages[guest.storage]

    def has_disk(self, guest: Inside) -> bool:
        return guest.entry.volumes[0].volid not in self.storage_of(guest).lost

    def copies_of(self, guest: Inside) -> dict[str, int]:
        """Return the records in each snapshot, backup and copy of the data of a guest, by its name."""
        copies = {name: snapshot.disk.records for name, snapshot in guest.snapshots.items()} | guest.disk.data_copies
        for storage in self.state.storages.values():
            for volume in chain(*storage.volumes.values()):
                if volume.content == "backup" and volume.vmid == guest.entry.vmid:
                    later = (records for at, records in guest.backed_up.items() if at >= volume.created)
                    copies[volume.volid] = next(later, 0)
        return copies

    def resolves(self) -> bool:
        """Return whether the guests can resolve a name."""
        return not self.dns_faults and (self.resolver is None or self.resolver.is_reachable)

    def begin(self) -> None:
        """Start the HA manager, for one night."""

        def manage() -> None:
            manager = Manager(self.api)
            while True:
                self.stage.sleep(ROUND)
                manager.act()

        self.stage.spawn(_HA_MANAGER, manage)

    def run_task(self, guest: Inside, action: str, **parameters: object) -> str:
        """Do something to a guest as the admin, and return the exit status of the task, or why it was refused."""
        entry = guest.entry
        client = Client(self, entry.node)
        path = "vzdump" if action == "vzdump" else f"{entry.kind}/{entry.vmid}/{action}"
        try:
            return client.finish(client.post(f"nodes/{entry.node}/{path}", **parameters))
        except ProxmoxError as error:
            return error.message

    def wait(self, seconds: float, interrupted: object) -> None:
        """Let the work of a task take its time."""
        del interrupted
        self.stage.sleep(seconds)

    def _clock(self) -> float:
        return self.stage.node_time().timestamp()

    def _conduct(self, work: Callable[[], None]) -> None:
        process = self.stage.process
        if process is not None and process.name == _HA_MANAGER:  # it waits for its tasks by the real clock
            work()
        else:
            self.stage.spawn("task", work)

    def _add_guests(self, scenario: Scenario) -> None:
        resolver = next(address_of(plan.vmid) for plan in scenario.plans if plan.name == RESOLVER)
        for plan in (plan for plan in scenario.plans if plan.name in scenario.guests):
            address = address_of(plan.vmid)
            storage = "local" if plan.name in scenario.without_snapshots else plan.storage
            entry = draft(plan.vmid, plan.kind, plan.node, plan.name, storage=storage, address=address, onboot=1)
            identity.make_unique(plan.kind, entry.conf, self._random)
            entry.behaviour.address = address
            if plan.kind == "lxc":
                entry.conf["nameserver"] = resolver
            else:
                entry.conf |= identity.of_new_machine(RELEASE, self._clock() - UPTIME, self._random)
            guest = self.add(entry, plan.name, service=plan.name, harm=scenario.harms.get(plan.name))
            guest.traits = scenario.traits.get(plan.name, ())
            if Trait.BIND_MOUNT in guest.traits:
                entry.conf["mp0"] = f"{application.SOURCES}/{plan.vmid},mp={application.MOUNT}"
            if Trait.HAS_FILES in guest.traits:
                files.furnish(guest.disk)
            if Trait.BAD_SETTING in guest.traits:
                entry.pending["memory"] = _TOO_MUCH
            if plan.name in scenario.hindrances:
                guest.hinder(scenario.hindrances[plan.name])
            self.last_in[plan.vmid] = guest
            self.state.create(entry)
            if guest.hindrance is Hindrance.STOPPED:
                continue
            guest.start(-UPTIME)
            self.state.power.since[plan.vmid] = -UPTIME  # type: ignore[attr-defined]
            if plan.name in scenario.under_ha:
                sid = f"{'ct' if plan.kind == 'lxc' else 'vm'}:{plan.vmid}"
                self.state.ha[sid] = HaResource(sid)


@dataclass
class _Files:
    """The guests' configuration files on all nodes; pmxcfs keeps their times in whole seconds."""

    clock: Callable[[], float]
    guests: dict[int, Inside]
    trees: list[ConfTree] = field(default_factory=list)

    def write(self, guest: Guest) -> None:
        now = int(self.clock())
        if guest.lock == "backup":  # vzdump begins
            self.guests[guest.vmid].backed_up[now] = self.guests[guest.vmid].disk.records
        for tree in self.trees:
            tree.write(guest)
            os.utime(tree.path(guest), (now, now))

    def remove(self, guest: Guest) -> None:
        for tree in self.trees:
            tree.remove(guest)


@dataclass
class _Power(Figures):
    """What starts, stops and snapshots do to the guests."""

    cluster: NightCluster = field(kw_only=True)

    def start(self, guest: Guest) -> None:
        inside = self._on_storage(guest, "start")
        is_unfit = inside.suffers(Harm.DOES_NOT_START, inside.disk.versions) or guest.conf.get("memory") == _TOO_MUCH
        if is_unfit or not self.cluster.has_disk(inside):
            self._tell(guest, "does not start")
            raise Refusal(500, f"startup for container '{guest.vmid}' failed")
        super().start(guest)
        inside.start(self.clock())
        self._tell(guest, "starts")

    def stop(self, guest: Guest) -> None:
        super().stop(guest)
        self._tell(guest, "stops")
        self.cluster.guests[guest.vmid].stop()

    def keep(self, guest: Guest, name: str) -> None:
        self._on_storage(guest, "snapshot").keep(name)
        self._tell(guest, f"gets the snapshot {name}")

    def restore(self, guest: Guest, name: str) -> None:
        self._on_storage(guest, "rollback").restore(name)
        self._tell(guest, f"is rolled back to {name}")

    def drop(self, guest: Guest, name: str) -> None:
        del self._on_storage(guest, "removal of a snapshot").snapshots[name]
        self._tell(guest, f"loses the snapshot {name}")

    def _on_storage(self, guest: Guest, what: str) -> Inside:
        inside = self.cluster.guests[guest.vmid]
        storage = self.cluster.storage_of(inside)
        if guest.node in storage.offline:
            self._tell(guest, f"has no storage for its {what}")
            raise Refusal(500, f"storage '{storage.name}' is not online")
        return inside

    def _tell(self, guest: Guest, text: str) -> None:
        stage = self.cluster.stage
        line = f"{guest.name} on {guest.node} {text}"
        if not stage.story or not stage.story[-1].endswith(line):  # a start may be tried for hours
            stage.tell(line)


@dataclass
class _Machines:
    """What the guest agent does in a virtual machine."""

    guests: dict[int, Inside]

    def has(self, guest: Guest, program: str) -> bool:
        del guest, program
        return True

    def run(self, guest: Guest, argv: Any, stdin: bytes) -> Ended:
        result = Shell(self.guests[guest.vmid]).run(argv, stdin)
        return Ended(result.exit_code, result.stdout, result.stderr)

    def read(self, guest: Guest, path: str) -> bytes:
        return self.guests[guest.vmid].files[path]

    def write(self, guest: Guest, path: str, content: bytes) -> None:
        self.guests[guest.vmid].files[path] = content


@dataclass
class Client:
    """A client of one node's API, with all rights."""

    cluster: NightCluster
    node: str
    peer = ""

    def get(self, path: str, /, **parameters: Any) -> Any:
        return self.ask("GET", path, parameters)

    def post(self, path: str, /, **parameters: Any) -> Any:
        return self.ask("POST", path, parameters)

    def put(self, path: str, /, **parameters: Any) -> Any:
        return self.ask("PUT", path, parameters)

    def delete(self, path: str, /, **parameters: Any) -> Any:
        return self.ask("DELETE", path, parameters)

    def close(self) -> None:
        """Hold nothing."""

    def ask(self, method: str, path: str, parameters: dict[str, Any]) -> Any:
        """Return the data of a call. Raises ProxmoxError."""
        self.cluster.stage.check_alive()
        process = self.cluster.stage.process
        if process is not None and method != "GET":
            process.guest_list = None
        if process is None or (method, path, parameters) != _LIST_GUESTS:
            return self._send(method, path, parameters)
        if self.cluster.scenario.is_large:
            return self._guests_of_node()
        if process.guest_list is None:  # a job asks before each step, and the answer grows with the cluster
            process.guest_list = self._send(method, path, parameters)
        return process.guest_list

    def _guests_of_node(self) -> list[dict[str, Any]]:
        state = self.cluster.state
        here = state.list_guests(node=self.node)
        return [guest_resource(one, state.power.read(one), state.release, state.nodes[self.node]) for one in here]

    def _send(self, method: str, path: str, parameters: dict[str, Any]) -> Any:
        headers = {"authorization": f"PVEAPIToken={ADMIN}=secret"}
        target = f"/api2/json/{quote(path, safe='/:@!')}"
        if method == "POST":  # scripts take long to encode as a form
            values = {name: value if isinstance(value, list) else str(value) for name, value in parameters.items()}
            request = Request(
                method, target, headers | {"content-type": "application/json"}, json.dumps(values).encode()
            )
        else:
            request = Request(method, f"{target}?{urlencode(parameters, doseq=True)}", headers, b"")
        reply = self.cluster.api.answer(self.node, request)
        if reply.status != 200:
            raise translate(reply.status, reply.reason, path, ADMIN, self.node)
        return json.loads(reply.body)["data"]

    def finish(self, upid: str) -> str:
        """Wait for a task, and return its exit status."""
        task = self.cluster.tasks.find(upid.split(":")[1], upid)
        while not task.exitstatus:
            self.cluster.stage.sleep(1)
        return task.exitstatus
