"""The states that a target has lost since its good state: services, ports, pages, answers, checks and probes."""

from collections.abc import Collection
from dataclasses import dataclass, replace
from urllib.parse import urlsplit

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure import probe, probe_checks, target_query
from nanny_ops.machine.procedure.health import abilities, baseline, difference, fetching, sample
from nanny_ops.machine.procedure.health.asking import caller
from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.kinds import user_managers
from nanny_ops.machine.procedure.health.logs.symptoms import QUIET
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.unit import Unit, manager_of
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.regressions import stops
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.symptom import Symptom, bounded, key_of, stamp
from nanny_ops.protocol.probe import Probe
from nanny_ops.protocol.regression import Regression
from nanny_ops.protocol.text.plural import counted

#: Seconds until a new loss is looked at again, so that a restart in passing is none.
SECOND_LOOK = 30
#: Seconds after Docker's start in which a container may end because another one is not up yet.
SETTLED = 600
#: The kinds of findings that count, each with what its subject did before the patch.
_BEFORE = {
    "service": "ran",
    "cluster": "ran",
    "timer": "was active",
    "port": "was open",
    "socket": "was open",
    "page": "worked",
    "answer": "answered",
    "check": "passed",
}


@dataclass(frozen=True)
class States:
    """The result of one look."""

    look: Sample
    symptoms: list[Symptom]
    #: The services that the admin has stopped.
    stopped: set[str]
    #: The subjects and services that are neither lost nor known to work.
    unsettled: set[str]
    unread: list[str]
    #: The times in which servers were asked.
    spans: list[tuple[int, int]]


def read(context: JobContext, period: Period) -> States:
    """Look at the target, and once more if something is newly lost. Raises MachineError, StepFailed."""
    first = _look(context, period)
    known = {one.key for one in period.regressions if one.is_open}
    seen = {one.regression.key for one in first.symptoms}
    if seen <= known:
        return first
    context.wait(SECOND_LOOK)
    second = _look(context, period)
    lasting = [one for one in second.symptoms if one.regression.key in seen | known]
    return replace(second, symptoms=lasting, spans=[*first.spans, *second.spans])


def losses(period: Period, now: Sample, stopped: set[str], unsteady: Collection[tuple[str, str]]) -> list[Finding]:
    """Return what a look has lost, without what the admin has stopped and what a patch has reported itself."""
    before = period.good_state.before
    found = []
    for finding in difference.lost_states(before, now, unsteady):
        item = finding.change.item
        if item.kind not in _BEFORE or item.name in period.told or finding.unit in stopped:
            continue
        if finding.weight == "weak" and item.kind in ("port", "socket"):  # over days, these come and go
            continue
        # A job that has failed had no state to lose; the counts of its runs judge it.
        if abilities.lost(before, now, [item.name]):
            found.append(finding)
    return found


def _look(context: JobContext, period: Period) -> States:
    before, began = period.good_state.before, context.pace.tick()
    now = sample.parse(
        target_query.run_queries(context.target, sample.queries(before, states_only=True)), states_only=True
    )
    if now.served.system != period.system:
        return States(now, [], set(), set(), [], [])
    now = fetching.again(context, Course(before), now, is_carried=period.good_state.is_carried)
    now = replace(now, answers=caller.again(context, Course(before), now))
    stopped = stops.on_purpose(context.target, before, now)
    found = losses(period, now, stopped, baseline.unsteady(context, period.good_state))
    symptoms = [to_symptom(finding, now) for finding in found]
    symptoms += restarted_containers(period, now) + restarted_user_units(period, now)
    failed, unasked = _run_probes(context, period, now)
    lost = {finding.change.item.name for finding in found}
    symptoms += [one for one in failed if one.regression.service not in stopped | lost]
    unasked += [name for name, (code, _) in now.plugins.items() if code not in range(3)]
    unasked += [name for name, answer in now.answers.items() if not answer.steps]
    starting = {name for name, unit in now.units.items() if unit.is_on_its_way}
    unread = [f"The check '{name}' could not run." for name in unasked]
    silent = user_managers.unread(before, now)
    unread += [f"The services of {name} could not be read." for name in sorted(set(map(manager_of, silent)))]
    span = (now.time, now.time + round(context.pace.tick() - began))
    return States(now, symptoms, stopped, {*starting, *lost, *unasked, *silent}, unread, [span])


