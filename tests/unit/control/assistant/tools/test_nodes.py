from datetime import timedelta

import pytest

from tests.unit.control.assistant.site import NODES, Site


@pytest.mark.parametrize("tool", ["cert_expiry", "disk_health", "service_status", "ntp_drift"])
def test_the_faulty_node_is_found(known: Site, tool: str) -> None:
    assert known.call(tool).subjects == ["pve3"]


def test_a_disk_without_smart_is_not_healthy(known: Site) -> None:
    assert known.call("disk_health", invert=True).subjects == ["pve1"]


def test_a_certificate_counts_only_within_the_period(known: Site) -> None:
    found = known.call("cert_expiry", days=9)
    assert (found.subjects, found.rows[0]["days_left"]) == ([], 10)


def test_versions_are_compared(known: Site) -> None:
    assert "8.4.1 on 2 hosts, 8.3.1 on 1 host" in known.call("kernel_inventory").summary


def test_agent_status_lists_offline_agents(known: Site) -> None:
    assert known.call("agent_status").subjects == []
    known.now += timedelta(days=1)
    assert known.call("agent_status").subjects == list(NODES)


def test_a_node_without_a_cluster_needs_no_corosync(site: Site) -> None:
    site.add_standalone()
    assert site.call("service_status", invert=True).subjects == ["pve1", "pve2", "solo"]
