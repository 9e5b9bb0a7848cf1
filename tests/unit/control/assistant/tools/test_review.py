from dataclasses import replace
from datetime import timedelta

from nanny_ops.control.accounts.store.team_store import DEFAULT as TEAM
from nanny_ops.control.agents import duplicate as duplicate_service
from nanny_ops.control.assistant import fleet_checks
from nanny_ops.control.findings import tracking
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from nanny_ops.protocol.text.clock import from_micros
from tests.unit.control.assistant.site import Site


def test_health_has_each_constructed_fault_and_no_other(known: Site) -> None:
    sightings = known.view(lambda view: list(fleet_checks.run(view, TEAM)))
    known.database.write_now(lambda tx: tracking.record(tx, TEAM, sightings, known.now))
    checks = ", ".join(sorted({row["check"] for row in known.call("fleet_health").rows}))
    assert checks == (
        "backups, ceph, certificates, disks, findings, reboots, replication, security updates, services, "
        "state, storage, updates"
    )
    web1 = known.call("fleet_health", targets=["web1"])
    assert [row["check"] for row in web1.rows] == ["security updates", "findings", "findings"]
    assert all("web1" in row["finding"] for row in web1.rows)
    assert web1.subjects == ["web1"]


def test_offline_fleet_is_not_reported_as_healthy(known: Site) -> None:
    known.now += timedelta(days=1)
    found = known.call("fleet_health")
    assert "3 unknown" in found.summary
    assert "agents" in [row["check"] for row in found.rows]


def test_a_duplicate_needs_attention(known: Site) -> None:
    known.database.write_now(lambda tx: duplicate_service.flag(tx, "pve1", duplicate_service.CLONED, known.now))
    assert "pve1 is a duplicate" in known.call("fleet_health", targets=["pve1"]).rows[0]["finding"]


def test_a_halted_maintenance_needs_attention(known: Site) -> None:
    progress = {"state": "halted", "nodes": [{"name": "pve1", "agent_id": "pve1"}]}
    halted = StoredOrder(
        "maintenance-1",
        TEAM,
        "",
        "maintenance",
        "running",
        "fleet",
        {},
        "user-1",
        from_micros(1),
        from_micros(1),
        NEVER,
    )
    halted = replace(halted, result=progress, reason="Guest 104 did not start.")
    known.database.write_now(lambda tx: order_store.add(tx, halted))
    for selection in ([], ["pve1"], ["web1"]):
        findings = {row["check"]: row["finding"] for row in known.call("fleet_health", targets=selection).rows}
        assert findings["maintenance"] == "Maintenance of pve1 is halted. Guest 104 did not start."
    assert "maintenance" not in [row["check"] for row in known.call("fleet_health", targets=["pve2"]).rows]
