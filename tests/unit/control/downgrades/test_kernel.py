"""The downgrade of a node's kernel and the report of its pin. The node's answers are synthetic."""

import asyncio
import re
from dataclasses import asdict
from datetime import datetime, timedelta
from typing import Any

import msgspec
import pytest
from fastapi.testclient import TestClient

from nanny_ops import __version__
from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.accounts.store.team_store import DEFAULT
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.downgrades import kernel as downgrade_kernel
from nanny_ops.control.downgrades.parent_order import ParentOrder
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.fleet import kernel_pin
from nanny_ops.control.gate import interruption
from nanny_ops.errors import Conflict
from nanny_ops.protocol.agents.kernels import NodeKernels
from nanny_ops.protocol.agents.metrics import SystemMetrics
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.downgrade_run import DowngradeRequest
from nanny_ops.protocol.kernel_trial import KernelPin
from nanny_ops.protocol.text.clock import stamp
from tests.support.typed_command import said, typed
from tests.unit.control.downgrades.site import Node
from tests.unit.control.downgrades.stored_guest import Guest
from tests.unit.control.downgrades.test_printed_commands import DOWNGRADE, Admin, admin  # noqa: F401
from tests.unit.control.maintenance.site import CHANGES, Nodes

OLD, NEW = "6.14.8-2-pve", "6.14.11-4-pve"
PIN = KernelPin(kernel=OLD, instead_of=NEW, cause="downgrade", since="2026-03-02T08:00:00Z")
HOST = {"agent_id": "a1", "packages": ["kernel"]}


def report(node: Node, kernels: NodeKernels | None, running: str = NEW, version: str = __version__) -> None:
    """Send a metrics reading, as the agent does every 30 seconds."""
    node.now += timedelta(seconds=30)
    sizes = ["memory_total", "memory_used", "memory_free", "memory_available", "disk_total", "disk_used", "disk_free"]
    reading = dict.fromkeys([*sizes, "cpu_usage", "cpu_cores", "memory_usage", "disk_usage"], 1)
    reading |= {"agent_id": "a1", "timestamp": stamp(node.now), "hostname": "pve1", "version": version}
    reading |= {"kernel_version": running, "kernels": kernels and asdict(kernels)}
    control, raw = node.http.app.state.control, msgspec.json.encode(reading)
    parsed = msgspec.json.decode(raw, type=SystemMetrics)
    asyncio.run(control.readings.ingest(control.database, HostAgent("a1", DEFAULT, "pve1"), parsed, raw, node.now))


def downgrade(node: Node, outcome: str, reason: str = "") -> dict[str, Any]:
    placed = node.http.post("/api/downgrades", json=HOST)
    assert placed.status_code == 201, placed.text
    (record,) = node.advance()
    assert (record["kind"], record["spec"]["action"], record["spec"]["kernel"]) == ("drain", "pin-kernel", OLD)
    assert node.begin(record).json()["proceed"]
    result = {"outcome": outcome, "reason": reason, "claim": "c"}
    node.http.post(f"/api/drains/{record['id']}/result", json=result).raise_for_status()
    assert node.advance() == []
    return dict(node.http.get(placed.headers["Location"]).json())


def test_dry_run_names_both_kernels_and_places_nothing(admin: Admin) -> None:  # noqa: F811
    report(admin.node, NodeKernels(previous=OLD))
    assert "nanny-ops patch downgrade pve1 kernel" in said("patch downgrade pve1")
    assert f"kernel: {NEW} -> {OLD}" in said("patch downgrade pve1 kernel --dry-run")
    assert typed("patch downgrade pve1 kernel", "n\n").exit_code == 1
    assert admin.node.advance() == []


def test_result_offers_a_maintenance_that_starts(admin: Admin, console: TestClient) -> None:  # noqa: F811
    report(admin.node, NodeKernels(previous=OLD))
    ended = downgrade(admin.node, "ok")
    assert (ended["outcome"], ended["changed"], ended["downgraded"][0]["source"]) == ("ok", True, "kernel")
    assert "to boot the pinned kernel, run" in admin.read(DOWNGRADE)
    assert f"kernel {OLD} pinned" in console.get(f"/console/downgrades/{ended['id']}").text
    (line,) = re.findall(r"'nanny-ops (node patch [^']+) --watch'", ended["reason"])
    assert typed(line, "y\n").exit_code == 0
    (maintenance,) = admin.node.http.get("/api/orders?kind=maintenance").json()["items"]
    assert (maintenance["spec"]["reboot"], maintenance["spec"]["policy"]["mode"]) == ("always", "apply")


@pytest.mark.safeguard
def test_no_kernel_is_pinned_during_a_pause_except_in_an_emergency(node: Node) -> None:
    report(node, NodeKernels(previous=OLD))
    node.http.put("/api/pause").raise_for_status()
    assert node.http.post("/api/downgrades", json=HOST).status_code == 409
    assert node.http.post("/api/downgrades", json=HOST | {"emergency": "ticket 7"}).status_code == 201
    assert [record["spec"]["action"] for record in node.advance()] == ["pin-kernel"]


def test_repeat_after_the_reboot_goes_no_further_back(node: Node) -> None:
    report(node, NodeKernels(previous="6.8.12-9-pve", pin=PIN), running=OLD)
    assert node.http.post("/api/downgrades/plan", json=HOST).json()["chosen"] == []
    ended = downgrade(node, "nothing_to_do")
    assert (ended["outcome"], ended["changed"], "node patch" in ended["reason"]) == ("nothing_to_do", False, False)


