"""A drain job from its order to its result."""

from pathlib import Path

from nanny_ops.machine.drain_job import drain
from nanny_ops.machine.procedure import access
from nanny_ops.machine.verbs import DrainJob
from nanny_ops.protocol.drain import DrainSpec
from tests.unit.machine.drain.node import Node, node

__all__ = ["node"]
JOB = DrainJob(job_id="job", spec=DrainSpec(action="check", maintenance_id="m"), timeout_seconds=60)


def test_without_a_token_it_reads_with_pvesh(node: Node) -> None:
    reading = drain(node.directory, JOB, node.environ["PATH"], access.connect).reading
    assert reading is not None
    assert ([guest.vmid for guest in reading.guests], {gate.state for gate in reading.gates}) == (
        [101, 104, 201],
        {"ok"},
    )


def test_another_host_is_refused(tmp_path: Path) -> None:
    assert drain(tmp_path, JOB, str(tmp_path), access.connect).outcome == "no_proxmox"
