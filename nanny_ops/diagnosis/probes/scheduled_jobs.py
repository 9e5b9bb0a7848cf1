"""The timer or cron entry of a job that the question names."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass
from posixpath import basename

from nanny_ops.diagnosis.measure import Probe
from nanny_ops.diagnosis.sources import cron_table
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.named_objects import is_plain, may_read
from nanny_ops.diagnosis.sources.process_table import knows_all_processes, processes
from nanny_ops.diagnosis.sources.question_focus import focus, question_words
from nanny_ops.diagnosis.sources.unit_table import UNKNOWN, installed
from nanny_ops.diagnosis.survey import Output, Survey


@dataclass(kw_only=True)
class ScheduledJob:
    """A timer, or an entry of cron; ``fault`` says why it cannot run."""

    job: str
    schedule: str
    fault: str = ""
    #: The last line of the file to which it writes, or the time of its last run.
    last: str = ""
    #: Only jobs that the question names are measured.
    named: bool = True


@dataclass(kw_only=True)
class RejectedTable:
    """A file that cron skips wholly or in part."""

    file: str
    error: str
    #: The question has its name, even if that is a common word, or names one of its jobs.
    named: bool


def timers(survey: Survey) -> Iterator[ScheduledJob]:
    """Measure the timers of the services in the question that do not run."""
    table = installed(survey)
    idle = [
        name
        for name in focus(survey).units
        if table[name]["ActiveState"] not in {"active", UNKNOWN} and name.endswith(".service")
    ]
    names = [f"{name.removesuffix('.service')}.timer" for name in idle]
    properties = "LoadState,ActiveState,UnitFileState,LastTriggerUSec,TimersCalendar"
    outputs = {name: survey.run(f"systemctl show {shlex.quote(name)} -p {properties}") for name in names}
    for name, output in outputs.items():
        timer = dict(output.findall(r"^(\w+)=(.*)$"))
        if output.whole and timer.get("LoadState", "not-found") != "not-found":
            state = f"it is {timer.get('ActiveState')} and {timer.get('UnitFileState') or timer['LoadState']}"
            yield ScheduledJob(
                job=name,
                schedule=extract(r"OnCalendar=(.*?) ;", output.text) or "intervals",
                fault="" if timer.get("ActiveState") == "active" else state,
                last=f"last run: {timer.get('LastTriggerUSec') or 'never'}",
            )


def cron_jobs(survey: Survey) -> Iterator[ScheduledJob]:
    """Measure the entries whose file or program has a word of the question in its name."""
    named = cron_table.entries(survey, question_words(survey))
    requests = [_request(survey, file, parts) for file, parts in named]
    for (file, parts), outputs in zip(named, requests, strict=True):
        yield _entry(survey, file, parts, outputs)
    for mode, path in cron_table.scripts(survey, question_words(survey)):
        fault = _ignored(survey, path) or ("" if int(mode, 8) & 0o111 else f"its mode {mode} lets nobody execute it")
        fault = fault or _without_interpreter(survey, path)
        yield ScheduledJob(job=path, schedule=path.split("/")[2].removeprefix("cron."), fault=fault)


def rejected_tables(survey: Survey) -> Iterator[RejectedTable]:
    """Measure the tables that cron complains about, if the question is about cron or one of its entries."""
    named = {file for file, _ in cron_table.entries(survey, question_words(survey))}
    daemons = [name for name in installed(survey) if re.fullmatch(r"cron(?:d|ie)?\.service", name)]
    for unit in [name for name in daemons if named or name in focus(survey).units][:1]:
        for file, error in cron_table.rejections(survey, unit).items():
            said = basename(file) in re.findall(r"[\w-]+", survey.question)
            yield RejectedTable(file=file, error=error, named=said or file in named)


def _without_interpreter(survey: Survey, path: str) -> str:
    """Return the fault of a script without #!, which a shell runs and Debian's run-parts does not."""
    if "cron.service" not in installed(survey) or not is_plain(path) or not may_read(survey, path):
        return ""
    start = survey.run(f"head -c 2 {path}")
    return "it lacks a first line such as #!/bin/sh" if start.ok and start.text[:2] not in {"#!", "\x7fE"} else ""


def _paths(parts: list[str]) -> list[str]:
    return [path for path in map(str.strip, parts[1:]) if is_plain(path) and not path.startswith(("/dev/", "/run/"))]


def _request(survey: Survey, file: str, parts: list[str]) -> dict[str, Output]:
    outputs = {"cron": cron_table.daemon_log(survey)}
    if paths := _paths(parts):
        outputs["program"] = survey.run(f"stat -L -c '%a %F' {paths[0]}")
    if log := next((path for path in paths if path.endswith(".log") and may_read(survey, path)), ""):
        outputs["log"] = survey.run(f"tail -c 2000 {log}")
    if file.startswith("/etc/cron.d/") and is_plain(file):
        outputs["table"] = survey.run(f"stat -L -c '%a %U' {file}")
    return outputs


def _entry(survey: Survey, file: str, parts: list[str], outputs: dict[str, Output]) -> ScheduledJob:
    texts = {key: output.text.strip() for key, output in outputs.items()}
    program = next(iter(_paths(parts)), "")
    # After an interpreter or a test, a path need not be executable or exist.
    direct = len(parts[0].split()) == (1 if "@" in parts[0] else 5) + file.startswith(("/etc/crontab", "/etc/cron.d"))
    has_daemon = any("cron" in process.name for process in processes(survey).values())
    faults = {
        _ignored(survey, file): True,
        "no cron daemon runs": not has_daemon and knows_all_processes(survey),
        f"{file} must belong to root and be writable by nobody else": bool(
            re.fullmatch(r"\d*[2367]\d \S+|\d*[2367] \S+|\d+ (?!root$)\S+", texts.get("table", ""))
        ),
        f"{program} does not exist": direct and bool(program) and "No such file" in texts.get("program", ""),
        f"{program} is not executable": direct and bool(re.match(r"\d?[0246]{3} regular", texts.get("program", ""))),
        "cron ends its command at a % without a backslash": any(re.fullmatch(r"[^\\]%", part) for part in parts),
    }
    complaints = outputs["cron"].findall(rf": (.*(?:[Ee]rror|ERROR|bad ).*{re.escape(basename(file))}.*)$")
    return ScheduledJob(
        job=f"{program or 'The entry'} in {file}",
        schedule=" ".join(parts[0].split()[: 1 if "@" in parts[0] else 5]),
        fault=next((text for text, holds in faults.items() if text and holds), ""),
        last=next(reversed(texts.get("log", "").splitlines() or complaints), ""),
    )


def _ignored(survey: Survey, path: str) -> str:
    debian = "cron.service" in installed(survey)
    dotted = debian and path.startswith("/etc/cron.") and "." in basename(path)
    return "Debian's cron ignores a file with a dot in its name" if dotted else ""


PROBES = (
    Probe(
        "timer",
        "scheduled jobs",
        ScheduledJob,
        timers,
        normal="{job} runs at {schedule}; {last}",
        is_failure=lambda row: bool(row["fault"]),
    ),
    Probe("cron_job", "scheduled jobs", ScheduledJob, cron_jobs, normal="{job} runs at {schedule}"),
    Probe("rejected_table", "scheduled jobs", RejectedTable, rejected_tables),
)
