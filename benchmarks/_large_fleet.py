"""A database ten times the usual size, written in bulk: reports by the services that take them, the rest as rows."""

import json
import zlib
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from itertools import count, islice
from typing import Any

from pydantic import TypeAdapter
from sqlalchemy import Table, insert

from nanny_ops import __version__
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store import audit_store, team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.db.tables.core import (
    audit,
    audit_head,
    events,
    metrics,
    operations,
    package_changes,
    packages,
    patch_reports,
)
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.fleet import inventory as fleet_inventory
from nanny_ops.control.scripts import scripts
from nanny_ops.protocol.patch import PatchRequest
from nanny_ops.protocol.pve.inventory import InventoryReport
from nanny_ops.protocol.text.clock import SECOND, micros, stamp, stamp_optional

TEAM = team_store.DEFAULT
CLUSTERS, NODES, GUESTS = 10, 20, 15
ORDERS, EVENTS, AUDITED, READINGS = 100_000, 500_000, 200_000, 200_000
#: Packages known of each target; every fourth has an update, every twentieth a security update.
PACKAGES = 40
#: Rows of one statement.
CHUNK = 5_000
DAY = timedelta(days=1)
REPORT: TypeAdapter[InventoryReport] = TypeAdapter(InventoryReport)


def fill(database: Database, now: datetime) -> None:
    """Write 200 agents, 3,000 guests and what a month of daily dry runs leaves behind.

    The agents were last heard an hour ahead, so that none falls silent while its control plane is measured.
    """
    enrolled = enrol(database, now)
    scopes = database.read_now(
        lambda tx: {row.id: row.cluster_pk or "" for row in agent_store.page(tx, [TEAM], 999, 0)[0]}
    )
    targets = [
        (row.id, scopes[row.id], target)
        for number, row in enumerate(enrolled)
        for target in ("host", *(f"{kind}:{vmid}" for vmid, kind in _guests(number % NODES)))
    ]
    for table, rows in _rows(targets, now):
        while some := list(islice(rows, CHUNK)):
            database.write_now(lambda tx, table=table, some=some: tx.connection.execute(insert(table), some))
    database.write_now(lambda tx: _seal(tx, now))


