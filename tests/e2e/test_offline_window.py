"""A real agent patches a real container while its control plane is dead, and nothing runs twice afterwards."""

from datetime import timedelta
from pathlib import Path

import pytest

from nanny_ops.lab.lab import Lab
from nanny_ops.protocol.text.clock import now, stamp
from tests.e2e.site import Site
from tests.fakes.policies import OWN_SCRIPTS
from tests.support.waiting import until

pytestmark = pytest.mark.lxc
#: Seconds until the window opens; the processes are started again with their clocks set to that time.
AHEAD = 600
LATER = {"PYTHONPATH": str(Path(__file__).parents[1] / "later_clock"), "CLOCK_AHEAD": str(AHEAD)}


def test_the_window_opens_without_the_control_plane(lab: Lab, tmp_path: Path) -> None:
    policy = tmp_path / "policy.toml"
    policy.write_text("offline_windows = true\n" + OWN_SCRIPTS)
    settings = {"NANNY_AGENT_POLICY_FILE": str(policy), "NANNY_AGENT_PULL_INTERVAL": "5"}
    site = Site(lab, tmp_path / "site", lab.nodes[:1], agent_settings=settings)
    try:
        site.open()
        agent, runs = site.post.agent, site.container(site.post.vmid).rootfs / "var/log/offline-runs"
        until(lambda: site.rows("/api/proxmox/guests"), "the inventory")
        script = site.upload("#!/bin/sh\necho ran >>/var/log/offline-runs\necho '[]'\n")
        window = {"name": "soon", "at": stamp(now() + timedelta(seconds=AHEAD)), "duration_seconds": 3600}
        site.operator.post("/api/windows", json=window).raise_for_status()
        terms = {"select": {"vmids": [site.post.vmid]}, "policy": {"mode": "apply", "script_id": script}}
        schedule = {"name": "web", "window": "soon", "offline": True, **terms}
        site.operator.post("/api/schedules", json=schedule).raise_for_status()
        agent.wait_for_log("event=schedule_stored orders=1")
        site.server.kill()
        agent.kill()
        agent.settings, site.server.env = agent.settings | LATER, site.server.env | LATER
        agent.start(linked=False)
        agent.wait_for_log("event=offline_start")
        until(runs.exists, "the patch")
        agent.kill()
        site.start_plane()
        agent.start()
        until(lambda: site.rows("/api/patches", mode="apply"), "the report")
        [order] = site.rows("/api/patches", mode="apply")
        ended = site.wait_for(order)
        assert ended["status"] == "completed", site.logs()
        assert (ended["protect"], [probe["kind"] for probe in ended["probes"]]) == ("prefer-snapshot", ["services"])
        assert [run["result"] for run in site.rows("/api/schedules/web/runs")] == ["1 nothing_to_do"]
        assert (runs.read_text(), site.rows("/api/rollouts")) == ("ran\n", [])
    finally:
        site.close()
