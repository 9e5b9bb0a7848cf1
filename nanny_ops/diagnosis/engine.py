"""Investigate by rules: derive the next step or the diagnosis from the results so far, without state or I/O."""

import dataclasses
import functools
import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from nanny_ops.diagnosis.findings import Findings
from nanny_ops.diagnosis.history import NO_CHANGES, History, read_history
from nanny_ops.diagnosis.measure import Probe, Value, Values, printable
from nanny_ops.diagnosis.probes import PROBES, SOURCES, what_changed
from nanny_ops.diagnosis.rule import Rule
from nanny_ops.diagnosis.sources import last_good_state
from nanny_ops.diagnosis.survey import PAUSE, Pending, Survey
from nanny_ops.diagnosis.topics import names_only_an_error, topics_in
from nanny_ops.diagnosis.verdict import Verdict, evaluate, rank, unconfirmed
from nanny_ops.protocol.diagnosis import (
    Diagnosis,
    DiagnosticCommand,
    DiagnosticStep,
    Scope,
    StepResults,
    TraceRequest,
)

MAX_STEPS = 7
#: Further steps after a command has timed out, in which probes ask again.
SPARE_STEPS = 2
#: Maximum commands in a step; the rest waits for the next one.
MAX_COMMANDS = 96
MAX_TRACES = 2
TRACE_SECONDS = 3
#: Measures of each probe that a model is given.
MAX_CONTEXT_ROWS = 8


def next_step(
    question: str, scope: Scope, history: Sequence[StepResults], rules: Sequence[Rule]
) -> DiagnosticStep | Diagnosis:
    """Return what to run next, or the diagnosis once the probes have what they need."""
    timed_out = any(result.status == "timeout" for step in history for result in step.command_results)
    steps = MAX_STEPS + (SPARE_STEPS if timed_out else 0)
    if len(history) >= steps:
        return conclude(question, scope, history, rules)
    survey = Survey(question, scope, history)
    findings = examine(survey, rules)
    commands = list(survey.requests.values())[: MAX_COMMANDS - 1]
    # Traces come last, since compiling them would distort the counters that probes read.
    traces = [] if commands and len(history) < steps - 1 else _traces(findings.causes, scope, history)
    if not commands and not traces:
        return findings.to_diagnosis(history)
    subjects = dict.fromkeys([command.description for command in commands] + [trace.description for trace in traces])
    if survey.needs_pause:
        pause = DiagnosticCommand(id=f"pause-{len(history) + 1}", command=PAUSE, description="time between readings")
        commands.append(pause if scope.type == "node" else dataclasses.replace(pause, on="node"))
    return DiagnosticStep(reasoning=f"Checking {', '.join(subjects)}.", commands=commands, ebpf_programs=traces)


def conclude(
    question: str, scope: Scope, history: Sequence[StepResults], rules: Sequence[Rule], partial: str = ""
) -> Diagnosis:
    """Return the diagnosis from the results so far; ``partial`` names the limit that ended the investigation."""
    return examine(Survey(question, scope, history, final=True), rules).to_diagnosis(history, partial)


def measures(question: str, scope: Scope, history: Sequence[StepResults], rules: Sequence[Rule]) -> dict[str, Any]:
    """Return the measures by probe as JSON values, suspicious ones first; units are bytes, seconds and fractions."""
    findings = examine(Survey(question, scope, history, final=True), rules)
    suspicious = [verdict.values for verdict in findings.verdicts]
    return {
        name: [
            {key: value for key, value in row.items() if value not in (None, "")}
            for row in sorted(rows, key=lambda row: row not in suspicious)[:MAX_CONTEXT_ROWS]
        ]
        for name, rows in findings.measures.items()
        if rows
    }


