"""A node outside a cluster through its life: enrolled again, made into a cluster, revoked. Its agent is real."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from tests.e2e.site import Site
from tests.support.waiting import until


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    """One node outside a cluster, with simulated containers."""
    with Lab(LabPlan(nodes=1, guests=5, real=0), tmp_path / "lab", refusal_delay=0) as opened:
        yield opened


@pytest.fixture
def site(lab: Lab, tmp_path: Path) -> Iterator[Site]:
    made = Site(lab, tmp_path / "site", lab.nodes)
    try:
        made.open()
        yield made
    finally:
        made.close()


def guests(site: Site) -> dict[int, dict[str, Any]]:
    """Return the guests by number, each of which must be there once."""
    rows = site.rows("/api/proxmox/guests")
    found = {row["vmid"]: row for row in rows}
    assert len(found) == len(rows), rows
    return found


def kept(site: Site) -> dict[str, tuple[str, int | None]]:
    """Return state and number of pending packages of the container and of its host, as ``updates list`` has them."""
    rows = site.rows("/api/upkeep")
    wanted = {"host", f"lxc:{site.post.vmid}"}
    return {row["target"]: (row["state"], row["pending"]) for row in rows if row["target"] in wanted}


def restart(site: Site) -> None:
    """Have the agent read everything now."""
    site.post.agent.stop()
    site.post.agent.start()


def test_node_data_survives_re_enrollment_and_cluster_changes(site: Site, lab: Lab) -> None:
    agent, vmids = site.post.agent, set(lab.cluster.guests)
    until(lambda: set(guests(site)) == vmids, "all guests")
    assert site.execute(mode="dry-run")["outcome"] in {"ok", "nothing_to_do"}
    target = f"lxc:{site.post.vmid}"
    ids, known, former = {vmid: row["id"] for vmid, row in guests(site).items()}, kept(site)[target], agent.id
    assert known[0] != "unknown"

    agent.stop()
    shutil.rmtree(agent.state_dir)
    site.enlist(site.post)
    assert agent.id != former
    until(lambda: {row["agent_id"] for row in site.rows("/api/proxmox/guests")} == {agent.id}, "the new agent")
    assert {vmid: row["id"] for vmid, row in guests(site).items()} == ids
    assert kept(site)[target] == known
    assert site.operator.post(f"/api/agents/{former}/revoke").status_code == 200
    assert kept(site)[target] == known

    lab.cluster.created = True
    restart(site)
    until(lambda: site.rows("/api/proxmox/clusters"), "the cluster")
    until(lambda: all(row["cluster"] for row in site.rows("/api/proxmox/guests")), "its guests")
    assert {vmid: row["id"] for vmid, row in guests(site).items()} == ids
    assert kept(site)[target] == known

    lab.cluster.name = "another"
    restart(site)
    until(lambda: len(site.rows("/api/proxmox/clusters")) == 2, "the other cluster")
    shown = {row["cluster_name"]: row["status"] for row in site.rows("/api/proxmox/clusters")}
    assert shown == {"labcluster": "unknown", "another": "quorate"}
    until(lambda: {row["cluster_name"] for row in site.rows("/api/proxmox/guests")} == {"another"}, "the moved guests")
    assert {vmid: row["id"] for vmid, row in guests(site).items()} == ids

    assert site.operator.post(f"/api/agents/{agent.id}/revoke").status_code == 200
    assert {row["status"] for row in site.rows("/api/proxmox/guests")} == {"unknown"}
    assert {row["state"] for row in site.rows("/api/upkeep")} == {"unknown"}


def test_storages_become_unknown_when_the_token_loses_access(site: Site, lab: Lab) -> None:
    until(lambda: site.rows("/api/proxmox/storages", status="available"), "storages")
    lab.cause("forbidden")
    restart(site)
    until(lambda: site.rows("/api/proxmox/storages", status="unknown"), "that they are not seen")
    assert not site.rows("/api/proxmox/storages", status="available")
    assert {row["status"] for row in site.rows("/api/proxmox/storages")} == {"unknown"}
