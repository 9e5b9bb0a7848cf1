"""Find the changes behind the services that fail, log errors or are asked about."""

import itertools
import math
import re
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cached_property

from nanny_ops.diagnosis.sources import service_parts
from nanny_ops.diagnosis.sources.changed_files import file_changes, file_times, is_default
from nanny_ops.diagnosis.sources.counters import known_time, now
from nanny_ops.diagnosis.sources.decisive_line import gravity
from nanny_ops.diagnosis.sources.log_line import FAILURE, LogLine
from nanny_ops.diagnosis.sources.machine_changes import booted
from nanny_ops.diagnosis.sources.package_history import PERIOD_DAYS, Change, package_changes
from nanny_ops.diagnosis.sources.question_focus import focus
from nanny_ops.diagnosis.sources.recent_logs import DAY, logged
from nanny_ops.diagnosis.sources.recent_patches import recent_patches
from nanny_ops.diagnosis.sources.service_parts import Parts, by_name
from nanny_ops.diagnosis.sources.unit_table import is_failing, is_incidental, stem, unit_journal, unit_lines, units
from nanny_ops.diagnosis.sources.unit_trails import Trail, is_rerouted, trails
from nanny_ops.diagnosis.survey import Pending, Survey, optional, shared
from nanny_ops.diagnosis.ties import Strength, Tie, new_series, ties

MAX_UNITS, MAX_LOGS = 5, 10
#: How long a change that no error names stays a suspect, unless it removed something or began a new series.
SUSPECT_SECONDS = {Strength.SHARED: 3 * DAY, Strength.OWN: 7 * DAY}
#: A service that has run for this many seconds did start.
SETTLED = 300
#: Proxmox VE writes these before each start of a container.
_WRITTEN_AT_BOOT = r"/etc/(hosts|resolv\.conf|network/interfaces|inittab|securetty|systemd/network/.*)"
#: They report on packages and commands, and so name every change.
_REPORTERS = re.compile(r"systemd|kernel|sudo|dpkg|apt|dnf|yum|zypp|pacman|apk|unattended|packagekit|cloud-init|eipp")
_EVENTS = {"started": r"Started |Finished ", "stopped": r"Stopping ", "failed": r".*(Failed with result|failed state)"}


@dataclass(frozen=True, kw_only=True)
class Suspect:
    """A service or a program's log, with the changes of its machine; ``errors`` begins with the decisive one."""

    name: str
    parts: Parts
    changes: list[Change]
    now: int
    #: As :func:`patched_since` returns it.
    patched_since: float = math.inf
    failing: bool = False
    #: The question is about it.
    named: bool = False
    errors: list[LogLine] = field(default_factory=list)
    #: When systemd started and stopped it and when it failed, oldest first.
    events: list[tuple[float, str]] = field(default_factory=list)

    @cached_property
    def ties(self) -> list[Tie]:
        """Return the changes that may explain its state, the closest first."""
        return [tie for tie in ties(self.changes, self.parts, self.errors, self.now) if self._stands(tie)]

    def began_with(self, change: Change) -> bool:
        """Return whether the journal shows it working before a change, and never since."""
        return self.failing and self._before(change) in {"started", "stopped"} and not self._survived(change)

    def _stands(self, tie: Tie) -> bool:
        change = tie.change
        if change.action == "upgraded" and change.time >= self.patched_since:
            return False
        if tie.strength >= Strength.NAMED:
            return True
        if change.is_file and is_default(change, self.changes):
            return False
        lasting = tie.strength is Strength.OWN and (change.action == "removed" or new_series(change))
        if not lasting and self.now - change.time > SUSPECT_SECONDS[tie.strength]:
            return False
        if not self.failing:
            return tie.strength is Strength.OWN
        return self._before(change) != "failed" and not self._survived(change)

    def _before(self, change: Change) -> str:
        # A run of the package manager may break a service before it reaches that service's own package.
        began = change.time - (0 if change.is_file else 60)
        earlier = [(time, event) for time, event in self.events if time <= change.time]
        return next((event for time, event in reversed(earlier) if event != "failed" or time < began), "")

    def _survived(self, change: Change) -> bool:
        later = [(time, event) for time, event in self.events if time > change.time]
        return any(
            event == "started" and (following != "failed" or until - time > SETTLED)
            for (time, event), (until, following) in itertools.pairwise(later)
        )