def examine(survey: Survey, rules: Sequence[Rule]) -> Findings:
    """Run the probes of the applicable rules, most relevant to the question first, and evaluate their measures."""
    rules = sorted((rule for rule in rules if _applies(rule, survey)), key=lambda rule: -survey.mentions(rule.words))
    for survey.subject, source in SOURCES.items():
        with suppress(Pending), survey.part():
            source(survey)
    rows = {name: _read(PROBES[name], survey) for name in dict.fromkeys(rule.probe for rule in rules)}
    verdicts = evaluate(rules, rows)
    doubtful = unconfirmed(verdicts, lambda rule: _is_about(rule, survey))
    relevance = functools.partial(_relevance, survey=survey)
    if names_only_an_error(survey.question):
        doubtful += [verdict for verdict in verdicts if verdict.rule.only_slows and relevance(verdict) < 2]
    causes = rank([verdict for verdict in verdicts if verdict not in doubtful], relevance)
    observations = [verdict for verdict in rank(verdicts, relevance) if verdict in doubtful]
    observations.sort(key=lambda verdict: _is_elsewhere(verdict, survey))
    changes = _changes(survey)
    noted = dict(survey.gaps)
    survey.gaps += [(subject, output.failure) for subject, output in survey.lacked if subject not in noted]
    return Findings(
        measures=rows,
        verdicts=verdicts,
        causes=causes,
        observations=observations,
        gaps=survey.gaps,
        timeline=survey.timeline,
        changes=changes,
        working=_working(survey) if "state_change" in rows else (),
        # A probe shortens the time limit of a search that it can do without.
        lacked=[output.failure for _, output in survey.lacked if not output.command.startswith("timeout ")],
    )


def _working(survey: Survey) -> list[str]:
    with suppress(Pending):
        return last_good_state.serving(survey)
    return []


def _changes(survey: Survey) -> History:
    survey.subject = what_changed.SUBJECT
    with suppress(Pending), survey.part():
        return read_history(survey)
    return NO_CHANGES


def _applies(rule: Rule, survey: Survey) -> bool:
    on_target = survey.scope.type in rule.targets and survey.scope.type in PROBES[rule.probe].targets
    return on_target and (not rule.on_request or _is_about(rule, survey) or survey.mentions(rule.words) > 0)


def _is_about(rule: Rule, survey: Survey) -> bool:
    return not topics_in(survey.question).isdisjoint(rule.about)


def _relevance(verdict: Verdict, survey: Survey) -> int:
    """Return 2 for a finding about a thing that the question names, 1 for one on its topic, and else 0."""
    names = [str(verdict.values.get(key) or "").removesuffix(".service") for key in ("unit", "mount", "port", "guest")]
    if verdict.values.get("named") or survey.mentions(name for name in names if len(name) > 1):
        return 2
    topics = topics_in(", ".join(verdict.rule.words).lower()).union(verdict.rule.about)
    return int(bool(topics & topics_in(survey.question)))


def _is_elsewhere(verdict: Verdict, survey: Survey) -> bool:
    """Return whether a match is about a service that, by its own measure, the question is not about."""
    return (
        verdict.values.get("concerned") is False and not verdict.values.get("named") and _relevance(verdict, survey) < 2
    )


def _read(probe: Probe, survey: Survey) -> list[Values]:
    """Return the measures that a probe yields before it ends, fails or has to wait."""
    survey.subject = probe.subject
    rows = []
    with suppress(Pending), survey.part():
        for measure in probe.read(survey):
            row = {name: _checked(getattr(measure, name), kind) for name, kind in probe.fields.items()}
            rows.append(row)
    # Unknown is not normal.
    reasons = [reason for subject, reason in survey.gaps if subject in probe.relies_on]
    described = re.findall(r"\{(\w+)\}", probe.normal)
    unknown = [name for name in described if any(row[name] in {None, ""} for row in rows)]
    if reasons:
        survey.skip(reasons[0])
    elif unknown and probe.subject not in dict(survey.gaps):
        survey.skip(f"not measured: {', '.join(unknown)}")
    return rows


def _checked(value: Any, kind: str) -> Value:
    if value is None:
        return None
    if kind == "text":
        return printable(str(value))
    if not isinstance(value, int | float) or not abs(value) < 2**64:
        raise ValueError(value)
    return round(value, 4) if isinstance(value, float) else value


def _traces(causes: Sequence[Verdict], scope: Scope, history: Sequence[StepResults]) -> list[TraceRequest]:
    # The node's kernel cannot trace inside a virtual machine.
    if scope.type == "vm" or any(step.ebpf_results or not step.command_results for step in history):
        return []
    names = list(dict.fromkeys(cause.rule.trace for cause in causes if cause.rule.trace))[:MAX_TRACES]
    return [TraceRequest(name=name, duration=TRACE_SECONDS, description=name.replace("_", " ")) for name in names]
