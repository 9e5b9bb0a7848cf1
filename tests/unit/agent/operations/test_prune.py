"""Orders to remove snapshots become jobs, and each snapshot is reported."""

from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.interface.verbs import PruneJob
from nanny_ops.protocol.prune import Doomed, Removal
from tests.fakes.control_plane import AGENT
from tests.fakes.machine_client import result
from tests.unit.agent.test_job_operation import ALLOWED, Bench

PRUNE = {
    "id": "op-1", "agent_id": AGENT, "lxc_id": "lxc-101", "vmid": "101", "target": "lxc:101", "status": "pending",
    "snapshots": [{"name": "nanny-1", "operation_id": "patch-1"}], "timeout_seconds": 60, "kind": "prune",
}  # fmt: skip


def test_each_snapshot_is_reported(tmp_path: Path) -> None:
    bench = Bench(tmp_path)
    bench.machine.outcome = result(removals=[Removal(name="nanny-1", outcome="removed", upid="UPID:x")])
    reported = bench.run(PRUNE)
    assert reported["removals"] == [{"name": "nanny-1", "outcome": "removed", "reason": "", "upid": "UPID:x"}]
    [job] = bench.machine.started
    doomed = [Doomed(name="nanny-1", operation_id="patch-1")]
    assert job == PruneJob(job_id="op-1", vmid=101, snapshots=doomed, timeout_seconds=60, claim=job.claim)


@pytest.mark.parametrize(
    "values", [{"vmid": "", "lxc_id": "", "target": ""}, {"target": "lxc:102"}, {"snapshots": [{"name": "nanny-1"}]}]
)
def test_prune_refuses_a_malformed_order_without_starting_a_job(tmp_path: Path, values: dict[str, Any]) -> None:
    bench = Bench(tmp_path)
    assert bench.run({**PRUNE, **values})["outcome"] == "refused"
    assert bench.machine.started == []


@pytest.mark.safeguard
@pytest.mark.parametrize("allows_images", [True, False])
def test_prune_removes_images_only_if_the_policy_allows_images(tmp_path: Path, allows_images: bool) -> None:
    bench = Bench(tmp_path, replace(ALLOWED, images=allows_images))
    bench.run(PRUNE | {"snapshots": [PRUNE["snapshots"][0] | {"images": ["sha256:" + "1" * 64]}]})
    [job] = bench.machine.started
    assert bool(job.snapshots[0].images) is allows_images
