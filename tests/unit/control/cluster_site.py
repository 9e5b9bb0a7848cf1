"""A cluster of two nodes with an agent each, and a node of which nobody tells, for tests of orders of many."""

from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet.store import inventory_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Cluster, Guest
from nanny_ops.control.scripts import scripts
from nanny_ops.protocol.text.clock import SECOND, from_micros

TEAM = team_store.DEFAULT
PERSON = Person("user-1", "op@example.com", "op", False, {TEAM: "operator"})
#: Number, name, node and what differs from a running Debian container.
GUESTS: tuple[tuple[int, str, str, dict[str, Any]], ...] = (
    (100, "web1", "pve1", {"tags": "web;prod"}),
    (101, "web2", "pve2", {"tags": "Web", "pool": "shop"}),
    (102, "db1", "pve1", {"tags": "db", "status": "stopped"}),
    (103, "old", "pve2", {"gone_at": from_micros(5)}),
    (104, "base", "pve1", {"template": True}),
    (105, "far", "pve3", {}),
    (106, "vm1", "pve1", {"kind": "qemu", "ostype": "l26"}),
    (107, "dark", "pve2", {"unknown_since": from_micros(7)}),
    (108, "alp", "pve2", {"ostype": "gentoo"}),
)


def build(database: Database, now: datetime) -> None:
    """Write it all."""
    at = now

    def write(tx: Tx) -> None:
        scripts.ship(tx, now)
        proxmox_store.put(tx, Cluster("c1", TEAM, "lab-1", "lab", 3, 1, 1, {}, "a1", at, at), known=False)
        for key, node in (("a1", "pve1"), ("a2", "pve2")):
            row = Agent(key, TEAM, node, "proxmox", "debian", "1", "", "6.8", "linux", [], "active", at)
            agent_store.add(tx, Agent(**{**vars(row), "cluster_pk": "c1"}))
            told = inventory_store.Reporter(key, TEAM, "c1", node, at, at, at + 1000 * SECOND)
            inventory_store.put_reporter(tx, told, known=False)
        inventory_store.add_guests(tx, [guest(vmid, name, node, at, **more) for vmid, name, node, more in GUESTS])

    database.write_now(write)


def guest(vmid: int, name: str, node: str, at: int, **more: Any) -> Guest:
    """Return a guest's row."""
    values: dict[str, Any] = {
        "id": f"guest-{vmid}", "team_id": TEAM, "scope": "c1", "cluster_pk": "c1", "vmid": vmid, "kind": "lxc",
        "name": name, "node": node, "status": "running", "ostype": "debian", "tags": "", "body": {},
        "reported_by": "a1", "created_at": at, "updated_at": at,
    }  # fmt: skip
    return Guest(**{**values, **more})
