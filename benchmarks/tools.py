"""The assistant's tools over 1,000 guests on 20 nodes, each with 40 known packages and a week of usage."""

import argparse
import random
import statistics
import sys
import tempfile
import time
from array import array
from collections.abc import Callable
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
from sqlalchemy import update

from benchmarks._figures import Figure, show
from nanny_ops import __version__
from nanny_ops.control.accounts.principal import HostAgent, Person
from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.app import open_database, prepare
from nanny_ops.control.assistant import registry, supply, triage
from nanny_ops.control.assistant.fleet_view import GIB, FleetView
from nanny_ops.control.assistant.run_state import RunState
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests, nodes, storages
from nanny_ops.control.fleet import inventory as fleet_inventory
from nanny_ops.control.fleet import rollup, series, usage_summary
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store, usage_store
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.settings import Settings
from nanny_ops.control.update_status.store import package_store
from nanny_ops.protocol.pve.inventory import InventoryReport
from nanny_ops.protocol.supply import SupplyRequest
from nanny_ops.protocol.text.clock import EPOCH, now, stamp

NODES, GUESTS, PACKAGES, DAYS, BUDGET_MS = 20, 50, 40, 8, 300
PERSON = Person("bench", "", "", False, {TEAM: "operator"})
QUESTION = "Which guests are exposed to the new OpenSSL hole, what would it cost to patch them tonight, and do it"
ARGUMENTS: dict[str, dict[str, Any]] = {
    "package_search": {"packages": ["openssl"]},
    "config_check": {"setting": "onboot"},
    "performance_predictor": {"targets": ["100"], "cores": 1},
    "reboot_targets": {"targets": ["100"]},
    "patch_estimate": {"packages": ["openssl"]},
    "patch_targets": {"packages": ["openssl"]},
}
#: Tools whose time does not depend on the number of guests.
UNRELATED = ("investigation", "log_", "runbook", "incident", "latency", "schedule", "supply")


def report(node: int, at: datetime) -> dict[str, Any]:
    name, vmids, seconds = f"pve{node}", range(100 + node * GUESTS, 100 + (node + 1) * GUESTS), int(at.timestamp())
    place, size = {"node": name, "status": "running"}, 2 + node % 5
    guest = {**place, "ostype": "debian", "cpu_cores": 4, "memory_mb": size * 1024, "onboot": True, "ha_state": ""}
    guest |= {"rootfs": "local:disk,size=32G", "description": "Serves the shop. " * 20, "replication": []}
    guest |= {"snapshots": [{"name": "old", "at": 10**9}], "backup": {"covered": False, "last_at": seconds}}
    return {
        "at": stamp(at),
        "node": name,
        "members": [f"pve{number}" for number in range(NODES)],
        "cluster": {"cluster_name": "large", "cluster_id": "large", "nodes": NODES, "quorate": 1, "version": 1},
        "nodes": [{"name": name, "node_id": node, "ip": "", "online": 1, "local": 1, "pve_version": "8.4.1"}],
        "lxc": [
            {**guest, "name": f"app{vmid}", "lxc_id": f"lxc/{vmid}", "vmid": vmid, "tags": f"prod;service-{vmid % 500}"}
            for vmid in vmids
        ],
        "usage": [
            {**place, "vmid": vmid, "kind": "lxc", "cpu": 0.1, "cpus": 4, "mem": GIB, "maxmem": size * GIB}
            for vmid in vmids
        ],
        "node_usage": [
            {"node": name, "status": "online", "cpu": 0.2, "cpus": 64, "mem": 90 * GIB, "maxmem": 512 * GIB}
        ],
        "storages": [{"node": name, "storage": "local", "status": "available", "used": GIB, "total": 2000 * GIB}],
    }


