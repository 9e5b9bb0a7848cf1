"""Changes that concern a running program, and Python environments that an upgrade has left behind."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import MAX_TEXT, Probe, Seconds
from nanny_ops.diagnosis.sources.changed_files import by_package, describe, is_leftover, is_module
from nanny_ops.diagnosis.sources.counters import extract, now
from nanny_ops.diagnosis.sources.decisive_line import ERROR, gravity
from nanny_ops.diagnosis.sources.question_focus import concerns, focus
from nanny_ops.diagnosis.sources.recent_logs import DAY
from nanny_ops.diagnosis.sources.service_parts import parts_of
from nanny_ops.diagnosis.sources.unit_table import failure_reason, installed, unit_lines
from nanny_ops.diagnosis.survey import Survey
from nanny_ops.diagnosis.suspected_changes import Suspect, changes, suspected, troubled_units
from nanny_ops.diagnosis.ties import Strength, Tie
from nanny_ops.protocol.text.redaction import masked

SUBJECT = "recent changes"


@dataclass(kw_only=True)
class ServiceChange:
    """The closest change of a service that has not failed, or of a program that logs errors."""

    program: str
    unit: str
    change: str
    age: Seconds
    reason: str
    advice: str
    #: The question is about the program.
    named: bool
    #: The question is about it, or about no other service; for those, files that a package wrote do not count.
    concerned: bool
    #: The line that names the change, or else the last error since.
    error: str
    #: The end of an error that is too long to be shown whole; the reason is usually there.
    error_end: str
    #: The error names what was removed, or the file.
    explicit: bool
    #: The error is no mere warning, names something removed, and nothing was changed since it was last logged.
    persisting: bool


@dataclass(kw_only=True)
class EditedFile:
    """The configuration file that was last written apart from an installation."""

    path: str
    change: str
    age: Seconds


@dataclass(kw_only=True)
class PythonEnvironment:
    """The virtual environment of a failing service; ``current`` is the Python that it runs now."""

    unit: str
    path: str
    made_for: str
    current: str
    outdated: bool
    #: The service can explain the question, and is not left over.
    concerned: bool
    error: str


def service_changes(survey: Survey) -> Iterator[ServiceChange]:
    """Measure what still runs; a service that has failed gets its change with the cause that reports it."""
    told, anything = set(), focus(survey).open
    for suspect in sorted(suspected(survey), key=lambda suspect: (not suspect.named, not suspect.errors)):
        for tie in suspect.ties[:1] if not suspect.failing else ():
            age = max(0, suspect.now - tie.change.time)
            later = (line for line in suspect.errors if line.age is not None and line.age <= age)
            error = tie.line or next(later, None)
            if not error and tie.change in told:  # several services share one package and configuration
                continue
            told.add(tie.change)
            yield ServiceChange(
                program=suspect.name,
                unit=suspect.name if suspect.name.endswith(".service") else "",
                change=describe(tie.change),
                age=age,
                reason=tie.reason,
                advice=tie.advice,
                named=suspect.named,
                concerned=suspect.named or (anything and not by_package(tie.change, suspect.changes)),
                error=error.text if error else "",
                error_end=_end(error.text.partition(", client: ")[0]) if error else "",
                explicit=tie.strength >= Strength.NAMED,
                persisting=(suspect.named or anything) and _persists(suspect, tie),
            )


def _end(text: str) -> str:
    # Masked before it is cut, since the cut may remove the word that marks a secret.
    return masked(text.encode(errors="replace")).decode(errors="replace")[-200:] if len(text) > MAX_TEXT else ""


def _persists(suspect: Suspect, tie: Tie) -> bool:
    """Tell an error that continues from one that was logged in the midst of an upgrade, or has been dealt with."""
    line = tie.line
    if line is None or tie.change.action != "removed" or gravity(line.text) < ERROR:
        return False
    logged = tie.change.time if line.age is None else suspect.now - line.age
    later = [other.change for other in suspect.ties if other.change.is_file]
    later += [change for change in suspect.changes if not change.is_file and line.age is not None]
    repeats = sum(re.sub(r"\d", "", other.text) == re.sub(r"\d", "", line.text) for other in suspect.errors)
    current = repeats >= 3 and line.age is not None and line.age <= 300
    return (suspect.named or current) and all(change.time <= logged for change in later)


def edited_files(survey: Survey) -> Iterator[EditedFile]:
    """Measure the last edit of three days, unless it is known to belong to a service."""
    known = changes(survey)
    tied = {tie.change for suspect in suspected(survey) if suspect.named or suspect.failing for tie in suspect.ties}
    edits = [one for one in known if one.is_file and not is_leftover(one) and not by_package(one, known)]
    for change in [edit for edit in edits if not is_module(edit)][:1]:
        if change not in tied and (age := max(0, now(survey) - change.time)) < 3 * DAY:
            yield EditedFile(path=change.name, change=describe(change), age=age)


def python_environments(survey: Survey) -> Iterator[PythonEnvironment]:
    """Measure by the directory of an environment's modules, which is named after the Python that made it."""
    programs = [(unit, parts_of(survey, unit).programs) for unit, fails in troubled_units(survey).items() if fails]
    homes = {
        (unit, home): survey.run(
            f"ls -d {home}/pyvenv.cfg {home}/lib/python3*; readlink -f {home}/bin/python3; "
            f"stat -L -c %F {home}/bin/python3"
        )
        for unit, paths in programs
        for path in paths
        if (home := extract(r"^((?!/usr(?:/local)?/bin/)/.+)/bin/[^/]+$", path))
    }
    for (unit, home), output in homes.items():
        made_for = output.findall(r"^/\S+/lib/python(3\.\d+)$")
        if output.whole and made_for and output.findall(r"^/\S+/pyvenv\.cfg$"):
            exists = bool(output.findall("^regular file$"))
            version = extract(r"^/\S*bin/python(3\.\d+)$", output.text)
            yield PythonEnvironment(
                unit=unit,
                path=home,
                made_for=made_for[0],
                current=f"it now runs Python {version}" if exists else "that Python is gone",
                outdated=not exists or (bool(version) and version not in made_for),
                concerned=concerns(survey, installed(survey)[unit]),
                error=failure_reason(unit_lines(survey, unit)),
            )


PROBES = (
    Probe("service_change", SUBJECT, ServiceChange, service_changes),
    Probe("edited_file", SUBJECT, EditedFile, edited_files),
    Probe("python_environment", "services", PythonEnvironment, python_environments),
)