@pytest.mark.parametrize(("outcome", "changed"), [("refused", False), ("script_failed", True), ("unknown", True)])
def test_failure_on_the_node_offers_no_reboot(node: Node, outcome: str, changed: bool) -> None:
    report(node, NodeKernels(previous=OLD))
    ended = downgrade(node, outcome, "The initramfs is empty.")
    assert (ended["outcome"], ended["changed"]) == (outcome, changed)
    assert ("initramfs is empty" in ended["reason"], "node patch" in ended["reason"]) == (True, False)


@pytest.mark.parametrize(
    ("kernels", "fields", "words"),
    [
        (NodeKernels(), {}, "No kernel older than"),
        (NodeKernels(previous=OLD, admin_pin=NEW), {}, "An administrator has pinned"),
        (None, {}, "has not reported"),
        (NodeKernels(previous=OLD), {"packages": ["kernel", "zfs"]}, "downgraded alone"),
        (NodeKernels(previous=OLD), {"search": True}, "downgraded alone"),
        (NodeKernels(previous=OLD), {"packages": [f"kernel={OLD}"]}, f"write kernel={NEW}"),
        (NodeKernels(previous=OLD), {"vmid": 100}, "web1 is not a node"),
    ],
)
def test_refusals(node: Node, kernels: NodeKernels | None, fields: dict[str, Any], words: str) -> None:
    report(node, kernels)
    assert words in node.http.post("/api/downgrades/plan", json=HOST | fields).json()["refusal"]
    assert node.http.post("/api/downgrades", json=HOST | fields).status_code == 409


def test_another_version_than_the_running_one_changes_nothing(node: Node) -> None:
    report(node, NodeKernels(previous=OLD))
    placed = node.http.post("/api/downgrades", json=HOST | {"packages": ["kernel=6.14.9-1-pve"]})
    assert node.advance() == []
    assert node.http.get(placed.headers["Location"]).json()["outcome"] == "nothing_to_do"


def test_older_agent_and_policy_are_refused(node: Node) -> None:
    report(node, None, version="0.9.0")
    assert "is outdated" in node.http.post("/api/downgrades", json=HOST).text
    report(node, NodeKernels(previous=OLD))
    node.write(lambda tx: policies.ingest(tx, HostAgent("a1", DEFAULT, "pve1"), PolicyReport(), node.now))
    refusal = node.http.post("/api/downgrades", json=HOST).text
    assert "nanny-agent allow host-downgrades" in refusal
    assert "proxmox-boot-tool kernel pin VERSION" in refusal
    assert "install the older version" not in refusal


def test_package_named_kernel_in_an_rpm_guest_is_referred_to_the_boot_menu(node: Node) -> None:
    node.manager = "dnf"
    node.check()
    assert "boot menu" in node.plan("kernel")["refusal"]


@pytest.mark.parametrize(("cause", "why"), [("downgrade", "a downgrade was requested"), ("trial", f"of {NEW} failed")])
def test_pin_is_shown_until_it_ends(admin: Admin, console: TestClient, cause: Any, why: str) -> None:  # noqa: F811
    node, pin = admin.node, KernelPin(**asdict(PIN) | {"cause": cause})

    def views() -> list[str]:
        return [said("status"), *(console.get(page).text for page in ("/console", "/console/agents/a1"))]

    report(node, NodeKernels(previous=OLD, pin=pin))
    assert "--reboot always" in said("status")
    report(node, NodeKernels(pin=pin), running=OLD)
    report(node, None, running=OLD)  # a failed read is not the end of the pin
    for text in views():
        assert all(words in text for words in (why, "2026-03-02", "proxmox-boot-tool kernel unpin")), text
        assert "--reboot always" not in text
    report(node, NodeKernels(admin_pin=OLD), running=OLD)
    assert all("nanny-ops pinned" not in text for text in views())


@pytest.mark.parametrize(("boots", "state"), [(OLD, "done"), (NEW, "failed")])
def test_offered_maintenance_is_done_only_with_the_pinned_kernel(
    database: Database, now: datetime, boots: str, state: str
) -> None:
    nodes = Nodes(database, now)
    found = {"kernel_running": NEW, "kernel_newest": OLD}  # the script reports the kernel of the next boot
    machine = nodes.machines["pve1"]
    machine.packages, machine.probed, machine.reported = {}, found, found
    kernels = asdict(NodeKernels(previous=OLD, pin=PIN))
    database.write_now(lambda tx: agent_store.change(tx, "pve1", kernel_version=NEW, kernels=kernels))
    assert "--reboot always --restart-containers --apply" in kernel_pin.boot_action("pve1", is_standalone=False).command
    nodes.patch("pve1", reboot="always", restart_containers=True)
    nodes.reach("reboot")
    database.write_now(lambda tx: agent_store.change(tx, "pve1", kernel_version=boots))
    assert (nodes.after().nodes[0].state, nodes.changes()) == (state, CHANGES)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("owner", "name"),
    [(policies, "require_allowed"), (policies, "require_downgrades"), (interruption, "require_undo_unpaused")],
)
def test_the_policy_and_a_pause_are_asked_again_before_the_kernel_is_pinned(
    guest: Guest, monkeypatch: pytest.MonkeyPatch, owner: object, name: str
) -> None:
    def refuse(*_: Any, **__: Any) -> None:
        raise Conflict(name)

    outcomes = []
    monkeypatch.setattr(interruption, "require_undo_unpaused", lambda *_: None)
    monkeypatch.setattr(owner, name, refuse)
    monkeypatch.setattr(ParentOrder, "finish", lambda _self, outcome, _record: outcomes.append(outcome))
    with pytest.raises(Conflict, match=name):
        downgrade_kernel.prepare(None, guest.machine, DowngradeRequest(**HOST), guest.orders.now)
    downgrade_kernel.advance(guest.run(Progress(), kernel=OLD))
    assert outcomes == ["refused"]
