"""A node dies between two inventories; real agents on a simulated cluster, at their usual pace."""

import time
from functools import partial
from pathlib import Path

import pytest

from nanny_ops.control.fleet.store import node_watch_store
from nanny_ops.control.orders.store.order_store import NEVER
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from tests.e2e.site import Site
from tests.fakes.receiver import serve_hook
from tests.integration.control.conftest import sign_in
from tests.support.waiting import until

#: Without a question, no agent reads Proxmox VE again while the test runs.
SETTINGS = {"NANNY_AGENT_PROXMOX_INTERVAL": "3600", "NANNY_AGENT_METRICS_INTERVAL": "30"}


@pytest.mark.repeat
def test_another_agent_reports_the_death_of_the_reporter(tmp_path: Path) -> None:
    with Lab(LabPlan(nodes=3, guests=6, real=0), tmp_path, refusal_delay=0) as lab, serve_hook() as hook:
        plane = {"NANNY_SURVEY_HOURS": "0"}
        site = Site(lab, tmp_path / "site", lab.nodes[:2], plane_settings=plane, agent_settings=SETTINGS)
        try:
            site.open()
            with sign_in(site.server, "admin") as admin:
                admin.post("/api/notifications", json={"name": "hook", "url": hook.url}).raise_for_status()
            members = partial(node_watch_store.members_in_doubt, seen_before=NEVER, heard_after=NEVER)
            until(lambda: len(site.server.in_store(members)) == 2, "both agents report", pause=1)
            speaker = site.server.in_store(members)[0].speaker
            victim = next(post.agent for post in site.posts if post.agent.id == speaker)
            victim.kill()
            lab.cluster.set_online(victim.node.name, online=False)
            began = time.monotonic()
            until(lambda: hook.accepted, "a message", seconds=400, pause=1)
            print(f"reported after {time.monotonic() - began:.0f} s")  # noqa: T201  the figure of the manual
            assert [message["title"] for message in hook.accepted] == [f"{victim.node.name}: node offline"]
        finally:
            site.close()