def fill(tx: Tx, at: datetime) -> None:
    instant, rng = at, random.Random(1)
    scale = {"cpu": 0.2, "cpus": 4}
    day = series.Series(
        [],
        {
            name: array("f", (rng.uniform(0.5, 1) * scale.get(name, GIB) for _ in range(rollup.SLOTS)))
            for name in rollup.FIELDS[:14]
        },
    )
    stored = series.pack(day, "f"), usage_summary.summarize(day)
    for node in range(NODES):
        name, body = f"pve{node}", report(node, at)
        agent = agent_store.Agent(
            name,
            TEAM,
            name,
            "debian",
            "debian",
            __version__,
            "",
            "",
            "linux",
            [],
            "active",
            instant,
            last_seen=instant,
        )
        agent_store.add(tx, agent)
        fleet_inventory.ingest(tx, HostAgent(name, TEAM, name), msgspec.convert(body, InventoryReport), body, at)
        scope = proxmox_store.cluster_of(tx, name) or ""
        for guest in body["lxc"]:
            scan(tx, scope, name, guest["vmid"], instant)
        keys = [f"node/{name}", f"storage/{name}/local", *(guest["lxc_id"] for guest in body["lxc"])]
        usage_store.put_days(
            tx,
            [
                usage_store.Day(scope, key, rollup.day_number(instant) - ago, TEAM, *stored)
                for key in keys
                for ago in range(DAYS)
            ],
        )
    for table in (guests, nodes, storages):
        tx.connection.execute(update(table).values(created_at=EPOCH))
    supply.add(tx, PERSON, SupplyRequest(name="any", type="node", pricing={"hourly_rate": 1, "currency": "EUR"}), at)


def scan(tx: Tx, scope: str, agent: str, vmid: int, at: datetime) -> None:
    """Store an earlier patch, and that every fourth package has an update, openssl among them."""
    target, key = f"lxc:{vmid}", f"patch-{vmid}"
    order_store.add(
        tx,
        order_store.StoredOrder(
            key, TEAM, agent, "patch", "completed", target, {"mode": "apply"}, "", at, at, at, "ok", vmid=vmid
        ),
    )
    names = enumerate(["openssl", *(f"package{number}" for number in range(1, PACKAGES))])
    package_store.remember(
        tx,
        [
            package_store.Package(agent, target, name, TEAM, "1", "1" if n % 4 else "2", n == 0, key, at)
            for n, name in names
        ],
    )
    body = {"reboot_required": False, "system": {"id": "debian", "version": "12", "name": ""}}
    patch_status_store.put(tx, patch_status_store.PatchStatus(scope, target, TEAM, at, key, agent, at, "", body))


def measure(name: str, work: Callable[[], object], rounds: int) -> list[Figure]:
    wall, cpu = [], []
    for _ in range(rounds):
        started, used = time.perf_counter(), time.process_time()
        msgspec.json.encode(work())
        wall.append(1000 * (time.perf_counter() - started))
        cpu.append(1000 * (time.process_time() - used))
    return [Figure(name, statistics.median(wall), "ms", BUDGET_MS), Figure(name, statistics.median(cpu), "ms of CPU")]


def main() -> int:
    parser = argparse.ArgumentParser(prog="./run bench tools", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5, help="Calls of each tool; the median counts.")
    parser.add_argument("--json", action="store_true")
    options, at = parser.parse_args(), now()
    with tempfile.TemporaryDirectory() as folder:
        settings = Settings(data_dir=Path(folder))
        database = open_database(settings)
        prepare(database)
        database.write_now(partial(fill, at=at))
        works = {
            name: partial(
                registry.call, person=PERSON, settings=settings, now=at, name=name, arguments=ARGUMENTS.get(name, {})
            )
            for name in registry.TOOLS
            if not any(word in name for word in UNRELATED)
        }
        works["triage"] = lambda tx: triage.plan_calls(FleetView(tx, PERSON, settings, at), RunState(question=QUESTION))
        figures = [
            figure
            for name, work in works.items()
            for figure in measure(name, partial(database.read_now, work), options.rounds)
        ]
        database.close()
    return show(figures, options.json)


if __name__ == "__main__":
    sys.exit(main())
