"""What the services that a question is about last said, and why systemd does not run them."""

import re
import shlex
from collections.abc import Iterator
from dataclasses import dataclass

from nanny_ops.diagnosis.measure import Probe, Seconds
from nanny_ops.diagnosis.sources.counters import extract
from nanny_ops.diagnosis.sources.decisive_line import gravity
from nanny_ops.diagnosis.sources.log_line import LogLine
from nanny_ops.diagnosis.sources.process_table import knows_all_processes
from nanny_ops.diagnosis.sources.question_focus import focus, state_age
from nanny_ops.diagnosis.sources.unit_table import (
    Unit,
    failing_state,
    installed,
    is_skipped,
    knows_all_names,
    unit_lines,
    units,
)
from nanny_ops.diagnosis.sources.unit_trails import trails
from nanny_ops.diagnosis.survey import Survey, optional


@dataclass(kw_only=True)
class FollowedService:
    """A service with its decisive line; ``gravity`` is 1 for a warning, 2 or 3 for an error, 4 or 5 for a fatal one."""

    unit: str
    state: str
    user: str
    failing: bool | None
    #: The question is about it.
    named: bool
    #: The question is about it, or about no other service.
    concerned: bool
    error: str
    source: str
    gravity: int
    repeats: int
    age: Seconds | None
    #: What confirms the line: the state of the path, user, interpreter or server that it names.
    fault: str
    facts: str
    server: str
    #: It was logged in the first seconds of a start that succeeded.
    at_start: bool
    #: systemd calls it active, since its init script succeeded, but it has no process.
    vanished: bool | None
    last_line: str


@dataclass(kw_only=True)
class HeldService:
    """A service in the question that systemd does not start; ``reason`` is missing, invalid, skipped or waiting."""

    unit: str
    reason: str
    detail: str
    #: The question has its name, and not only a common word for it.
    named: bool = True


def followed_services(survey: Survey) -> Iterator[FollowedService]:
    """Measure each followed service."""
    asked, is_known = focus(survey), optional(units, survey) is not None
    for name, trail in trails(survey).items():
        line = trail.line or LogLine("", "")
        shape = re.sub(r"\d+", "", line.text.partition(", client: ")[0].rpartition(" ... ")[2])
        named = name in asked.units or not trail.unit["ActiveState"]
        since = state_age(survey, trail.unit) if trail.unit["SubState"] == "running" else None
        seems_gone = (trail.unit["SubState"], trail.unit.get("Type"), trail.processes) == ("exited", "forking", 0)
        yield FollowedService(
            unit=name,
            state=(trail.unit["ActiveState"] or "without a unit") if is_known else "in an unknown state",
            user=trail.user or "root",
            failing=failing_state(survey, trail.unit),
            named=named,
            concerned=named or asked.open,
            error=line.text,
            source=line.source if "/" in line.source else "the system log",
            gravity=gravity(line.text),
            repeats=sum(shape in re.sub(r"\d+", "", other.text) for other in trail.lines) if shape else 0,
            age=line.age,
            fault=trail.check.fault,
            facts=trail.check.facts,
            server=trail.check.server,
            at_start=since is not None and line.age is not None and abs(since - line.age) <= 2,
            vanished=None if seems_gone and not knows_all_processes(survey) else seems_gone,
            last_line=next((other.text for other in reversed(trail.lines) if other.text.strip()), "nothing"),
        )


def held_services(survey: Survey) -> Iterator[HeldService]:
    """Measure the services in the question that are not installed, or that systemd holds back."""
    asked, table, loaded = focus(survey), installed(survey), optional(units, survey) or []
    absent = {unit["Id"] for unit in loaded if unit.get("LoadState") == "not-found"}
    known = {name.lower() for unit in table.values() for name in (unit["Id"], *unit.get("Names", "").split())}
    for name in re.findall(r"[\w@.-]+\.service\b", survey.question)[:2] if loaded and knows_all_names(survey) else []:
        if name not in known and "@" not in name:
            yield HeldService(unit=name, reason="missing", detail="systemd knows no unit of that name")
    for unit in (table[name] for name in asked.units if table[name]["ActiveState"] == "inactive"):
        named = unit["Id"] in asked.named
        for name in sorted(absent & set(unit.get("Requires", "").split())):
            yield HeldService(unit=name, reason="missing", detail=f"{unit['Id']} requires it", named=named)
        if reason := _reason(unit):
            yield HeldService(unit=unit["Id"], reason=reason, detail=_detail(survey, unit, reason), named=named)


def _reason(unit: Unit) -> str:
    if unit.get("LoadState") in {"bad-setting", "error"}:
        return "invalid"
    return "waiting" if unit.get("Job") else "skipped" if is_skipped(unit) else ""


def _detail(survey: Survey, unit: Unit, reason: str) -> str:
    if reason == "waiting":
        jobs = survey.run("systemctl list-jobs --no-legend --plain").findall(r"^ *\d+ +(\S+) +\w+ +running")
        return ", ".join(jobs) or "another job"
    lines = [line.text for line in unit_lines(survey, unit["Id"]) if line.source == "systemd"]
    if reason == "invalid":
        return next(reversed(lines), f"its state is {unit['LoadState']}")
    text = survey.run(f"systemctl cat {shlex.quote(unit['Id'])} | grep -E '^(Condition|Assert)'").text
    logged = extract(r"skipped.*\((Condition.*)\)", "\n".join(reversed(lines)))
    return logged or " or ".join(re.findall(r"(?m)^(?:Condition|Assert)\w+=.+", text)) or "its ExecCondition"


PROBES = (
    Probe(
        "followed_service",
        "services",
        FollowedService,
        followed_services,
        normal="{unit} is {state}, and last logged: {last_line}",
        is_failure=lambda row: bool(row["failing"]),
        relies_on=("logs of services",),
    ),
    Probe("held_service", "services", HeldService, held_services),
)
