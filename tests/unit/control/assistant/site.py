"""A cluster whose every figure is known: three nodes with 16 cores and 64 GiB each, and six guests."""

from array import array
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

import msgspec
from sqlalchemy import update

from nanny_ops import __version__
from nanny_ops.control.accounts import users
from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.assistant import registry, supply
from nanny_ops.control.assistant import supervisor as assistant_supervisor
from nanny_ops.control.assistant.fleet_view import GIB, FleetView
from nanny_ops.control.assistant.run_state import Context, Memory, RunState
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.proxmox import guests, nodes, storages
from nanny_ops.control.fleet import inventory as fleet_inventory
from nanny_ops.control.fleet import series, usage_summary
from nanny_ops.control.fleet.rollup import SLOTS, day_number
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store, usage_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.scripts import scripts
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.assistant import Action, ActionOutcome, ToolResult
from nanny_ops.protocol.pve.inventory import InventoryReport
from nanny_ops.protocol.supply import SupplyRequest
from nanny_ops.protocol.text.clock import stamp

NODES = ("pve1", "pve2", "pve3")
#: VMID, kind, node, cores, GiB, tags, used share of the cores, used GiB.
GUESTS = {
    "web1": (101, "lxc", "pve1", 4, 8, "prod;service-web", 0.1, 1),
    "web2": (102, "lxc", "pve2", 2, 4, "prod;service-web", 0.6, 3),
    "db1": (103, "qemu", "pve1", 8, 32, "prod", 0.95, 28),
    "wiki": (104, "lxc", "pve3", 1, 1, "dev", 0.01, 0.75),
    "backup": (105, "lxc", "pve2", 1, 2, "", 0.2, 1),
    "legacy": (106, "lxc", "pve3", 2, 2, "dev", 0, 0),
}
#: Pending updates, and whether they fix security problems. The guests backup and legacy were never scanned.
PENDING = {
    "web1": {"libssl3": True, "openssl": True, "nginx": False},
    "web2": {"libssl3": True},
    "db1": {"postgresql-15": False},
    "wiki": {},
    "pve1": {"proxmox-kernel-6.8": False},
    "pve2": {},
    "pve3": {},
}


