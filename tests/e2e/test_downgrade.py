"""Debian's update of nginx is taken back through the real command line, control plane and agent."""

import os
import subprocess
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from benchmarks._downgrades.guest import DEADLINE, Guest, downgrade_image
from nanny_ops.lab.fleet import LabPlan
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from tests.e2e.site import Site
from tests.support.containers import need_real_containers
from tests.support.waiting import until

pytestmark = [pytest.mark.lxc, pytest.mark.timeout(DEADLINE)]

PROGRAM = Path(sys.executable).parent / "nanny-ops"
#: Stops apt before dpkg, until the test removes a file.
PAUSE = 'DPkg::Pre-Invoke { "touch /run/paused; while [ -e /etc/apt/apt.conf.d/99pause ]; do sleep 0.2; done"; };\n'


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    """An installation with one real container, on a storage with snapshots."""
    need_real_containers()
    with Lab(LabPlan(nodes=1, guests=4, real=1), tmp_path, refusal_delay=0, pace=0.02, whole=False) as lab:
        lab.access.grants += [
            Grant("/", "nanny@pve", "PVEVMAdmin"),
            Grant("/storage", "nanny@pve", "PVEDatastoreAdmin"),
        ]
        (vmid,) = lab.real_vmids()
        storages, container = lab.cluster.storages, lab.power.container(vmid)
        storages["thin"] = replace(storages["local"], name="thin", kind="lvmthin", content=("rootdir",), volumes={})
        lab.cluster.update(vmid, rootfs=f"thin:vm-{vmid}-disk-0,size=4G", features="nesting=1")
        container.destroy()
        container.create(downgrade_image(lab.cache), lab.cluster.guests[vmid].name, systemd=True)
        (container.rootfs / "etc/machine-id").write_text(f"{uuid.uuid4().hex}\n")
        lab.start(vmid)
        Guest(container).sh("start_servers; offer_each nginx iputils; publish")
        made = Site(lab, tmp_path / "site", lab.nodes)
        try:
            made.open()
            until(lambda: made.rows("/api/proxmox/guests"), "the guests are reported")
            yield made
        finally:
            made.close()


def succeed(site: Site, line: str) -> str:
    """Run ``nanny-ops``, which must succeed, and return its output."""
    token = site.operator.headers["Authorization"].removeprefix("Bearer ")
    environ = {"PATH": os.environ["PATH"], "NANNY_URL": site.server.url, "NANNY_TOKEN": token}
    argv = [PROGRAM, *line.split()]
    done = subprocess.run(argv, input="", env=environ, capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout + done.stderr


def versions(guest: Guest) -> list[str]:
    return guest.sh("dpkg-query -W -f '${Version} ' iputils-ping nginx nginx-common").split()


def test_an_update_goes_back_though_the_agent_is_killed_and_is_held_until_a_newer_one(site: Site) -> None:
    vmid = site.post.vmid
    guest = Guest(site.container(vmid))
    _, old, _ = versions(guest)
    succeed(site, f"patch {vmid} --yes")
    ping, harmful, _ = versions(guest)
    assert harmful != old
    guest.sh("write_note monday")
    assert "nginx" in succeed(site, f"patch downgrade {vmid}")

    pause = guest.container.rootfs / "etc/apt/apt.conf.d/99pause"
    pause.write_text(PAUSE)
    paused = Path(f"/proc/{guest.container.pid()}/root/run/paused")
    with ThreadPoolExecutor() as pool:
        command = pool.submit(succeed, site, f"patch downgrade {vmid} nginx --yes")
        until(lambda: paused.exists() or command.done(), "apt is about to install")
        site.post.agent.kill()
        pause.unlink()
        site.post.agent.start()
        command.result()
    assert versions(guest) == [ping, old, old]
    assert guest.sh("read_notes") == "monday"

    succeed(site, f"patch {vmid} --yes")
    assert versions(guest) == [ping, old, old]

    guest.sh("write_note tuesday; raise nginx; publish")
    succeed(site, f"patch {vmid} --dry-run")  # as the daily check does
    succeed(site, f"patch {vmid} --yes")
    assert versions(guest)[1] not in (old, harmful)
    assert guest.sh("read_notes").split() == ["monday", "tuesday"]