@shared
def changes(survey: Survey) -> list[Change]:
    """Return the changes of packages and files that can be read, latest first."""
    packages, files = optional(package_changes, survey) or [], optional(file_changes, survey) or []
    start = optional(booted, survey) or 0
    own = [file for file in files if not (-120 < file.time - start < 5 and re.fullmatch(_WRITTEN_AT_BOOT, file.name))]
    return sorted(packages + own, key=lambda change: -change.time)


def patched_since(survey: Survey) -> float:
    """Return the time from which on upgrades belong to the observed patches; infinite without such a patch.

    Their timing makes them no suspects: the regression check looks for direct evidence, and the search tests them.
    """
    recent = optional(recent_patches, survey)
    if recent is None or not recent.patches:
        return math.inf
    return now(survey) - max(patch.age for patch in recent.patches) - DAY  # an age counts from the end of a patch


@shared
def troubled_units(survey: Survey) -> dict[str, bool]:
    """Return whether each service fails that does so or is asked about, and request what it consists of."""
    down = [unit for unit in optional(units, survey) or [] if is_failing(unit) and not is_incidental(unit)]
    down.sort(key=lambda unit: -int(unit.get("StateChangeTimestampMonotonic") or 0))
    failing = [unit["Id"] for unit in down]
    with suppress(Pending):  # the focus may take several steps, and these need not wait for it
        _request(survey, failing[:3])
    asked = [name for name in focus(survey).units if name.endswith(".service")]
    names = list(dict.fromkeys([*(name for name in asked if name in failing), *failing[:3], *asked]))[:MAX_UNITS]
    _request(survey, names)
    return {name: name in failing for name in names}


def _request(survey: Survey, names: list[str]) -> None:
    for name in names:
        unit_journal(survey, name)
        service_parts.settings(survey, name)
    for name in names:
        service_parts.inspection(survey, name)


@shared
def suspected(survey: Survey) -> list[Suspect]:
    """Return the troubled services, and the other programs that log errors. Raises Unchecked."""
    troubled = troubled_units(survey)
    replaced = _replaced_programs(survey, list(troubled))
    known = sorted(changes(survey) + replaced, key=lambda change: -change.time)
    followed, time = optional(trails, survey) or {}, now(survey)
    found = []
    for name in dict.fromkeys([*troubled, *followed]):
        parts = service_parts.parts_of(survey, name) if name in troubled else by_name(name)
        suspect = Suspect(name=name, parts=parts, changes=known, now=time, failing=troubled.get(name, False))
        found.append(_with_log(survey, suspect, followed.get(name)))
    logs: dict[str, list[LogLine]] = {}
    theirs = {line.text for trail in followed.values() for line in trail.lines}
    for line in logged(survey, FAILURE):
        if line.text not in theirs:  # the journal names a program, such as node, and not its service
            logs.setdefault(line.source, []).append(line)
    services = list(found)
    for source, lines in logs.items():
        parts = by_name(source)
        read = any(suspect.name in followed and suspect.parts.products & parts.products for suspect in services)
        if not read and not any(map(_REPORTERS.match, parts.products)) and len(found) < len(services) + MAX_LOGS:
            named = any(map(focus(survey).covers, parts.products))
            found.append(Suspect(name=source, parts=parts, changes=known, now=time, named=named, errors=lines))
    return [replace(suspect, patched_since=patched_since(survey)) for suspect in found]


