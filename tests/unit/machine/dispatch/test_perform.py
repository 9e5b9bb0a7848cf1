"""Every verb reaches its hand, and the hands stay light."""

import hashlib
import sys
from typing import get_args

import pytest

from nanny_ops.machine.dispatch.perform import perform
from nanny_ops.machine.interface.verbs import (
    CancelJob,
    DecideJob,
    DeleteJob,
    DescribeHost,
    DescribeTracing,
    FindControlPlane,
    GetJob,
    HostFacts,
    JobPhase,
    LocateGuest,
    MetricsReading,
    ProxmoxAccess,
    ReadMetrics,
    ReadPrivileges,
    ReadProxmox,
    RunStep,
    ScriptJob,
    StartJob,
    Verb,
    VerifySignature,
)
from nanny_ops.machine.run import run
from nanny_ops.protocol.pve.inventory import UNNAMED
from tests.support.processes import TIME_LIMIT
from tests.support.steps import step

pytestmark = pytest.mark.process
SCRIPT = b"#!/bin/sh\necho '[]'\n"
ORDER = ScriptJob(
    job_id="op-1",
    vmid=None,
    script=SCRIPT,
    sha256=hashlib.sha256(SCRIPT).hexdigest(),
    argv=[],
    timeout_seconds=10,
    dry_run=True,
    output_cap=1000,
)
ACCESS = ProxmoxAccess(url="https://127.0.0.1:9", token="a@pve!t=secret", fingerprint="ab" * 32)


def test_perform_returns_host_facts_and_metrics(tmp_path):
    assert isinstance(perform(DescribeHost(), jobs_dir=tmp_path), HostFacts)
    assert isinstance(perform(ReadMetrics(), jobs_dir=tmp_path), MetricsReading)


def test_perform_runs_a_job_to_completion(tmp_path):
    assert perform(GetJob(job_id="op-1"), jobs_dir=tmp_path).phase is JobPhase.ABSENT
    state = perform(StartJob(job=ORDER), jobs_dir=tmp_path)
    for _ in range(500):
        if state.phase is JobPhase.DONE:
            break
        run(["sleep", "0.02"], timeout=60)
        state = perform(GetJob(job_id="op-1"), jobs_dir=tmp_path)
    assert state.result.outcome == "nothing_to_do"
    assert perform(CancelJob(job_id="op-1"), jobs_dir=tmp_path).phase is JobPhase.DONE
    assert perform(DeleteJob(job_id="op-1"), jobs_dir=tmp_path).phase is JobPhase.ABSENT


def test_unreachable_proxmox_is_reported_as_a_problem(tmp_path):
    found = perform(ReadProxmox(access=ACCESS), jobs_dir=tmp_path)
    assert (found.node_name, found.values.keys()) == (UNNAMED, {"node", "facts"})
    assert any("cannot be reached" in problem for problem in found.problems)


def test_no_verb_is_forgotten():
    tried = {DescribeHost, ReadMetrics, ReadProxmox, VerifySignature, StartJob, GetJob, CancelJob, DeleteJob}
    assert set(get_args(Verb)) == tried | {
        DecideJob,
        LocateGuest,
        FindControlPlane,
        ReadPrivileges,
        RunStep,
        DescribeTracing,
    }


def test_perform_runs_a_step_and_describes_tracers(tmp_path):
    found = perform(step("uname"), jobs_dir=tmp_path)
    assert found.command_results[0].output == "Linux\n"
    assert set(perform(DescribeTracing(), jobs_dir=tmp_path).tracers) <= {"bpftrace", "bcc", "tracefs"}


def test_importing_it_stays_light():
    code = (
        "import nanny_ops.machine.dispatch.perform, sys;"
        "print(open('/proc/self/status').read().split('VmRSS:')[1].split()[0]);"
        "print(*{name.partition('.')[0] for name in sys.modules})"
    )
    size, modules = run([sys.executable, "-c", code], timeout=TIME_LIMIT).stdout.decode().splitlines()
    assert int(size) < 40 * 1024, "KiB resident"
    heavy = {"fastapi", "starlette", "uvicorn", "sqlalchemy", "pydantic", "structlog", "cryptography", "asyncio"}
    assert not heavy & set(modules.split())
