"""What else than a patch explains a symptom: its errors, their files, another service, or a change of the admin."""

import re
import signal
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from http import HTTPStatus

from nanny_ops.diagnosis.sources import decisive_line, error_causes
from nanny_ops.diagnosis.sources.error_causes import Cause
from nanny_ops.machine.procedure.health import shell
from nanny_ops.machine.procedure.health.container import CONTAINER, Container
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.regressions import changes, neighbours
from nanny_ops.machine.procedure.regressions.leads import NOT_FOUND, Leads
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, seconds, stamp
from nanny_ops.protocol.regression import COUNTED, LaterChange

#: Paths of each kind that are looked at.
MAX_PATHS = 12
#: Seconds by which a change may seem to follow the failure that it has caused.
SLACK = 5
_PATH = re.compile(r"(?<![\w./*:-])/[\w.@+-]+/[\w.@+/-]{0,200}\w", re.ASCII)
#: An update may remove a file in these places, or begin to ask for one.
_OF_PACKAGES = re.compile(r"/(usr/(?!local/)|lib|s?bin/|etc/|run/|proc/|sys/|dev/|var/(lib|cache|log|run|spool)/)")
_TEMPORARY = re.compile(r"(/var)?/(tmp|run)/")
#: The mount points below which each program writes.
_SHARED = ("/", "/tmp", "/var")  # noqa: S108  only compared
_KILLED = 128 + signal.SIGKILL


@dataclass
class Surroundings:
    """The answer of ``other_causes.sh``; times are by path."""

    edited: dict[str, int] = field(default_factory=dict)
    #: When the owner or the mode of a named file, or of its folder, has changed.
    permitted: dict[str, int] = field(default_factory=dict)
    #: When the nearest folder of a missing file has last changed.
    absent: dict[str, int] = field(default_factory=dict)
    full: list[str] = field(default_factory=list)
    killed_at: int = 0
    #: When each prerequisite, a service in the ``After=`` of a failing one, went ``up`` or ``down``; earliest first.
    prerequisites: dict[str, list[tuple[int, str]]] = field(default_factory=dict)

    def was_down(self, name: str, time: float) -> bool:
        """Return whether a prerequisite was down at a time. Times are whole seconds, so that second must be clear."""
        events = self.prerequisites[name]
        earlier = [state for at, state in events if at < time]
        return earlier[-1:] == ["down"] and (time, "up") not in events


def look_around(readings: Readings, good: Look, since: int, leads: Leads, own_paths: Sequence[str]) -> Surroundings:
    """Ask the target about the files of some services, and about those that their errors name. Raises MachineError."""
    containers = [name.removeprefix(CONTAINER) for name in leads.services if name.startswith(CONTAINER)]
    named = list(dict.fromkeys(_PATH.findall(" ".join(leads.errors))))[:MAX_PATHS]
    words = [f"own={path}" for path in own_paths[:MAX_PATHS]]
    for name in containers:
        words += [f"container={name}", *(f"mounted={path}" for path in named)]
    if not containers:
        words += [f"named={path}" for path in named]
        if good.has_systemd and _lacks_file_or_server(leads.errors):
            words += [f"unit={unit.name}" for unit in map(good.find, leads.services) if unit and unit.is_service]
    query = shell.query("../regressions/other_causes", str(since), *words, seconds=30, max_output=40_000)
    (answer,) = readings.ask("Its files", query)
    return _parse(answer.output)


def _parse(output: str) -> Surroundings:
    found = Surroundings()
    for row in output.splitlines():
        match row[:255].split(" "):
            case ["edited", time, path]:
                found.edited[path] = number(time)
            case ["present" | "folder" as kind, changed, written, path]:
                if kind == "present" or changed != written:
                    found.permitted[path] = number(changed)
            case ["absent", time, path]:
                found.absent[path] = number(time)
            case ["up" | "down" as state, time, name]:
                found.prerequisites.setdefault(name, []).append((number(time), state))
            case ["full", path]:
                found.full.append(path)
            case ["died", time, code] if number(code) == _KILLED:
                found.killed_at = number(time)
    return found


def _lacks_file_or_server(errors: Sequence[str]) -> bool:
    """Return whether a prerequisite could explain some errors; ``After=`` alone is an order, and proves no need."""
    if any(map(error_causes.is_defect, errors)):
        return False
    return any(error_causes.says(error_causes.ABSENT, line) or decisive_line.blames_another(line) for line in errors)


