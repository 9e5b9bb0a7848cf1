"""Turn measures and verdicts into the answer that an operator reads."""

import re
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace

from nanny_ops.diagnosis.history import NO_CHANGES, History
from nanny_ops.diagnosis.measure import Values, printable
from nanny_ops.diagnosis.probes import PROBES
from nanny_ops.diagnosis.verdict import Verdict
from nanny_ops.protocol.diagnosis import Cause, Diagnosis, PlanStep, StepResults, TimelineEntry
from nanny_ops.protocol.logic.opinion import NO_CAUSE, NO_CHECKS
from nanny_ops.protocol.logic.timeline import LEAD, LEAD_PLAN, with_timeline

MAX_CAUSES = 6
MAX_EXAMPLES = 3
MAX_LEADS = 5
_RETRY = "Investigate again while the problem occurs, and name the affected service, port or path."
#: What no probe reads, however many checks have run.
_NEVER_EXAMINED = (
    "the settings and data inside applications, forms and pages behind a login, clients and other machines"
)

#: Probes whose matches add little to another that quotes the same line.
_ECHOES = {"service_change", "state_change", "followed_service", "access"}
#: The fields with which such a match adds something all the same.
_NEWS = ("fault", "error_end", "unmapped")


@dataclass(frozen=True, kw_only=True)
class Findings:
    """What a pass of the probes and rules found; ``gaps`` pairs an unchecked subject with the reason."""

    measures: dict[str, list[Values]]
    verdicts: list[Verdict]
    causes: list[Verdict]
    gaps: list[tuple[str, str]]
    #: Matches that may be intended or unrelated to the question.
    observations: Sequence[Verdict] = ()
    timeline: Sequence[TimelineEntry] = ()
    changes: History = NO_CHANGES
    #: Why readings that the probes needed are lacking.
    lacked: Sequence[str] = ()
    working: Sequence[str] = ()

    def to_diagnosis(self, history: Sequence[StepResults], partial: str = "") -> Diagnosis:
        """Return the answer, with the traces of the history as further evidence."""
        traces = [trace for step in history for trace in step.ebpf_results]
        failed = [(f"trace {printable(trace.name)}", trace.error or "failed") for trace in traces if not trace.success]
        healthy, gaps = self._healthy(), [*self.gaps, *self._inconclusive(), *failed]
        answer = self._found() if self.causes else self._nothing_found(len(healthy), partial)
        limit = partial or answer.partial
        answer = replace(
            answer,
            ebpf_evidence="\n".join(printable(f"{trace.name}: {trace.summary}") for trace in traces if trace.success),
            healthy=healthy,
            working=list(self.working),
            unchecked=_by_reason(gaps),
            unchecked_count=len(dict(gaps)),
            partial=limit or self._lack(),
            only_lacks_readings=bool(self.lacked) and not limit,
            leads=[self._as_lead(verdict) for verdict in self._leads()[:MAX_LEADS]],
        )
        entries = [*self.timeline, *self.changes.timeline([(cause.to_cause(), cause.values) for cause in self.causes])]
        return with_timeline(answer, [replace(entry, text=printable(entry.text)) for entry in entries])

    def _lack(self) -> str:
        reasons = list(dict.fromkeys(printable(reason).rstrip(".") for reason in self.lacked))[:MAX_EXAMPLES]
        return f"Some readings are lacking, so a cause may be missed: {'; '.join(reasons)}." if reasons else ""

    def _leads(self) -> list[Verdict]:
        """Return the observations, without those that add nothing to a cause or to the same line with its change."""
        minor = {"log_message", "edited_file"} if self.causes else set()
        if any(cause.rule.probe == "regression" for cause in self.causes):
            minor.add("used_updates")
        changes = [match.values for match in (*self.causes, *self.observations) if "change" in match.values]
        told = {values["error"] for values in changes if values.get("error")}
        leads = [
            lead
            for lead in self.observations
            if lead.rule.probe not in minor and ("change" in lead.values or lead.values.get("error") not in told)
        ]
        return _without_echoes(leads, self.causes)

    def _as_lead(self, verdict: Verdict) -> Cause:
        """Return a match without actions, since nothing shows that it is the cause."""
        cause = self.changes.explain(verdict.to_cause(), verdict.values)
        return replace(
            cause, confidence="Low", plan=[PlanStep(text=step.text, is_aside=step.is_aside) for step in cause.plan]
        )

    def _found(self) -> Diagnosis:
        distinct = _without_echoes(self.causes)[:MAX_CAUSES]
        causes = [self.changes.explain(self._with_effects(verdict), verdict.values) for verdict in distinct]
        return Diagnosis(
            root_cause=" Also: ".join(_sentence(cause.title) for cause in causes[:MAX_EXAMPLES]),
            resolution_plan=_plan(causes[0]),
            confidence=causes[0].confidence,
            causes=causes,
        )

    def _with_effects(self, verdict: Verdict) -> Cause:
        """Keep matches of other probes that a cause outranks, in case they are a separate problem."""
        beaten = [other for other in self.verdicts if other.margin >= 0 and verdict.beats(other)]
        # A followed service only repeats the line that the cause quotes.
        beaten = [other for other in beaten if other.rule.probe != "followed_service"]
        beaten = [other for other in beaten if other.rule.probe != "service" or not _same_line(other, verdict)]
        effects = [other.render(other.rule.title) for other in beaten if other.rule.probe != verdict.rule.probe]
        cause = verdict.to_cause()
        return replace(cause, evidence=cause.evidence + [f"Possible effect: {effect}" for effect in effects])

    def _nothing_found(self, checked: int, partial: str) -> Diagnosis:
        skipped = len(dict(self.gaps))
        reasons = Counter(reason for _, reason in self.gaps).most_common(1)
        reason = printable(reasons[0][0]) if reasons else "no rule applies"
        if skipped > 2 * checked or not checked:
            message = _sentence(f"{NO_CHECKS}: {reason}")
            return Diagnosis(
                root_cause=message,
                partial=message,
                resolution_plan="Resolve what prevents the checks, then investigate again.",
                confidence="Low",
            )
        harmless = [verdict.to_cause() for verdict in self.verdicts if verdict.rule.harmless and verdict.margin >= 0]
        leads = [self._as_lead(verdict) for verdict in self._leads()[:MAX_EXAMPLES]]
        sentences = [NO_CAUSE]
        if skipped > checked:
            sentences.append(f"Many checks could not run: {reason}")
        sentences += [*(cause.title for cause in harmless), "That does not show that the application works"]
        sentences += [f"{LEAD} {lead.title}" for lead in leads]
        plan = [_plan(harmless[0])] if harmless and not leads else [_RETRY]
        unread = ", ".join(dict(self.gaps))
        partly = f" Not or only partly checked: {unread}." if unread else ""
        plan.append(f"Not looked at: {_NEVER_EXAMINED}.{partly}")
        return Diagnosis(
            root_cause=" ".join(map(_sentence, sentences)),
            resolution_plan="\n".join(plan) + (LEAD_PLAN + _plan(leads[0]) if leads else ""),
            confidence="Low" if partial or self.lacked or skipped > checked else "Medium",
        )

    def _faulty(self) -> set[str]:
        return {PROBES[v.rule.probe].subject for v in self.verdicts if v.margin >= 0 and not v.rule.harmless}

    def _inconclusive(self) -> list[tuple[str, str]]:
        """Return the subject and the description of each measure that is not normal, though no rule reports it."""
        found = ((PROBES[name], row) for name, rows in self.measures.items() for row in rows)
        unclear = [
            (probe.subject, probe.render(probe.normal, row)) for probe, row in found if probe.is_inconclusive(row)
        ]
        return [(subject, text) for subject, text in unclear if subject not in self._faulty()]

    def _healthy(self) -> list[str]:
        """Describe each subject that was checked completely and matched no rule."""
        failing = {
            PROBES[name].subject for name, rows in self.measures.items() if any(map(PROBES[name].is_failure, rows))
        }
        excluded = self._faulty() | failing | dict([*self.gaps, *self._inconclusive()]).keys()
        lines: dict[str, list[str]] = {}
        for name, rows in self.measures.items():
            probe = PROBES[name]
            verdicts = [verdict for verdict in self.verdicts if verdict.rule.probe == name]
            notes = [verdict.render(verdict.rule.title) for verdict in verdicts if verdict.margin >= 0]
            notes += [objection for verdict in verdicts for objection in verdict.objections]
            examples = [probe.render(probe.normal, row) for row in rows[:MAX_EXAMPLES] if probe.normal]
            text = "; ".join(dict.fromkeys(examples + notes[:MAX_EXAMPLES])) or probe.absent
            if text and probe.subject not in excluded:
                lines.setdefault(probe.subject, []).append(text)
        return [f"{subject}: {'; '.join(texts)}" for subject, texts in lines.items()]


