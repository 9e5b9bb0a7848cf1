"""Check the health of a target before and after a change, and after a rollback, with the same probes.

A probe that passed before the change and cannot run after it counts as unhealthy, except ``services``, which the
package ``health`` judges. One that failed before is not blamed on the change, and one that could not run before leaves
the target's health unknown. All probes that run inside the target share one call.
"""

from collections.abc import Sequence
from urllib.parse import urlsplit

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import probe_checks, target_network, target_query
from nanny_ops.machine.procedure.health.watcher import Watcher
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import Stage
from nanny_ops.machine.procedure.network_probe import NetworkCheck
from nanny_ops.machine.procedure.probe_checks import Health
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol.logic.health import SERVICES, newly_failing
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.patch_report import ProbeResult
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.text.plural import counted

#: Attempts until the probes must pass after a change, and seconds between them.
TRIES, PAUSE = 4, 5.0
_LOCAL = {"localhost", "127.0.0.1", "::1"}


def run_probes(context: JobContext, stage: Stage, watcher: Watcher | None = None) -> list[ProbeResult]:
    """Run all probes once, and record the target's own pages that they have seen; ``watcher`` is that of the stage."""
    probes, watcher = context.plan.probes, watcher or Watcher(context, stage)
    pages: list[str] = []
    inside = [number for number, probe in enumerate(probes) if probe.kind != SERVICES and _runs_inside(context, probe)]
    queries = [probe_checks.build_query(probes[number]) for number in inside]
    answers = target_query.run_queries(context.target, [*queries, *watcher.queries()])
    watcher.see(answers[len(queries) :])
    health = {number: watcher.health for number, probe in enumerate(probes) if probe.kind == SERVICES}
    for number, first_answer in zip(inside, answers, strict=False):
        fallback = probe_checks.fallback_query(probes[number], first_answer)
        (answer,) = target_query.run_queries(context.target, [fallback]) if fallback else (first_answer,)
        if probes[number].kind == "http":
            pages.append(probe_checks.page_row(probes[number], answer.code, answer.output))
        health[number] = probe_checks.evaluate(probes[number], answer)
    near = {n: check for n, probe in enumerate(probes) if n not in health and (check := _local_check(probe))}
    health |= _check_inside(context, near, pages)
    for number, probe in enumerate(probes):
        if number not in health:
            health[number] = probe_checks.from_error(_network_check(probe)().problem)
    if any(pages):
        _remember_pages(context, stage, pages)
    return [_to_result(probe, stage, health[number]) for number, probe in enumerate(probes)]


def _remember_pages(context: JobContext, stage: Stage, pages: list[str]) -> None:
    if stage == "before":
        context.remember(pages_before=pages)
    elif stage == "after":
        context.remember(pages_after=pages)
    else:
        context.remember(pages_after_rollback=pages)


def baseline(context: JobContext) -> str:
    """Run all probes before the change and record the results and the running services.

    Raises OSError, and StepFailed if the order is cancelled.
    """
    results = run_probes(context, "before")
    for _ in range(TRIES - 1):
        if not any(result.name == SERVICES and result.healthy is None for result in results):
            break
        context.wait(PAUSE)
        results = run_probes(context, "before")
    context.probes += results
    unhealthy = [result.name for result in results if result.healthy is False]
    unread = {result.name: result.reason for result in results if result.healthy is None}
    context.journal.note(unhealthy_before=unhealthy, unread_before=unread)
    sentences = []
    if unhealthy:
        sentences.append(f"Not healthy before the change: {', '.join(unhealthy)}.")
    if unread:
        sentences.append(f"Could not run before the change: {', '.join(unread)}.")
    return " ".join(sentences) or f"{counted(len(results), 'probe is', 'probes are')} healthy."


def run_until_healthy(context: JobContext, stage: Stage, *, check_cancelled: bool = True) -> list[ProbeResult]:
    """Watch the services, and then run the other probes until none fails that passed before; return the last results.

    They get :data:`TRIES` attempts. Raises StepFailed if the order is cancelled.
    """
    wait = context.wait if check_cancelled else context.pace.sleep
    watcher = Watcher(context, stage)
    results = run_probes(context, stage, watcher)
    if watcher.follow(wait):
        results = run_probes(context, stage, watcher)
    for _ in range(TRIES - 1):
        failing = newly_unhealthy(context, results)
        if not failing or any(result.name == SERVICES for result in failing):
            break
        wait(PAUSE)
        results = run_probes(context, stage, watcher)
    context.probes += results
    return results


def newly_unhealthy(context: JobContext, results: Sequence[ProbeResult]) -> list[ProbeResult]:
    """Return the probes of a job that passed before its change, and fail now."""
    return newly_failing(results, not_passed_before(context))


def not_passed_before(context: JobContext) -> list[str]:
    """Return the names of the probes that failed or could not run before the change."""
    facts = context.journal.facts
    return [*facts.unhealthy_before, *facts.unread_before]


def unproven(context: JobContext) -> list[str]:
    """Return the probes besides ``services`` that could not run before the change, and have not passed since."""
    passed = {result.name for result in context.probes if result.stage == "after" and result.healthy}
    return [name for name in context.journal.facts.unread_before if name != SERVICES and name not in passed]


def display_name(probe: Probe) -> str:
    """Return the name of a probe for reports."""
    match probe.kind:
        case "unit" | "check":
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


def _to_result(probe: Probe, stage: Stage, health: Health) -> ProbeResult:
    healthy, reason = health
    return ProbeResult(name=display_name(probe), stage=stage, healthy=healthy, reason=plain(reason)[:4096])


def is_local(probe: Probe) -> bool:
    """Return whether a port or page belongs to the target itself and must be checked from inside it."""
    if probe.kind == "tcp":
        return not probe.host
    try:
        return urlsplit(probe_checks.url(probe)).hostname in _LOCAL
    except ValueError:  # brackets that are not closed
        return False


def _runs_inside(context: JobContext, probe: Probe) -> bool:
    """Return whether a probe needs a program in the target; for a VM, that is the only way into its network."""
    if probe.kind not in ("tcp", "http"):
        return True
    return context.job.vmid is not None and context.job.guest == "qemu" and is_local(probe)


def _network_check(probe: Probe) -> NetworkCheck:
    if probe.kind == "tcp":
        return NetworkCheck(host=probe.host or "127.0.0.1", port=probe.port, seconds=probe.timeout_seconds)
    return NetworkCheck(
        url=probe_checks.url(probe), status=probe.status, body=probe.body, seconds=probe.timeout_seconds
    )


def _local_check(probe: Probe) -> NetworkCheck | None:
    return _network_check(probe) if is_local(probe) else None


def _check_inside(context: JobContext, checks: dict[int, NetworkCheck], pages: list[str]) -> dict[int, Health]:
    """Check a target's own ports and pages, and add the rows of the pages to ``pages``."""
    try:
        results = target_network.check(context, list(checks.values()))
    except (MachineError, StepFailed) as error:
        return dict.fromkeys(checks, probe_checks.unknown(str(error)))
    pages += [result.page for result in results]
    return {number: probe_checks.from_error(result.problem) for number, result in zip(checks, results, strict=True)}
