"""``nanny-ops reboot NODE`` with the real control plane and agent, while an OSD of another node is down."""

import os
import subprocess
from contextlib import closing
from pathlib import Path

import pytest

from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from tests.e2e.maintenance_site import MaintenanceSite, add_ha_and_ceph
from tests.support.containers import need_real_containers
from tests.support.forked_program import BIN
from tests.support.processes import TIME_LIMIT
from tests.support.waiting import until


def reboot(site: MaintenanceSite, *options: str) -> tuple[int, str]:
    token = site.operator.headers["Authorization"].removeprefix("Bearer ")
    environ = {"PATH": os.defpath, "NANNY_URL": site.server.url, "NANNY_TOKEN": token}
    argv = [BIN / "nanny-ops", "reboot", "pve1", *options]
    done = subprocess.run(argv, input="", env=environ, capture_output=True, text=True, timeout=TIME_LIMIT, check=False)
    return done.returncode, " ".join((done.stdout + done.stderr).split())


@pytest.mark.lxc
def test_dry_run_and_order_are_refused_alike_and_force_reboots(tmp_path: Path) -> None:
    need_real_containers()  # the same privileges give an agent its namespaces
    with (
        Lab(LabPlan(guests=3, real=0), tmp_path, refusal_delay=0) as lab,
        closing(MaintenanceSite(lab, tmp_path / "site", lab.nodes[:1])) as site,
    ):
        add_ha_and_ceph(lab)
        site.holds_jobs = False
        site.open()
        until(lambda: site.rows("/api/proxmox/guests"), "the cluster is reported")
        rebooting = site.post.agent.directory / "rebooting"
        code, printed = reboot(site, "--dry-run")
        assert code == 0, printed
        assert "takes no data of Ceph offline" in printed

        lab.cluster.ceph.dead.add("osd.2")
        for option in ("--dry-run", "--yes"):
            code, printed = reboot(site, option)
            assert code != 0, printed
            assert "osd.2 (root=default,host=pve3) is down" in printed
            assert "'nanny-ops reboot pve1 --host --force'" in printed
        assert not rebooting.exists()

        assert reboot(site, "--host", "--force", "--yes", "--no-wait")[0] == 0
        until(rebooting.exists, "the node is asked to reboot")
