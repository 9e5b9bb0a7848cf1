"""Whole patch jobs on the guest with Docker, in this process and with quick waits."""

import hashlib
import os
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from nanny_ops.lab.lab import ADMIN_TOKEN
from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.interface.verbs import Job, JobResult, ProxmoxAccess, ScriptJob
from nanny_ops.machine.jobs import job as jobs
from nanny_ops.machine.launch import job_store
from nanny_ops.machine.procedure import access
from nanny_ops.machine.supervisor import Supervisor
from nanny_ops.protocol.application import ImagePlan
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.probe import Probe
from tests.fakes.quick_pace import quick_pace
from tests.support.docker_lab import DockerGuest

REGISTRY = "127.0.0.1:5000"
STAYS = "exec sleep 99999"
PLAN = Plan(protect="require-snapshot", probes=[Probe(kind="services")])


def service(name: str, image: str = "", *more: str) -> str:
    """Return a service of a Compose file; without a network it starts seconds sooner."""
    fields = {"image": f"{REGISTRY}/{image or name}:latest", "network_mode": "none", "restart": "unless-stopped"}
    fields |= dict(line.split(": ", 1) for line in more)
    return f"  {name}:\n" + "".join(f"    {key}: {value}\n" for key, value in fields.items())


def compose(*services: str) -> str:
    return "services:\n" + "".join(services)


def order(guest: DockerGuest, script: str = "echo '[]'", plan: Plan = PLAN, **images: Any) -> ScriptJob:
    """Return a patch that updates images."""
    text = f"#!/bin/sh\n{script}\n".encode()
    return ScriptJob(
        job_id=f"op-{os.urandom(4).hex()}",
        vmid=guest.vmid,
        script=text,
        sha256=hashlib.sha256(text).hexdigest(),
        argv=[],
        timeout_seconds=500,
        dry_run=False,
        output_cap=1 << 20,
        plan=plan,
        images=replace(ImagePlan(update=True, portainer_stacks=True), **images),
    )


@dataclass(frozen=True)
class Node:
    """The jobs of the guest's node."""

    guest: DockerGuest
    jobs_dir: Path

    def __post_init__(self) -> None:
        lab = self.guest.lab
        token = f"{ADMIN_TOKEN}={lab.tokens[ADMIN_TOKEN].secret}"
        found = ProxmoxAccess(url=lab.nodes[0].url, token=token, ca_file=str(lab.ca_file))
        access.write(self.jobs_dir, access.JobAccess(access=found, node=lab.nodes[0].name))

    def run(self, job: Job, pace: float = 20) -> JobResult:
        """Run a job to its end, or take it up after its supervisor was killed."""
        jobs.start(self.jobs_dir, job, launch=lambda *_: None)
        directory = self.jobs_dir / job.job_id
        with job_store.supervised(directory) as alone:
            assert alone
            environ = dict(self.guest.target.environ)
            Supervisor(directory, environ, job_store.seal(job), pace=quick_pace(pace)).supervise()
        result = jobs.get_state(self.jobs_dir, job.job_id).result
        assert result is not None
        return result

    def patch(self, script: str = "echo '[]'", plan: Plan = PLAN, **images: Any) -> JobResult:
        return self.run(order(self.guest, script, plan, **images))

    def containers(self) -> dict[str, tuple[str, str]]:
        """Return the ID and state of each container."""
        lines = self.guest.sh("docker ps --all --format '{{.Names}} {{.ID}} {{.State}}'").splitlines()
        return {name: (number, state) for name, number, state in map(str.split, lines)}

    def log(self, container: str) -> str:
        return self.guest.sh(f"docker logs --tail 1 {container} 2>&1")


def report(result: JobResult) -> PatchReport:
    assert result.report is not None
    return result.report


def whys(result: JobResult) -> dict[str, str]:
    """Return why each service was left; empty for one that was updated."""
    return {item.service: item.why for item in report(result).images}
