"""A drain job that cannot reach Proxmox VE; tests/integration/test_helper_drain.py has one on a working node."""

from dataclasses import replace
from pathlib import Path

from nanny_ops.lab.pve.state.cluster import Ceph
from nanny_ops.machine.interface.verbs import DrainJob
from nanny_ops.machine.jobs.drain_job import drain
from nanny_ops.machine.procedure import access
from nanny_ops.machine.proxmox.task import Pace
from nanny_ops.protocol.drain import DrainSpec
from tests.unit.machine.drain.node import access_of, open_node

JOB = DrainJob(job_id="job", spec=DrainSpec(action="check", maintenance_id="m"), timeout_seconds=60)


def test_another_host_is_refused(tmp_path: Path) -> None:
    assert drain(tmp_path, JOB, str(tmp_path), access.connect).outcome == "no_proxmox"


def test_orders_after_a_boot_outlast_a_late_mount_of_the_certificates(tmp_path: Path) -> None:
    start = DrainJob(job_id="job", spec=DrainSpec(action="start", maintenance_id="m"), timeout_seconds=60)
    ca_file = tmp_path / "late.pem"

    def mount(_seconds: float) -> None:
        ca_file.write_bytes(node.lab.ca_file.read_bytes())

    with open_node(tmp_path) as node:
        node.state.ceph = ceph = Ceph()
        node.evacuate()
        settings, path = replace(access_of(node.lab), ca_file=str(ca_file)), node.environ["PATH"]
        access.write(node.directory.parent, access.JobAccess(access=settings))

        assert drain(node.directory, JOB, path, access.connect).outcome == "blocked"
        never_mounted = drain(node.directory, start, path, access.connect, node.pace)
        assert (never_mounted.outcome, ceph.flags) == ("no_proxmox", {"noout"})
        mounted = drain(node.directory, start, path, access.connect, Pace(sleep=mount))
        assert (mounted.outcome, ceph.flags) == ("ok", set())