def to_symptom(finding: Finding, now: Sample) -> Symptom:
    """Return one of the :func:`losses` of a look as a symptom."""
    item = finding.change.item
    unit = now.find(finding.unit)
    ended = unit.ended if unit and not unit.is_up else 0
    regression = Regression(
        key=key_of(item.kind, item.name),
        signal=item.kind,
        subject=item.name,
        service=finding.unit,
        since=stamp(ended or now.time),
        last_at=stamp(now.time),
        text=f"{finding.change.text}.",
        before=f"It {_BEFORE[item.kind]} before the patch.",
        quote=finding.line,
        failures=1,
        is_unsteady=finding.weight == "weak",
    )
    return Symptom(bounded(regression))


def restarted_containers(period: Period, now: Sample) -> list[Symptom]:
    """Return the containers that Docker has restarted lately, and never before the patch; no log has those crashes."""
    engine_started = (now.engine.started or 0) if now.engine else 0
    earliest = max(period.patches[-1].ended, engine_started + SETTLED, now.time - QUIET)
    found = []
    for name, container in now.containers.items():
        old = period.good_state.before.containers.get(name)
        has_crashed = container.restarts >= 2 and container.result != "success" and container.started > earliest
        if old is not None and not old.restarts and has_crashed:
            found.append(_restarted(container, "Docker"))
    return found


def restarted_user_units(period: Period, now: Sample) -> list[Symptom]:
    """Return the same for the services of users, whose crashes the counts of the logs leave out."""
    found = []
    for name, unit in now.units.items():
        old, manager = period.good_state.before.units.get(name), now.units.get(manager_of(name))
        if manager is None or old is None or old.restarts or not old.is_up or not unit.is_alive:
            continue
        is_late = unit.started > max(period.patches[-1].ended, manager.started + SETTLED)
        if is_late and unit.restarts >= 2 and unit.failures >= 2:
            found.append(_restarted(unit, "systemd"))
    return found


def _restarted(unit: Unit, keeper: str) -> Symptom:
    regression = Regression(
        key=key_of("process", unit.name, unit.name),
        signal="process",
        subject=unit.name,
        service=unit.name,
        since=stamp(unit.started),
        last_at=stamp(unit.started),
        text=f"{keeper} restarted {unit.name} {counted(unit.restarts, 'time')}.",
        before="Before the patch, the service needed no restart.",
        failures=unit.restarts,
    )
    return Symptom(bounded(regression))


def _run_probes(context: JobContext, period: Period, now: Sample) -> tuple[list[Symptom], list[str]]:
    """Return the admin's probes that fail, and the names of those that could not run."""
    results = probe.run_probes(replace(context, plan=Plan(probes=period.probes)), "after")
    failed = []
    for planned, result in zip(period.probes, results, strict=True):
        if result.healthy is not False:
            continue
        regression = Regression(
            key=key_of("probe", result.name),
            signal="probe",
            subject=result.name,
            service=_service_of(planned, period.good_state.before),
            since=stamp(now.time),
            last_at=stamp(now.time),
            text=f"The probe '{result.name}' fails: {result.reason}",
            before="The probe passed at the end of the patch.",
            failures=1,
        )
        failed.append(Symptom(bounded(regression)))
    return failed, [result.name for result in results if result.healthy is None]


def _service_of(planned: Probe, before: Sample) -> str:
    """Return the service that a probe asks; empty if that is unknown."""
    if planned.kind == "unit":
        unit = before.find(planned.unit) or before.find(f"{planned.unit}.service")
        return unit.name if unit else ""
    number = planned.port
    if planned.kind == "http":
        url = urlsplit(probe_checks.url(planned))
        number = url.port or (443 if url.scheme == "https" else 80)
    port = before.served.find("port", f"tcp/{number}")
    return port.unit if port and probe.is_local(planned) else ""