def _with_log(survey: Survey, suspect: Suspect, trail: Trail | None) -> Suspect:
    lines = trail.lines if trail else unit_lines(survey, suspect.name)
    dated = [(suspect.now - (line.age or 0), line) for line in lines]
    own = [(time, line.text) for time, line in dated if line.source == "systemd"]
    events = [(time, event) for time, text in own for event, form in _EVENTS.items() if re.match(form, text)]
    # What a running service logged before its last start has been dealt with.
    last, before = ("failed", SETTLED) if suspect.failing else ("started", 5)
    since = max((time for time, event in events if event == last), default=suspect.now - 3 * DAY) - before
    errors = [line for time, line in reversed(dated) if time >= since and gravity(line.text)]
    decisive = [trail.line] if trail and trail.line and trail.line not in errors else []
    # What it logged before its configuration was last changed says nothing about the present one.
    edited = _last_edit(suspect.changes, suspect.parts, suspect.now)
    if suspect.failing:
        edited = min(edited, suspect.now - ((trail.line.age or 0) if trail and trail.line else DAY))
    decisive, errors = (
        [line for line in some if suspect.now - (line.age or 0) + 1 >= edited] for some in (decisive, errors)
    )
    errors.sort(key=lambda line: not trail or line != trail.line)
    return replace(suspect, named=focus(survey).covers(suspect.name), errors=decisive + errors, events=events)


def _replaced_programs(survey: Survey, names: list[str]) -> list[Change]:
    """Return the programs outside packages that were replaced after their unit was written."""
    programs = {
        path: unit_file
        for unit in names
        for unit_file in service_parts.settings(survey, unit).findall(r"(?a)^FragmentPath=(/[\w@./-]+)$")
        for path in service_parts.started_by(survey, unit)[:2]
        if re.match(r"/(opt|srv|home|usr/local)/.*/[\w-]+(\.(py|js|jar|sh|pl|rb|php))?$|/usr/local/", path)
    }
    times = optional(lambda _: file_times(survey, [*programs, *programs.values()]), survey) or {}
    found = []
    for path, unit_file in programs.items():
        if path in times and unit_file in times:
            (content, inode), (unit_content, unit_inode) = times[path], times[unit_file]
            # A download keeps the time of its content, and a restore renews every inode.
            time = inode if inode > unit_inode + 3600 else content
            if time > unit_content + 1 and now(survey) - time < PERIOD_DAYS * DAY:
                found.append(Change(time=time, name=path, action="changed"))
    return found


def is_superseded(survey: Survey, line: LogLine) -> bool:
    """Return whether the configuration of a program was changed after it logged a line, which may have fixed that."""
    if line.age is None or (time := known_time(survey)) is None:
        return False
    loggers = (unit for unit in optional(units, survey) or [] if stem(unit["Id"]) in line.source.split("/"))
    if any(is_rerouted(survey, unit, line) for unit in loggers):  # the times of files are too coarse for a quick edit
        return True
    return _last_edit(changes(survey), by_name(line.source), time) > time - line.age + 1


def _last_edit(known: list[Change], parts: Parts, time: int) -> float:
    files = [change for change in known if change.is_file]
    return max((tie.change.time for tie in ties(files, parts, [], time)), default=0)


def broke_with_change(survey: Survey, name: str) -> bool:
    """Return whether the journal shows a service working until a change of its own, and never since."""
    own = [suspect for suspect in optional(suspected, survey) or [] if suspect.name == name]
    return any(tie.strength >= Strength.OWN and one.began_with(tie.change) for one in own for tie in one.ties)


def upgrade_behind(survey: Survey, name: str) -> tuple[str, float | None]:
    """Return description and age of the upgrade of a service's own package, if that is its closest change."""
    for suspect in optional(suspected, survey) or []:
        for change in (tie.change for tie in suspect.ties[:1] if suspect.name == name):
            if change.action == "upgraded" and service_parts.product(change.name) in suspect.parts.products:
                return f"{change.name}{change.versions}", max(0, suspect.now - change.time)
    return "", None