@dataclass
class Site:
    """The cluster in a store, and one thread of questions about it."""

    database: Database
    now: datetime
    settings: Settings
    person: Person = field(init=False)
    scope: str = ""
    memory: Memory = field(default_factory=Memory)
    events: list[tuple[str, dict[str, Any]]] = field(default_factory=list)
    models: Any = None
    runs: int = 0

    def build(self) -> "Site":
        self.database.write_now(self._fill)
        return self

    @property
    def context(self) -> Context:
        return Context(
            database=self.database,
            settings=self.settings,
            clock=lambda: self.now,
            person=self.person,
            run_id=f"run-{self.runs}",
            models=self.models,
        )

    def call(self, name: str, **arguments: Any) -> ToolResult:
        return self.database.read_now(
            lambda tx: registry.call(tx, self.person, self.settings, self.now, name, arguments)
        )

    def view(self, read: Any) -> Any:
        return self.database.read_now(lambda tx: read(FleetView(tx, self.person, self.settings, self.now)))

    async def emit(self, type_: str, data: dict[str, Any]) -> None:
        self.events.append((type_, data))

    async def ask(self, question: str, **more: Any) -> RunState:
        """Take all steps, and pass the state through JSON between them."""
        self.runs += 1
        state = RunState(question=question, memory=self.memory, **more)
        while state.next_step:
            state = await assistant_supervisor.advance(self.context, state, self.emit)
            state = msgspec.json.decode(msgspec.json.encode(state), type=RunState)
        self.memory = state.memory
        return state

    async def answer(self, question: str) -> str:
        return (await self.ask(question)).results.report.markdown

    def approve(self, action: Action) -> ActionOutcome:
        return self.database.write_now(lambda tx: assistant_supervisor.execute_action(tx, self.context, action))

    def placed(self, kind: str) -> list[order_store.StoredOrder]:
        return self.database.read_now(lambda tx: order_store.page(tx, kind, [TEAM], 100, 0)[0])

    def offer(self, name: str, type_: str, rate: float, pricing: dict[str, Any] | None = None, **sizes: Any) -> None:
        request = SupplyRequest(
            name=name,
            type=type_,
            specifications=sizes,
            pricing={"hourly_rate": rate, "currency": "EUR", **(pricing or {})},
        )
        self.database.write_now(lambda tx: supply.add(tx, self.person, request, self.now))

    def change(self, table: Any, called: str, **values: Any) -> None:
        self.database.write_now(lambda tx: tx.connection.execute(update(table).filter_by(name=called).values(values)))

    def record(self, key: str, days: int = 7, *, summarized: bool = True, **columns: Any) -> None:
        """Store the usage of the days before today; a column is a number, or a function of day and slot."""
        rows = []
        for day in range(days):
            values = {
                name: array("f", (value(day, slot) if callable(value) else value for slot in range(SLOTS)))
                for name, value in columns.items()
            }
            rolled = series.Series([], values | ({"mem_max": values["mem"]} if "mem" in values else {}))
            summary = usage_summary.summarize(rolled) if summarized else None
            rows.append(
                usage_store.Day(
                    self.scope, key, day_number(self.now) - days + day, TEAM, series.pack(rolled, "f"), summary
                )
            )
        self.database.write_now(lambda tx: usage_store.put_days(tx, rows))

    def record_week(self) -> None:
        """Let four guests have used all week what they use now."""
        for vmid, kind, _, cores, _, _, cpu, used in list(GUESTS.values())[:4]:
            self.record(f"{kind}/{vmid}", cpu=cpu, cpus=cores, mem=used * GIB)

    def order(self, tx: Tx, key: str, name: str, **more: Any) -> order_store.StoredOrder:
        """Store an ended dry run of a host or guest."""
        vmid, kind, node = GUESTS.get(name, (None, "", name))[:3]
        at, target = self.now, f"{kind}:{vmid}" if vmid else "host"
        order = order_store.StoredOrder(
            key, TEAM, node, "patch", "completed", target, {"mode": "dry-run"}, "scan", at, at, at, "ok", vmid=vmid
        )
        order_store.add(tx, order := replace(order, **more))
        return order

    def report(self, tx: Tx, body: dict[str, Any], key: str = "") -> None:
        """Enrol an agent and take its report."""
        node, at = body["node"], self.now
        agent = agent_store.Agent(
            key or node,
            TEAM,
            node,
            "debian",
            "debian",
            __version__,
            "",
            "6.8.12",
            "linux",
            [],
            "active",
            at,
            last_seen=at,
        )
        agent_store.add(tx, agent)
        fleet_inventory.ingest(
            tx, HostAgent(agent.id, TEAM, node), msgspec.convert(body, InventoryReport), body, self.now
        )

    def add_standalone(self) -> None:
        """Add the node solo, with a guest that has the name and VMID of web1."""
        node, guest = {**_node("pve1", 0), "name": "solo"}, {**_guest("web1", 10**9), "node": "solo"}
        node["services"].append({"name": "corosync", "enabled": "enabled", "state": "dead"})
        body = {"at": stamp(self.now), "node": "solo", "nodes": [node], "lxc": [guest], "guests": [101]}
        self.database.write_now(lambda tx: self.report(tx, body))

    def _fill(self, tx: Tx) -> None:
        scripts.ship(tx, self.now)
        user = users.add(tx, "asker@example.com", "operator", "no password", self.now)
        self.person = Person(user.id, user.email, "", False, {TEAM: "operator"})
        for node in NODES:
            self.report(tx, _report(node, self.now))
        self.scope, at = proxmox_store.cluster_of(tx, "pve1"), self.now
        for table in (guests, nodes, storages):
            tx.connection.execute(update(table).values(created_at=self.now - timedelta(days=100)))
        for name, pending in PENDING.items():
            order = self.order(tx, f"scan-{name}", name)
            place = (order.agent_id, order.target)
            package_store.remember(
                tx,
                [
                    package_store.Package(*place, key, TEAM, "1.0", "1.1", fix, order.id, at)
                    for key, fix in pending.items()
                ],
            )
            system = {"id": "debian", "version": "10" if name == "wiki" else "13", "name": ""}
            body = {"reboot_required": name == "db1", "system": system}
            target = order.target if order.vmid else f"host:{name}"
            patch_status_store.put(
                tx, patch_status_store.PatchStatus(self.scope, target, TEAM, at, order.id, order.agent_id, at, "", body)
            )