def _without_echoes(verdicts: Sequence[Verdict], told: Sequence[Verdict] = ()) -> list[Verdict]:
    """Tell each line of a log once, although several probes and services find it."""
    kept: list[Verdict] = []
    for verdict in verdicts:
        echoes = verdict.rule.probe in _ECHOES and not any(map(verdict.values.get, _NEWS))
        if not echoes or not any(_same_line(verdict, other) for other in (*told, *kept)):
            kept.append(verdict)
    return kept


def _same_line(one: Verdict, other: Verdict) -> bool:
    """Compare without the times, process numbers and files that precede a message, and the request that follows it."""
    texts = (str(each.values.get("error") or each.values.get("message") or "") for each in (one, other))
    short, long = sorted((re.sub(r"\d+#\d+: (\*\d+ )?|\.\.\.$|, client: .*", "", text) for text in texts), key=len)
    return len(short) > 20 and short in long


def _sentence(text: str) -> str:
    return text if text.endswith(".") else f"{text}."


def _plan(cause: Cause) -> str:
    return "\n".join(f"{number}. {step.text}" for number, step in enumerate(cause.plan, 1))


def _by_reason(gaps: list[tuple[str, str]]) -> list[str]:
    subjects: dict[str, list[str]] = {}
    for subject, reason in dict.fromkeys(gaps):
        subjects.setdefault(printable(reason), []).append(subject)
    return [f"{', '.join(names)}: {reason}" for reason, names in subjects.items()]
