"""Run checks of ports and pages in the network of this node or of one of its containers."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

import nanny_ops
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import network_probe
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.network_probe import Checked, NetworkCheck
from nanny_ops.machine.run import run
from nanny_ops.protocol.text.redaction import masked_end

#: Extra seconds for the program that runs the checks.
MARGIN = 10


def check(context: JobContext, checks: list[NetworkCheck]) -> list[Checked]:
    """Run checks in the network of a job's target; for a container, one Python process of this node does that.

    Raises MachineError, StepFailed.
    """
    if context.job.vmid is None or not checks:
        return network_probe.run_all(checks)
    return run_in_network(_pid(context), checks)


def run_in_network(pid: int, checks: list[NetworkCheck]) -> list[Checked]:
    """Run checks in the network namespace of a process. Raises MachineError."""
    seconds = 2 * sum(check.seconds for check in checks)  # the last read of a stream begins within its time
    output = _python(pid, ["-P", "-m", network_probe.__name__], seconds, network_probe.encode(checks))
    results = network_probe.decode(output, len(checks))
    if results is None:
        raise MachineError("The check in the container's network returned no result.")
    return results


def run_python(context: JobContext, arguments: Sequence[str], seconds: int) -> bytes:
    """Run this node's Python in the network of the node or container, and return its output.

    Raises MachineError, StepFailed.
    """
    return _python(None if context.job.vmid is None else _pid(context), arguments, seconds)


def _pid(context: JobContext) -> int:
    if pid := int(context.pve.status().get("pid") or 0) if context.pve else 0:
        return pid
    raise MachineError("The container's network cannot be entered: Proxmox VE does not report its process ID.")


def _python(pid: int | None, arguments: Sequence[str], seconds: int, stdin: bytes = b"") -> bytes:
    entry = [] if pid is None else ["nsenter", f"--net=/proc/{pid}/ns/net", "--"]
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": str(Path(nanny_ops.__file__).parents[1])}
    words = [*entry, sys.executable, *arguments]
    result = run(words, stdin=stdin, timeout=seconds + MARGIN, env=environment, cwd=os.sep, cap=1 << 20)
    if result.exit_code != 0:
        why = masked_end(result.stderr.strip(), 200).decode("utf-8", "replace") or "The probe timed out."
        raise MachineError(f"A probe could not run in the target's network. {why}")
    return result.stdout
