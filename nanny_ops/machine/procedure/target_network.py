"""Run checks of ports and pages in the network of this node or of one of its containers."""

import os
import sys
from pathlib import Path

import nanny_ops
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import network_probe
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck
from nanny_ops.machine.run import run

#: Extra seconds for the program that runs the checks.
MARGIN = 10


def check(context: JobContext, checks: list[NetworkCheck]) -> list[Checked]:
    """Run checks in the network of a job's target; for a container, one Python process of this node does that.

    Raises MachineError, StepFailed.
    """
    if context.job.vmid is None or not checks:
        return [one() for one in checks]
    if pid := int(context.pve.status().get("pid") or 0) if context.pve else 0:
        return run_in_network(pid, checks)
    raise MachineError("The container's network cannot be entered: Proxmox VE does not report its process ID.")


def run_in_network(pid: int, checks: list[NetworkCheck]) -> list[Checked]:
    """Run checks in the network namespace of a process. Raises MachineError."""
    words = ["nsenter", f"--net=/proc/{pid}/ns/net", "--", sys.executable, "-P", "-m", network_probe.__name__]
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": str(Path(nanny_ops.__file__).parents[1])}
    seconds = sum(check.seconds for check in checks) + MARGIN
    result = run(words, stdin=network_probe.encode(checks), timeout=seconds, env=environment, cwd=os.sep, cap=1 << 20)
    results = network_probe.decode(result.stdout, len(checks))
    if results is None:
        why = result.stderr.decode("utf-8", "replace").strip()[-200:]
        raise MachineError(f"The check in the container's network returned no result. {why}".strip())
    return results
