"""Backups, starts and migrations that failed, with the line of their log that gives the reason."""

import json
import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources import proxmox_api as api
from nanny_ops.diagnosis.survey import Survey, optional
from nanny_ops.diagnosis.topics import topics_in

MAX_TASKS = 4
#: Lines before a vague error in which its reason is looked for.
NEARBY = 8
_KINDS = {
    "vzdump": "backup",
    "qmstart": "start",
    "vzstart": "start",
    "qmigrate": "migration",
    "vzmigrate": "migration",
}
_TOPICS = {"backup": "backups", "migration": "migration"}
_BACKUP_FAILED = re.compile(r"Backup of VM (\d+) failed - (.*)")
_PROBLEM = re.compile(r"(?i)error|fail|cannot|can't|could not|unable|not exist|unsupported|no space|denied")
#: Lines about cleaning up and about what the task went on without.
_NOISE = re.compile(r"(?i)umount|warn|canceling old backup|cleanup|not supported or disabled|^safe_mount: ")
#: Errors that only say that a step failed.
_VAGUE = re.compile(r"exit code|exited with code|check log|startup for container|^migration (aborted|problems)$")


@dataclass(kw_only=True)
class FailedTask:
    """The latest backup, start or migration of a guest, which failed."""

    kind: str
    guest: str
    age: Seconds | None
    status: str
    error: str
    running: bool | None = None
    #: The question is about such tasks, or about the guest that does not start. A past failure explains nothing else.
    asked: bool
    log: str


def failed_tasks(survey: Survey) -> Iterator[FailedTask]:
    """Measure the failures of the last week after which no task of the same kind has succeeded."""
    latest: dict[tuple[str, str], api.Row] = {}
    for task in api.tasks(survey):
        if task["type"] in _KINDS:
            latest.setdefault((_KINDS[task["type"]], str(task.get("id") or "")), task)
    failed = [(key, task) for key, task in latest.items() if api.has_failed(survey, task)]
    failed = sorted(failed, key=lambda entry: not _is_about(survey, entry[0][0]))[:MAX_TASKS]
    logs = [api.pvesh(survey, shlex.quote(f"{api.NODE}/tasks/{t['upid']}/log") + " --limit 3000") for _, t in failed]
    measures = []
    for ((kind, guest), task), log in zip(failed, logs, strict=True):
        # Line by line, so that a truncated log is still usable.
        lines = [json.loads(line) for line in re.findall(r'"t" ?: ?("(?:[^"\\]|\\.)*")', log.result.output)]
        age = api.age_on_node(survey, int(task["endtime"]))
        errors = _backup_errors(lines) or {guest or "all": _reason(lines) or task["status"]}
        measures += [_measure(survey, kind, vmid, age, error, task) for vmid, error in list(errors.items())[:MAX_TASKS]]
    backups = [measure for measure in measures if measure.kind == "backup" and measure.guest != "all"]
    repeated = [measure for measure in backups if _backed_up_since(survey, measure)]
    yield from (measure for measure in measures if measure not in repeated)
    if survey.scope.type != "node" and len(repeated) == len(backups):
        text, age = api.backup_log(survey, str(survey.scope.vmid))
        for vmid, error in _backup_errors(text.splitlines()).items() if (age or 0) < api.WEEK else ():
            yield _measure(survey, "backup", vmid, age, error, {"status": "failed", "upid": "/var/log/vzdump"})


def _is_about(survey: Survey, kind: str) -> bool:
    return _TOPICS[kind] in topics_in(survey.question) if kind in _TOPICS else survey.mentions(api.START_WORDS) > 0


def _measure(survey: Survey, kind: str, guest: str, age: int | None, error: str, task: api.Row) -> FailedTask:
    row = next((row for row in optional(api.guest_rows, survey) or [] if str(row["vmid"]) == guest), {})
    named = survey.scope.type != "node" or survey.mentions([guest, str(row.get("name", ""))]) > 0
    return FailedTask(
        kind=kind,
        guest=guest,
        age=age,
        status=task["status"],
        error=error,
        running=row["status"] == "running" if row else None,  # it may have been removed or moved since
        asked=_is_about(survey, kind) or (kind == "start" and named),
        log=task["upid"],
    )


def _backed_up_since(survey: Survey, failure: FailedTask) -> bool:
    """Return whether a later backup succeeded, which the list of tasks does not show if a job made either."""
    text, age = optional(lambda s: api.backup_log(s, failure.guest), survey) or ("", None)
    return "Finished Backup" in text and age is not None and age < (failure.age or 0)


def _backup_errors(lines: list[str]) -> dict[str, str]:
    """Return the reason by guest."""
    failures = ((index, _BACKUP_FAILED.search(line)) for index, line in enumerate(lines))
    return {found[1]: _explained(found[2], lines[:index]) for index, found in failures if found}


def _reason(lines: list[str]) -> str:
    index = next((index for index, line in enumerate(lines) if "ERROR: " in line), None)
    return "" if index is None else _explained(lines[index].partition("ERROR: ")[2], lines[:index])


def _explained(error: str, before: list[str]) -> str:
    """Put the first of the errors that directly precede a vague one in front of it."""
    error = re.sub(r"command '(?:set -o pipefail && )?(\S+) .{60,}' failed", r"command '\1 ...' failed", error)
    reason = ""
    for line in reversed(before[-NEARBY:] if _VAGUE.search(error) else []):
        if _PROBLEM.search(line) and not _NOISE.search(line) and not _BACKUP_FAILED.search(line):
            reason = re.sub(r"^(?:[\d-]{10} [\d:]{8} )?(?:INFO: |ERROR: )?", "", line).strip()
        elif reason or "Starting Backup" in line:
            break
    return f"{reason} ({error})" if reason else error


PROBES = (Probe("failed_task", "tasks", FailedTask, failed_tasks),)