def enrol(database: Database, now: datetime) -> list[Agent]:
    """Write the agents and their guests, and return the agents."""
    heard = now + timedelta(hours=1)
    database.write_now(lambda tx: scripts.ship(tx, now))
    enrolled = [_agent(cluster, node, heard) for cluster in range(CLUSTERS) for node in range(NODES)]
    for row in enrolled:
        database.write_now(lambda tx, row=row: agent_store.add(tx, row))
    for number, row in enumerate(enrolled):
        body = _report(number // NODES, number % NODES, heard)
        parsed, host = REPORT.validate_python(body), HostAgent(row.id, TEAM, row.hostname)
        database.write_now(
            lambda tx, host=host, parsed=parsed, body=body: fleet_inventory.ingest(tx, host, parsed, body, heard)
        )
    return enrolled


def _agent(cluster: int, node: int, heard: datetime) -> Agent:
    name = f"c{cluster}n{node}"
    created = heard - timedelta(days=90)
    return Agent(
        f"agent-{name}", TEAM, name, "proxmox", "debian", __version__, f"192.0.2.{node + 1}", "6.8.12-4-pve",
        "linux", [f"192.0.2.{node + 1}"], "active", created, last_seen=heard,
    )  # fmt: skip


def _guests(node: int) -> Iterator[tuple[int, str]]:
    """Yield number and kind of the guests on a node."""
    return ((100 + node * GUESTS + place, "lxc" if place % 3 else "qemu") for place in range(GUESTS))


def _report(cluster: int, node: int, at: datetime) -> dict[str, Any]:
    """Return what the agent of a node reports; that of the first node reports the cluster as well."""
    named = [f"c{cluster}n{number}" for number in range(NODES)]
    mine = list(_guests(node))
    bodies: dict[str, list[dict[str, Any]]] = {"lxc": [], "qemu": []}
    for vmid, kind in mine:
        bodies[kind].append(
            {
                "name": f"{kind}-{cluster}-{vmid}",
                f"{kind}_id": f"{kind}/{vmid}",
                "vmid": vmid,
                "node": named[node],
                "status": "running",
                "ostype": "debian",
                "tags": f"tag{vmid % 7};prod",
                "cpu_cores": 4,
                "memory_mb": 4096,
                "rootfs": f"local-lvm:vm-{vmid}-disk-0,size=32G",
                "net0": f"name=eth0,bridge=vmbr0,hwaddr=BC:24:11:00:{vmid % 256:02X}:{node:02X},ip=dhcp,type=veth",
                "addresses": [f"198.51.100.{vmid % 250}/24"],
                "description": "Serves the shop. " * 20,
                "onboot": 1,
            }
        )
    numbers = range(NODES) if node == 0 else [node]
    usage = {"status": "running", "node": named[node], "cpu": 0.1, "cpus": 4, "mem": 2**30, "maxmem": 2**32}
    report: dict[str, Any] = {
        "at": stamp(at),
        "node": named[node],
        "members": named,
        "nodes": [
            {
                "name": named[member],
                "node_id": member + 1,
                "ip": f"192.0.2.{member + 1}",
                "online": 1,
                "local": int(member == node),
                "pve_version": "pve-manager/8.4.1/2a5fa54a8503f96d" if member == node else "",
            }
            for member in numbers
        ],
        **bodies,
        "guests": [vmid for vmid, _ in mine],
        "usage": [{"vmid": vmid, "kind": kind, **usage} for vmid, kind in mine],
        "node_usage": [{"node": named[member], "status": "online", "cpu": 0.2} for member in numbers],
        "cluster": {
            "cluster_name": f"c{cluster}",
            "cluster_id": f"c{cluster}-1",
            "nodes": NODES,
            "quorate": 1,
            "version": NODES,
            "guests": [vmid for member in range(NODES) for vmid, _ in _guests(member)],
        },
    }
    return report


def _rows(targets: Sequence[tuple[str, str, str]], now: datetime) -> Iterator[tuple[Table, Iterator[dict[str, Any]]]]:
    """Yield tables with their rows; what others refer to comes first."""
    yield operations, (_order(number, *targets[number % len(targets)][::2], now) for number in range(ORDERS))
    yield (
        patch_reports,
        (
            {"operation_id": f"patch-{number:06}", "team_id": TEAM, "body": {"left": [], "reboot_required": False}}
            for number in range(ORDERS)
        ),
    )
    change = {"team_id": TEAM, "version": "2", "old_version": "1", "action": "upgrade", "repository": "stable"}
    yield (
        package_changes,
        (
            {"operation_id": f"patch-{number:06}", "position": place, "name": f"package-{place}", **change}
            for number in range(ORDERS)
            for place in range(3)
        ),
    )
    yield (
        packages,
        (
            {
                "agent_id": agent,
                "target": target,
                "name": f"package-{place}",
                "team_id": TEAM,
                "installed": "1",
                "candidate": "1" if place % 4 else "2",
                "security": place % 20 == 0,
                "operation_id": f"patch-{number:06}",
                "seen_at": now,
            }
            for number, (agent, _, target) in enumerate(targets)
            for place in range(PACKAGES)
        ),
    )
    yield (
        upkeep,
        (
            {
                "scope": scope,
                "target": f"host:{agent}" if target == "host" else target,
                "team_id": TEAM,
                "looked_at": now - number * SECOND,
                "tried_at": now - number * SECOND,
                "operation_id": f"patch-{number:06}",
                "agent_id": agent,
                "trouble": "",
                "body": {"left": 0, "reboot_required": False, "system": {"id": "debian", "version": "12", "name": ""}},
            }
            for number, (agent, scope, target) in enumerate(targets)
        ),
    )
    yield events, (_event(number, targets[number % len(targets)], now) for number in range(EVENTS))
    yield metrics, _readings({agent for agent, _, _ in targets}, now)
    yield audit, _audited(now)


def _order(number: int, agent: str, target: str, now: datetime) -> dict[str, Any]:
    """Return an ended dry run: every target had one a day, the newest an hour ago."""
    request = PatchRequest(agent_id=agent, mode="dry-run")
    names = ("mode", "script_args", "exclude", "only", "security_only", "timeout_seconds")
    at = now - timedelta(hours=1) - (ORDERS - number) * (30 * DAY // ORDERS)
    vmid = None if target == "host" else int(target.partition(":")[2])
    return {
        **dict.fromkeys(operations.c.keys()),
        "id": f"patch-{number:06}",
        "team_id": TEAM,
        "agent_id": agent,
        "kind": "patch",
        "status": "completed",
        "outcome": "success",
        "reason": "",
        "target": target,
        "vmid": vmid,
        "script_id": "apt",
        "request": {name: getattr(request, name) for name in names},
        "result": {"package_count": 3, "exit_code": 0, "duration": 12},
        "created_by": "survey" if number % 10 else "user-1",
        "created_at": at,
        "updated_at": at,
        "expires_at": at + DAY,
        "delivered_at": at,
        "started_at": at,
        "finished_at": at,
        "lease_token": 1,
    }


def _event(number: int, target: tuple[str, str, str], now: datetime) -> dict[str, Any]:
    """Return an event: four of five send an agent an order, the fifth reports an order's end."""
    agent, scope, name = target
    at = now - timedelta(hours=1) - (EVENTS - number) * (29 * DAY // EVENTS)
    row: dict[str, Any] = {"team_id": TEAM, "at": at, "object": None}
    if number % 5:
        record = {
            "id": f"patch-{number // 5:06}",
            "agent_id": agent,
            "target": name,
            "status": "pending",
            "mode": "apply",
        }
        payload = {"action": "update", "record": {**record, "script_url": "/api/patches/apt/script", "exclude": []}}
        return {**row, "topic": "patch_operations", "subject": agent, "kind": "update", "payload": payload}
    about = f"node/{agent.partition('-')[2]}" if name == "host" else name.replace(":", "/")
    row["object"] = about
    happened = {
        "kind": "patch.ended",
        "at": stamp_optional(at),
        "cluster": scope,
        "object": about,
        "id": "",
        "name": "",
    }
    payload = {"action": "create", "record": {**happened, "detail": {"agent_id": agent, "outcome": "success"}}}
    return {**row, "topic": "fleet", "subject": f"fleet:{TEAM}", "kind": "patch.ended", "payload": payload}


def _readings(known: set[str], now: datetime) -> Iterator[dict[str, Any]]:
    """Yield metrics: one a minute of each agent."""
    figures = {"cpu_usage": 1.0, "memory_used": 1, "memory_total": 2, "disk_usage": 1.0, "load_avg_1": 0.5}
    body = zlib.compress(b"{}")
    for number in range(READINGS // len(known)):
        at = now - timedelta(minutes=number)
        for agent in known:
            yield {"agent_id": agent, "at": at, "team_id": TEAM, **figures, "body": body, "received_at": at}


def _audited(now: datetime) -> Iterator[dict[str, Any]]:
    """Yield a whole chain of the audit log."""
    prev, detail = audit_store.ZERO_HASH, json.dumps({"agent": "agent-c0n0", "mode": "dry-run", "target": "host"})
    for seq in count(1):
        if seq > AUDITED:
            return
        who = ("system", "", "", "")
        about = ("patch.create", f"patch-{seq // 2:06}", TEAM, "", "")
        row = audit_store.Row(seq, micros(now) - AUDITED + seq, *who, *about, detail, prev, "")
        prev = audit_store.digest(row)
        yield {**vars(row), "hash": prev}


def _seal(tx: Tx, now: datetime) -> None:
    """Let the log itself write its last entry, so that the head is signed."""
    newest = tx.connection.execute(audit.select().order_by(audit.c.seq.desc()).limit(1)).one()
    tx.shared[audit_head.name] = (newest.seq, newest.hash, True)
    audit_store.append(tx, now, "bench.fill", "", TEAM, {})
