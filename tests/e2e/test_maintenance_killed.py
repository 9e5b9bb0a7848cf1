"""A node's maintenance in real processes, which are killed at every step."""

from contextlib import closing
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.cluster import Ceph
from tests.e2e.maintenance_site import MaintenanceSite, add_ha_and_ceph, guests_of
from tests.e2e.site import Post
from tests.support.containers import need_real_containers

STEPS = {"plan", "scan", "check", "evacuate", "confirm", "patch", "reboot", "settle", "restore", "verify"}


@pytest.mark.lxc
@pytest.mark.rows("F13")
def test_maintenance_killed_at_every_step_repeats_none_and_cleans_up(tmp_path: Path) -> None:
    need_real_containers()  # the same privileges give an agent its namespaces
    killed = set()
    with (
        Lab(LabPlan(guests=6, real=0), tmp_path, refusal_delay=0) as lab,
        closing(MaintenanceSite(lab, tmp_path / "site", lab.nodes[:1])) as site,
    ):

        def kill(post: Post, step: str) -> None:
            killed.add(step)
            site.kill_both(post)

        add_ha_and_ceph(lab)
        before = guests_of(lab)
        site.open()
        ended = site.drive(site.start(), kill)
        assert (ended["outcome"], killed) == ("ok", STEPS), (ended["reason"], site.logs())
        assert site.history(site.post) == ["patch", "reboot"]
        assert (guests_of(lab), lab.cluster.ceph, lab.cluster.ha_maintenance) == (before, Ceph(), set())
        moved = [
            task.vmid
            for node in lab.nodes
            for task in lab.tasks.of(node.name)
            if task.kind in ("vzmigrate", "qmigrate")
        ]
        assert sorted(moved) == ["101", "101", "104", "104", "201", "201"]