@dataclass(frozen=True, kw_only=True)
class Circumstances:
    """All that is known around one symptom."""

    period: Period
    seen: Seen
    symptom: Symptom
    leads: Leads
    around: Surroundings
    #: The changed packages that its services use.
    packages: list[str]
    #: The beginning of the first patch that may be to blame.
    patched_at: int

    def cause(self) -> Cause | None:
        """Return the surest cause outside the patch."""
        found = [
            *self._stopped_servers(),
            *self._errors(),
            *self._named_files(),
            *self._changes(),
            *self._prerequisites(),
            *self._containers(),
            *self._signs(),
        ]
        return max(found, key=lambda one: one.is_certain, default=None)

    def later_changes(self) -> list[LaterChange]:
        """Return what somebody else has changed in its services since the patch, the earliest first."""
        edited = dict(self.around.edited)
        for path, time in self.seen.changes.edited_at.items():
            is_named = path in self.around.permitted
            if is_named or any(changes.configures(path, name) for name in self.leads.services):
                edited[path] = time
        found = [LaterChange(kind="configuration", name=path, at=stamp(time)) for path, time in edited.items()]
        found = [one for one in found if self._is_later(seconds(one.at))]
        for one in self.period.package_changes:  # also one that the admin has added along with some updates
            time = int(seconds(one.at))
            if one.name in self.packages and time > self.patched_at and not self.period.was_patching(time):
                found.append(one)
        return sorted(found, key=lambda one: one.at)

    def _is_later(self, time: float) -> bool:
        is_of_update = any(patch.began <= time <= patch.ended for patch in self.period.foreign)
        return time > self.patched_at and not is_of_update and not self.period.was_patching(time)

    def _errors(self) -> Iterator[Cause]:
        if cause := error_causes.in_lines(self.leads.own_errors):
            yield cause
        elif cause := error_causes.in_lines(self.leads.errors):
            yield replace(cause, is_certain=False)

    def _changes(self) -> Iterator[Cause]:
        regression = self.symptom.regression
        # A program that ends, or has faulty code, may have loaded an earlier change only now.
        is_program_at_fault = regression.signal == "process" or any(map(error_causes.is_defect, self.leads.errors))
        outlived_until = 0 if is_program_at_fault else self.symptom.worked_at - SLACK
        for change in reversed(self.later_changes()):
            if seconds(change.at) < outlived_until:
                continue
            if seconds(change.at) <= seconds(regression.since) + SLACK:
                yield Cause(f"{change.name} was changed before it began, and not by a patch.")
            elif regression.signal in ("process", "error_line") and change.at >= regression.last_at:
                yield Cause(f"It has not occurred since {change.name} was changed.", is_certain=False)

    def _named_files(self) -> Iterator[Cause]:
        for line in self.leads.errors:
            if error_causes.is_defect(line):
                continue
            paths = _PATH.findall(line)
            for path, time in self.around.absent.items():
                is_admins = self._is_later(time) or not _OF_PACKAGES.match(path)
                if path in paths and is_admins and error_causes.says(error_causes.ABSENT, line):
                    # A later error may only miss the file that the failed step was to write.
                    is_certain = line == self.leads.errors[0] and not _TEMPORARY.match(path)
                    yield Cause(f"{path} does not exist.", is_certain)
            for path, time in self.around.permitted.items():
                if path in line and self._is_later(time) and error_causes.says(error_causes.DENIED, line):
                    yield Cause(f"It may not use {path}, which was changed after the patch.")

    def _stopped_servers(self) -> Iterator[Cause]:
        seen = self.seen
        # The stop may be that of a server which this service does not need.
        is_certain = not any(map(error_causes.is_defect, self.leads.errors))
        for name in neighbours.needed(self.period.good_state.before):
            if name in seen.stopped and not (name.startswith(CONTAINER) and seen.has_lost_engine):
                yield Cause(f"{name} was stopped after the patch.", is_certain)

    def _prerequisites(self) -> Iterator[Cause]:
        """Name a prerequisite that was down. If an update has made that one fail, its own symptom blames the update."""
        regression = self.symptom.regression
        # The last time of a state is that of the check; a failed service stays down after its prerequisite is back.
        times = [regression.since, regression.last_at] if regression.signal in COUNTED else [regression.since]
        for name in self.around.prerequisites:
            old = self.period.good_state.before.find(name)
            if old is None or old.sub != "running" or old.on_demand or old.is_at_work or name in self.leads.services:
                continue
            if all(self.around.was_down(name, seconds(time)) for time in times):
                yield Cause(f"It starts after {name}, which was down at that time.")

    def _containers(self) -> Iterator[Cause]:
        left = self.period.patches[-1].containers
        present = self.seen.look.containers if self.seen.look else {}
        updater = next((f" {name} runs beside it." for name in present if _is_watchtower(present[name])), "")
        for name, container in present.items():
            if name in self.leads.services and name in left and container.id != left[name].id:
                if container.image_id != left[name].image_id:
                    yield Cause(f"{name} has got another image, and not by a patch.{updater}")
                else:  # an admin also does that to a container that fails already
                    yield Cause(f"{name} was recreated after the patch.", is_certain=False)

    def _signs(self) -> Iterator[Cause]:
        regression = self.symptom.regression
        unit = self.seen.look.find(regression.service) if self.seen.look else None
        if unit is not None and not unit.is_up and (unit.result == "oom-kill" or unit.exit_status == _KILLED):
            yield error_causes.WAS_KILLED
        if regression.signal == "process" and self._is_later(self.around.killed_at):
            yield error_causes.WAS_KILLED
        if any(map(error_causes.is_defect, self.leads.errors)):
            return
        # Only systemd and Docker keep the signal that has ended a process.
        is_recorded = self.period.good_state.before.has_systemd or regression.service.startswith(CONTAINER)
        if regression.signal in ("service", "port", "socket") and not is_recorded and self.leads.clue is None:
            yield Cause("No log shows how it has ended; it may have been killed.", is_certain=False)
        for path in self.around.full:
            is_named = path != "/" and any(path in line for line in self.leads.errors)
            if is_named or path in _SHARED:
                yield Cause(f"The disk of {path} is full.", is_certain=is_named)
        if self.symptom.status in (HTTPStatus.BAD_GATEWAY, HTTPStatus.GATEWAY_TIMEOUT):
            yield error_causes.NO_ANSWER
        if self.symptom.status in NOT_FOUND:
            yield Cause("The page no longer exists.", is_certain=False)


def _is_watchtower(container: Container) -> bool:
    return container.is_up and "watchtower" in container.name
