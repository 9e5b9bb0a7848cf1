"""Check the health of a target before and after a change, and after a rollback, with the same probes.

An unknown result counts as unhealthy. A probe that failed before the change is not blamed on it. All probes that run
inside the target share one call.
"""

import os
import sys
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import urlsplit

import nanny_ops
from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import network_probe, probe_checks, target_query
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.network_probe import NetworkCheck
from nanny_ops.machine.procedure.probe_checks import Health
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.machine.run import run
from nanny_ops.protocol.package_list import plain
from nanny_ops.protocol.patch_report import ProbeResult
from nanny_ops.protocol.plural import counted
from nanny_ops.protocol.probe import Probe

#: Attempts until a target must be healthy after a change, and seconds between them.
TRIES, PAUSE = 4, 5.0
#: Extra seconds for the program that runs the checks.
MARGIN = 10
_LOCAL = {"localhost", "127.0.0.1", "::1"}


def run_probes(context: JobContext, stage: str) -> list[ProbeResult]:
    """Run all probes once."""
    probes = context.plan.probes
    health: dict[int, Health] = {}
    inside = [number for number, probe in enumerate(probes) if _runs_inside(context, probe)]
    answers = target_query.run_queries(context.target, [probe_checks.build_query(probes[number]) for number in inside])
    for number, answer in zip(inside, answers, strict=True):
        if probes[number].kind == "services" and stage == "before":
            serving = probe_checks.parse_services(answer)
            enabled = probe_checks.parse_boot_services(answer)
            context.journal.note(serving=None if serving is None else sorted(serving), boot_services=enabled)
        health[number] = probe_checks.evaluate(probes[number], answer, context.journal.facts.get("serving"))
    near = {n: check for n, probe in enumerate(probes) if n not in health and (check := _local_check(probe))}
    health |= _check_inside(context, near)
    for number, probe in enumerate(probes):
        if number not in health:
            health[number] = probe_checks.from_error(_network_check(probe)())
    return [_to_result(probe, stage, health[number]) for number, probe in enumerate(probes)]


def baseline(context: JobContext) -> str:
    """Run all probes before the change and record the results and the running services. Raises OSError."""
    results = run_probes(context, "before")
    context.probes += results
    unhealthy = [result.name for result in results if not result.healthy]
    context.journal.note(ill=unhealthy)
    return (
        f"Not healthy before the change: {', '.join(unhealthy)}."
        if unhealthy
        else f"{counted(len(results), 'probe is', 'probes are')} healthy."
    )


def run_until_healthy(context: JobContext, stage: str, *, check_cancelled: bool = True) -> list[ProbeResult]:
    """Run the probes, at most :data:`TRIES` times, until none fails that passed before; return the last results.

    Raises StepFailed if the order is cancelled.
    """
    results: list[ProbeResult] = []
    for left in range(TRIES - 1, -1, -1):
        results = run_probes(context, stage)
        if not newly_unhealthy(context, results) or not left:
            break
        if check_cancelled:
            context.wait(PAUSE)
        else:
            context.pace.sleep(PAUSE)
    context.probes += results
    return results


def newly_unhealthy(context: JobContext, results: Sequence[ProbeResult]) -> list[ProbeResult]:
    """Return the probes that fail now and passed before the change."""
    before = set(context.journal.facts.get("ill") or [])
    return [result for result in results if not result.healthy and result.name not in before]


def display_name(probe: Probe) -> str:
    """Return the name of a probe for reports."""
    match probe.kind:
        case "unit":
            words = probe.unit
        case "tcp":
            words = f"{probe.host}:{probe.port}" if probe.host else str(probe.port)
        case "http":
            words = probe_checks.url(probe)
        case "command":
            words = " ".join(probe.argv)
        case _:
            words = ""
    return plain(f"{probe.kind} {words}".strip())[:255]


def _to_result(probe: Probe, stage: str, health: Health) -> ProbeResult:
    healthy, reason = health
    return ProbeResult(name=display_name(probe), stage=stage, healthy=healthy, reason=plain(reason)[:4096])


def _is_local(probe: Probe) -> bool:
    """Return whether a port or page belongs to the target itself and must be checked from inside it."""
    if probe.kind == "tcp":
        return not probe.host
    return urlsplit(probe_checks.url(probe)).hostname in _LOCAL


def _runs_inside(context: JobContext, probe: Probe) -> bool:
    """Return whether a probe needs a program in the target; for a VM, that is the only way into its network."""
    if probe.kind not in ("tcp", "http"):
        return True
    return context.job.vmid is not None and context.job.guest == "qemu" and _is_local(probe)


def _network_check(probe: Probe) -> NetworkCheck:
    if probe.kind == "tcp":
        return NetworkCheck(host=probe.host or "127.0.0.1", port=probe.port, seconds=probe.timeout_seconds)
    return NetworkCheck(
        url=probe_checks.url(probe), status=probe.status, body=probe.body, seconds=probe.timeout_seconds
    )


def _local_check(probe: Probe) -> NetworkCheck | None:
    return _network_check(probe) if _is_local(probe) else None


def _check_inside(context: JobContext, checks: dict[int, NetworkCheck]) -> dict[int, Health]:
    """Check a target's own ports and pages; for a container, by one Python process of this node in its network."""
    if context.job.vmid is None or not checks:
        return {number: probe_checks.from_error(check()) for number, check in checks.items()}
    try:
        pid = int(context.pve.status().get("pid") or 0) if context.pve else 0
        if not pid:
            message = "The container's network cannot be entered: Proxmox VE does not report its process ID."
            return dict.fromkeys(checks, probe_checks.unknown(message))
        problems = _run_in_network(pid, list(checks.values()))
    except (MachineError, StepFailed) as error:
        return dict.fromkeys(checks, probe_checks.unknown(str(error)))
    return dict(zip(checks, map(probe_checks.from_error, problems), strict=True))


def _run_in_network(pid: int, checks: list[NetworkCheck]) -> list[str]:
    """Run checks in the network namespace of a process. Raises ProgramMissing."""
    words = ["nsenter", f"--net=/proc/{pid}/ns/net", "--", sys.executable, "-P", "-m", network_probe.__name__]
    environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "PYTHONPATH": str(Path(nanny_ops.__file__).parents[1])}
    seconds = sum(check.seconds for check in checks) + MARGIN
    result = run(words, stdin=network_probe.encode(checks), timeout=seconds, env=environment, cwd=os.sep, cap=1 << 20)
    return network_probe.decode(result.stdout, len(checks)) or ["The check returned no result."] * len(checks)