def _guest(name: str, now: int) -> dict[str, Any]:
    vmid, kind, node, cores, memory, tags, _, used = GUESTS[name]
    body = {"name": name, f"{kind}_id": f"{kind}/{vmid}", "vmid": vmid, "node": node, "tags": tags, "lock": ""}
    body |= {"status": "running" if used else "stopped", "cpu_cores": cores, "memory_mb": memory * 1024}
    body |= {"ostype": "debian", "unprivileged": name != "legacy", "onboot": "prod" in tags, "ha_state": ""}
    body |= {"rootfs" if kind == "lxc" else "scsi0": f"{'nas' if name == 'db1' else 'local-lvm'}:disk-{vmid},size=73G"}
    body |= {"backup": {"covered": True, "found": True, "last_at": now - 3600}, "snapshots": [], "replication": []}
    differences = {
        "web1": {"snapshots": [{"name": "pre-upgrade", "at": now - 40 * 86_400}, {"name": "fresh", "at": now - 60}]},
        "web2": {"backup": {"covered": False, "found": False}, "protection": True},
        "db1": {"ha_state": "started", "agent": "1", "guest_agent": {"running": True, "os_id": "debian"}},
        "wiki": {
            "backup": {"covered": True, "found": True, "last_at": now - 10 * 86_400},
            "replication": [{"id": "104-0", "error": "no space"}],
        },
        "backup": {"backup": None, "snapshots": None},
    }
    return body | {"addresses": [f"192.0.2.{vmid}/24"]} | differences.get(name, {})


def _node(name: str, now: int) -> dict[str, Any]:
    number, ill = int(name[-1]), name == "pve3"
    body = {"name": name, "node_id": number, "ip": f"192.0.2.{number}", "online": 1, "local": 1}
    body |= {"pve_version": f"pve-manager/8.{3 if ill else 4}.1/2a5f", "timezone": "Europe/Berlin"}
    body |= {"certificates": [{"file": "pve-ssl.pem", "expires": now + (10 if ill else 300) * 86_400}]}
    body |= {"disks": [{"path": "/dev/sda", "health": ("PASSED", "UNKNOWN", "FAILED")[number - 1]}]}
    body |= {"services": [{"name": "pvestatd", "enabled": "enabled", "state": "dead" if ill else "running"}]}
    return body | {"clock_offset": -9.0 if ill else 0.1}


def _report(node: str, now: datetime) -> dict[str, Any]:
    mine, seconds = {name: row for name, row in GUESTS.items() if row[2] == node}, int(now.timestamp())
    used = 4 + sum(row[7] for row in mine.values())
    storage = {"node": node, "status": "available", "total": 1000 * GIB}
    task = {
        "upid": "UPID:1",
        "node": node,
        "kind": "vzdump",
        "id": "104",
        "start": seconds - 60,
        "status": "job errors",
    }
    return {
        "at": stamp(now),
        "node": node,
        "members": list(NODES),
        "cluster": {"cluster_name": "alpha", "cluster_id": "alpha-1", "nodes": 3, "quorate": 1, "version": 3},
        "ceph": {"health": "HEALTH_WARN", "osds": 6, "osds_up": 5},
        "nodes": [_node(node, seconds)],
        **{kind: [_guest(name, seconds) for name, row in mine.items() if row[1] == kind] for kind in ("lxc", "qemu")},
        "guests": [row[0] for row in mine.values()],
        "usage": [
            {
                "vmid": vmid,
                "kind": kind,
                "node": node,
                "status": "running" if mem else "stopped",
                "uptime": 86_400 * cores,
            }
            | {
                "cpu": cpu,
                "cpus": cores,
                "mem": int(mem * GIB),
                "maxmem": size * GIB,
                "disk": size * GIB,
                "maxdisk": 73 * GIB,
            }
            for vmid, kind, _, cores, size, _, cpu, mem in mine.values()
        ],
        "node_usage": [
            {
                "node": node,
                "status": "online",
                "cpu": used / 100,
                "cpus": 16,
                "mem": int(used * GIB),
                "maxmem": 64 * GIB,
            }
            | {"swap": 6 * GIB if node == "pve1" else 0, "maxswap": 8 * GIB}
        ],
        "storages": [
            {**storage, "storage": "local-lvm", "type": "lvmthin", "used": (900 if node == "pve2" else 100) * GIB},
            {**storage, "storage": "nas", "type": "nfs", "shared": True, "used": 500 * GIB},
        ],
        "tasks": [task] if node == "pve3" else [],
    }
