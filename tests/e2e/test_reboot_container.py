"""Reboots of a real container, ordered, carried out by the agent through its node, and proved by its first process."""

from typing import Any

import pytest

from nanny_ops.protocol.operation import ENDED
from tests.e2e.site import Site
from tests.support.waiting import until

pytestmark = pytest.mark.lxc


def started_at(site: Site) -> int:
    """Return the start time of the container's first process; other fields of its status change while it runs."""
    return int(site.inside(site.post.vmid, "cat", "/proc/1/stat").stdout.rpartition(b")")[2].split()[19])


def rebooted(site: Site, **asked: Any) -> dict[str, Any]:
    """Order a reboot of the container and return it at its end."""
    order = {"agent_id": site.post.agent.id, "vmid": str(site.post.vmid), "timeout_seconds": 120, **asked}
    placed: dict[str, Any] = {}

    def place() -> bool:
        answer = site.operator.post("/api/reboots", json=order)
        placed.update(answer.json())
        return answer.status_code == 201

    until(place, "the agent's first report")
    address = f"/api/reboots/{placed['id']}"
    until(lambda: site.operator.get(address).json()["status"] in ENDED, "the end of the reboot")
    found: dict[str, Any] = site.operator.get(address).json()
    return found


@pytest.mark.rows("F14")
def test_reboot_restarts_the_container_and_changes_its_boot_marker(site: Site) -> None:
    before = started_at(site)
    found = rebooted(site, reason="new libc")
    assert (found["status"], found["outcome"]) == ("completed", "ok"), found
    assert found["before"] != found["after"]
    assert started_at(site) != before


@pytest.mark.rows("PVE-29")
@pytest.mark.parametrize("why", ["locked", "no quorum"])
def test_reboot_is_blocked_for_a_locked_container_or_without_quorum(site: Site, why: str) -> None:
    vmid, cluster = site.post.vmid, site.lab.cluster
    before = started_at(site)
    try:
        cluster.update(vmid, lock="backup" if why == "locked" else None)
        cluster.quorate = why == "locked"
        found = rebooted(site)
    finally:
        cluster.update(vmid, lock=None)
        cluster.quorate = True
    assert found["outcome"] == "blocked", found
    assert why in found["explanation"]
    assert started_at(site) == before
