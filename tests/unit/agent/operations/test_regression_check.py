"""A regression check on its own, from the order through the daemon and the helper to the stored job."""

from pathlib import Path
from typing import Any

import pytest

from nanny_ops.machine.jobs import job as jobs
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure.regressions.check import NO_RECORD
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.machine.trust.policy import Policy
from tests.unit.agent.operations.test_patch import Bench
from tests.unit.helper.test_authorizer import make
from tests.unit.helper.test_own_scripts import STRICT, TRUSTED


@pytest.mark.parametrize("target", [{}, {"vmid": "101", "lxc_id": "lxc-101"}, {"vmid": "101", "target": "qemu:101"}])
def test_the_job_gets_as_far_as_the_record_of_its_target(tmp_path: Path, target: dict[str, Any]) -> None:
    bench = Bench(tmp_path)
    bench.policy = Policy(own_scripts=frozenset())
    bench.run(shipped_script="apt", regression_check={"alone": True, "patch_id": "patch-1"}, **target)
    job = make(tmp_path, STRICT, TRUSTED).authorize(bench.machine.started[0])
    assert job.regression_check.alone
    assert job.guest == ("qemu" if "target" in target else "lxc")
    folder = tmp_path / "node" / "jobs"
    folder.parent.mkdir()
    jobs.start(folder, job, launch=lambda *_: None)
    with job_store.supervised(folder / job.job_id):
        Supervisor(folder / job.job_id, {"PATH": str(tmp_path)}, job_store.seal(job)).supervise()
    result = jobs.get_state(folder, job.job_id).result
    assert (result.outcome, result.reason) == ("nothing_to_do", NO_RECORD)
    assert result.report.regression_check.unread == [NO_RECORD]
