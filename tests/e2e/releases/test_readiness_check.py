"""A check of the fleet's readiness, from the control plane through real agents to a real container and its node."""

import pytest

from nanny_ops.protocol.operation import ENDED
from tests.e2e.site import Site
from tests.support.waiting import until

pytestmark = pytest.mark.lxc


def test_a_container_and_its_node_are_checked_under_a_policy_without_upgrades(site: Site) -> None:
    agent_id, vmid, http = site.post.agent.id, site.post.vmid, site.operator

    def rows() -> dict[str, dict]:
        return {row["target"]: row for row in http.get("/api/readiness").json()["items"] if row["agent_id"] == agent_id}

    until(lambda: f"lxc:{vmid}" in rows() and "cannot" not in rows()[f"lxc:{vmid}"]["obstacle"], "the agent's reports")
    for guest in (vmid, ""):
        placed = http.post("/api/orders", json={"kind": "readiness", "agent_id": agent_id, "vmid": guest})
        address = f"/api/orders/{placed.raise_for_status().json()['id']}"
        until(lambda at=address: http.get(at).json()["status"] in ENDED, "the end of the check")
        assert http.get(address).json()["outcome"] == "ok", http.get(address).text
    container, node = rows()[f"lxc:{vmid}"]["readiness"], rows()["host"]["readiness"]
    texts = [check["text"] for check in container["checks"] if check["level"] == "blocker"]
    assert "No source offers Debian 13 (trixie)." in texts, container
    assert "proxmox-api" not in {check["name"] for check in container["checks"]}
    assert (node["distribution"], {check["name"] for check in node["checks"]}) == ("proxmox-ve", {"pve8to9"})
    assert site.inside(vmid, "sh", "-c", "ls /var/tmp | grep nanny-readiness", check=False).stdout == b""
