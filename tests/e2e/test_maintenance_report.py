"""What people see of the guests that a maintenance moves: real processes, and agents that otherwise report rarely."""

from contextlib import closing
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from tests.e2e.maintenance_site import SCRIPT, MaintenanceSite, add_ha_and_ceph, guests_of
from tests.e2e.site import Post
from tests.support.bare import bare
from tests.support.containers import need_real_containers
from tests.support.waiting import until

HOURLY = {"NANNY_AGENT_PROXMOX_INTERVAL": "3600"}


@pytest.mark.lxc
def test_moved_guests_are_shown_on_their_new_nodes_at_once(tmp_path: Path) -> None:
    need_real_containers()  # the same privileges give an agent its namespaces
    with (
        Lab(LabPlan(guests=6, real=0), tmp_path, refusal_delay=0) as lab,
        closing(MaintenanceSite(lab, tmp_path / "site", lab.nodes[:2], agent_settings=HOURLY)) as site,
    ):

        def is_shown() -> bool:
            rows = site.rows("/api/proxmox/guests")
            return {row["vmid"]: (row["node"], row["status"] == "running") for row in rows} == guests_of(lab)

        def at_step(_post: Post, step: str) -> None:
            if step == "patch":
                assert "pve1" not in {node for node, _ in guests_of(lab).values()}
                until(is_shown, "the guests are shown where they went")
                checked.append(step)

        add_ha_and_ceph(lab)
        site.open()
        site.await_reports()
        until(is_shown, "the guests are shown")
        checked, policy = list[str](), {"mode": "apply", "script_id": site.upload(SCRIPT)}
        body = {"nodes": ["pve1"], "policy": policy, "restart_containers": True, "reboot": "never"}
        ended = site.drive(site.operator.post("/api/maintenances", json=bare(body)).json()["id"], at_step)
        assert (ended["outcome"], checked) == ("ok", ["patch"]), ended["reason"]
        until(is_shown, "the guests are shown at home")
