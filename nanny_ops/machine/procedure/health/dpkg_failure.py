"""What is saved when dpkg has stopped: the packages that failed, what they said, and all services that fail with them.

A half-installed target gets one look and no watch, since no later look could make it healthy.
"""

from collections.abc import Iterator, Sequence

import msgspec

from nanny_ops.diagnosis.profile import listed
from nanny_ops.diagnosis.sources import decisive_line, error_causes
from nanny_ops.errors import MachineError
from nanny_ops.machine.packages import note
from nanny_ops.machine.packages.note import FailedPackage
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health import evidence, sample
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import Finding, loss
from nanny_ops.machine.procedure.health.kinds import jobs, next_start
from nanny_ops.machine.procedure.health.kinds import services as services_kind
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.targets.script_run import packages_or_none
from nanny_ops.protocol.patch_report import INSTALLATION, MAX_EVIDENCE, SERVICE_LIST, SavedEvidence, Suspect
from nanny_ops.protocol.text.plural import counted

#: Failing services whose logs are read, and characters of a service's line in the list of all.
MAX_UNITS, MAX_LINE = 8, 220
#: Failures of the machine, which any package would have met.
_OF_MACHINE = f"{error_causes.DISK_FULL}|{error_causes.READ_ONLY}|{error_causes.NO_MEMORY}|{error_causes.DISK_ERROR}"


def record(context: JobContext, stdout: bytes) -> None:
    """Put the packages that failed in a script's output before the other evidence and suspects; it can be repeated.

    Only an updated owner of the file that the error names stays before them.
    """
    notes = note.read(stdout)
    failed = notes.failed
    facts = context.journal.facts
    if not failed:
        return
    versions = {package.name: package.version for package in packages_or_none(stdout) or ()}
    # A version that the script has replaced by the earlier one is in no list of changes.
    versions |= {package.name: package.version for package in notes.left if package.why == "failed"}
    suspects = [
        Suspect(name=one.name, version=one.version or versions.get(one.name, ""), why=INSTALLATION)
        for one in failed
        if not error_causes.says(_OF_MACHINE, one.line)
    ]
    tied = [one for one in facts.suspects if one.name not in {package.name for package in failed}]
    # A package also fails if its service cannot read the file of another one. One with the same version is of the
    # same source, and says nothing new.
    own_versions = {one.version for one in suspects}
    owners = [one for one in tied if one.why == "named" and one.version not in own_versions]
    suspects = [*owners, *suspects, *(one for one in tied if one not in owners)]
    others = [one for one in facts.evidence if one.kind != INSTALLATION]
    context.remember(evidence=_in_order(failed, others)[:MAX_EVIDENCE], suspects=suspects)


def examine(context: JobContext, stdout: bytes) -> str:
    """Look at the services once and record all; return sentences about it, or nothing unless dpkg has stopped."""
    failed = note.read(stdout).failed
    if not failed:
        return ""
    services, said = _look_once(context)
    context.remember(evidence=[evidence.saved("services", SERVICE_LIST, "\n".join(services), ""), *said], suspects=[])
    record(context, stdout)
    return " ".join([f"The installation stopped at {listed([one.name for one in failed], ', ')}.", *services])[:2000]


def _look_once(context: JobContext) -> tuple[list[str], list[SavedEvidence]]:
    """Return a sentence for each service that fails, and what these say."""
    stored = context.journal.facts.baseline
    if stored is None:
        return ["The services were not read before the patch, so it is unknown which services failed."], []
    before = msgspec.convert(stored, Baseline).before
    try:
        now = sample.parse(target_query.run_queries(context.target, sample.queries(before, test_stopped=True)))
    except MachineError as error:
        return [f"It is unknown which services failed. {error.message}"], []
    findings: dict[str, Finding] = {}
    for finding in _findings(before, now):
        findings.setdefault(finding.unit, finding)
    failing = {name: one for name, one in findings.items() if one.change.how != "gone"}
    said = evidence.of_services(context, before, now, list(failing.values())[:MAX_UNITS])
    sentences = [_sentence(finding, said) for finding in failing.values()]
    if sentences[2:]:  # a summary has no room for all of their lines
        sentences.insert(0, f"{counted(len(failing), 'service fails', 'services fail')}: {', '.join(failing)}.")
    if stopped := [name for name in findings if name not in failing]:
        sentences.append(f"Stopped, perhaps only until dpkg is finished: {listed(stopped, ', ')}.")
    return sentences or ["No service has failed so far."], [one.evidence for one in said]


def _findings(before: Sample, now: Sample) -> Iterator[Finding]:
    """Yield the services that are worse off, a failure before the mere fact that one is stopped."""
    course = Course(before)
    course.add(now, 0)
    scene = SampleContext(course, now)
    for item in before.services:
        unit = now.find(item.name)
        if unit and unit.is_on_its_way and unit.result != "success" and not item.name.startswith(CONTAINER):
            yield loss(item, "failed", "has failed, and waits for its restart", "firm", 0)
    down = [finding for finding in services_kind.KIND.find(scene) if finding.change.lost]
    yield from (finding for finding in down if finding.change.how != "gone")
    for finding in (*jobs.KIND.find(scene), *next_start.KIND.find(scene)):
        unit = now.find(finding.unit)
        # The successor of a removed unit may not be installed yet.
        if finding.change.item.kind == "service" and (unit is None or unit.load == "loaded"):
            yield finding
    yield from (finding for finding in down if finding.change.how == "gone")


def _sentence(finding: Finding, said: Sequence[evidence.Said]) -> str:
    line = next((one.evidence.line for one in said if one.unit == finding.unit and one.evidence.line), "")
    text = finding.change.text if finding.change.how == "cannot_start" or not line else f"{finding.change.text}: {line}"
    if len(text) > 2 * MAX_LINE:
        text = f"{text[:MAX_LINE]} ... {text[-MAX_LINE:]}"
    return f"{text.rstrip('.')}."


def _in_order(failed: Sequence[FailedPackage], others: Sequence[SavedEvidence]) -> list[SavedEvidence]:
    """Return the evidence with the cause first: a package's own error, or else that of a service which it names."""
    own = [evidence.saved(one.name, INSTALLATION, "\n".join(one.lines), one.line) for one in failed]
    if decisive_line.says_what_failed(own[0].line):
        return [*own, *others]
    named = [one for one in others if one.line and one.subject.endswith(".service") and one.subject in own[0].text]
    return [*named[:1], *own, *(one for one in others if one not in named[:1])]
