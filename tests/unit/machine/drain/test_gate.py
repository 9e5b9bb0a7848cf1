"""Each gate closes for its causes."""

import threading

import pytest

from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.job import Replication
from nanny_ops.machine.drain.gate import read_gates
from tests.unit.machine.drain.node import Node


def closed(node: Node) -> dict[str, str]:
    return {gate.name: gate.reason for gate in read_gates(node) if gate.state != "ok"}


@pytest.mark.parametrize("kind", ["bulk-migrate", "bulk-shutdown", "migrateall", "srvrestart"])
def test_bulk_actions_and_restarts_of_daemons_are_waited_for(node: Node, kind: str) -> None:
    over = threading.Event()

    def work(_worker: object) -> None:
        over.wait(60)

    node.lab.tasks.begin("pve2", kind, "", "root@pam", work)
    found = closed(node)
    over.set()
    assert found == {"tasks": f"The Proxmox VE task {kind} is running on pve2."}


def test_unknown_task_holds_only_the_node_whose_reboot_would_cut_it_off(node: Node) -> None:
    over = threading.Event()

    def work(_worker: object) -> None:
        over.wait(60)

    for name, kind in ("pve1", "later"), ("pve2", "later"), ("pve1", "vncshell"):
        node.lab.tasks.begin(name, kind, "", "root@pam", work)
    found = closed(node)
    over.set()
    assert found == {"tasks": "The Proxmox VE task later is running on pve1."}


def test_the_cluster_must_be_idle(node: Node) -> None:
    over = threading.Event()

    def back_up(_worker: object) -> None:
        over.wait(60)

    node.lab.tasks.begin("pve2", "vzdump", 102, "root@pam", back_up)
    node.state.ha["ct:102"], node.state.ha_maintenance = HaResource("ct:102", state="fence"), {"pve3"}
    node.state.replications["102-0"] = Replication(102, 0, "pve1", pid=7)
    node.state.nodes["pve1"].stopped.add("pve-ha-lrm")
    found = closed(node)
    over.set()
    assert found == {
        "ha": "pve3 is in HA maintenance mode. The HA resource ct:102 is in the state fence.",
        "replication": "The replication 102-0 is running.",
        "tasks": "A backup is running on pve2.",
        "services": "pve-ha-lrm is dead.",
    }


@pytest.mark.rows("F17")
def test_gates_are_unknown_when_they_cannot_be_read(node: Node) -> None:
    node.lab.access.grants.clear()
    states = {gate.name: gate.state for gate in read_gates(node)}
    assert {states[name] for name in ("ha", "ceph", "tasks", "services")} == {"unknown"}
