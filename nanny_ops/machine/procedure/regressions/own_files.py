"""The package of a failing service's program, and what somebody else has changed in that service."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from nanny_ops.machine.procedure import shell
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import number
from nanny_ops.machine.procedure.regressions import changes
from nanny_ops.machine.procedure.regressions.period import Period
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.search_scope import CRON
from nanny_ops.machine.procedure.regressions.symptom import seconds, stamp
from nanny_ops.protocol.regression import LaterChange

#: The scripts, units and folders of one service that are searched for edits.
MAX_PATHS = 12


@dataclass
class OwnFiles:
    """The answer of ``own_files.sh``."""

    #: When each file of the service was written, by path.
    edited: dict[str, int] = field(default_factory=dict)
    #: Whether the search for edits has failed. In a large folder it always times out, so no symptom waits for it.
    lacks_edits: bool = False
    #: The packages that own the service's program.
    owners: list[str] = field(default_factory=list)
    #: The last exit code of a container, which Docker forgets when it restarts the container; 0 if unknown.
    exit_code: int = 0


def read(readings: Readings, good: Sample, since: int, services: Sequence[str], paths: Sequence[str]) -> OwnFiles:
    """Ask the target about some services, of which the first one fails. Raises MachineError."""
    words = [f"own={path}" for path in paths[:MAX_PATHS]]
    words += [f"container={name.removeprefix(CONTAINER)}" for name in services if name.startswith(CONTAINER)]
    words += [f"unit={name}" for name in services[:1] if not name.startswith((CONTAINER, CRON))]
    query = shell.query(
        "../regressions/own_files", str(since), *words, seconds=30, max_output=40_000, has_systemd=good.has_systemd
    )
    (answer,) = readings.ask("Its files", query)
    found = OwnFiles()
    for row in answer.output.splitlines():
        match row[:255].split(" "):
            case ["edited", time, path]:
                found.edited[path] = number(time)
            case ["unread"]:
                found.lacks_edits = True
            case ["owner", package]:
                found.owners.append(package)
            case ["died", code]:
                found.exit_code = number(code)
    return found


def edits(period: Period, edited: dict[str, int], since: int) -> list[LaterChange]:
    """Return the edits after a time that no patch and no other installer has made."""
    return [
        LaterChange(kind="configuration", name=path, at=stamp(time))
        for path, time in edited.items()
        if time > since and not period.was_patching(time)
        if not any(run.began <= time <= run.ended for run in period.foreign)
    ]


def settings(found: changes.Changes, services: Sequence[str]) -> dict[str, int]:
    """Return when each file in /etc that configures some services was written."""
    edited = found.edited_at.items()
    return {path: time for path, time in edited if any(changes.configures(path, name) for name in services)}


def replaced(
    period: Period, look: Sample, services: Sequence[str], used: Sequence[str], since: int
) -> list[LaterChange]:
    """Return the packages and images of some services that somebody else has added, removed or replaced."""
    found = [
        one
        for one in period.package_changes
        if one.name in used and seconds(one.at) > since and not period.was_patching(seconds(one.at))
    ]
    left = period.patches[-1].containers
    for name, container in look.containers.items():
        if name in services and name in left and container.image_id != left[name].image_id:
            found.append(LaterChange(kind="package", name=name, at=stamp(container.started)))
    return found
