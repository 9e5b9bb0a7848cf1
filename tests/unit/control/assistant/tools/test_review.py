from datetime import timedelta

from tests.unit.control.assistant.site import Site


def test_health_has_each_constructed_fault_and_no_other(known: Site) -> None:
    checks = ", ".join(row["check"] for row in known.call("fleet_health").rows)
    assert (
        checks
        == "state, ceph, disks, storage, services, certificates, tasks, security updates, reboots, backups, replication"
    )
    assert [row["check"] for row in known.call("fleet_health", targets=["web1"]).rows] == ["security updates"]


def test_a_silent_fleet_is_not_healthy(known: Site) -> None:
    known.now += timedelta(days=1)
    found = known.call("fleet_health")
    assert "3 unknown" in found.summary
    assert "agents" in [row["check"] for row in found.rows]
