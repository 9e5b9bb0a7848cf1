"""Recreate the containers whose images have changed, by a script that outlives its supervisor as a patch's does.

Compose is told each service by name: a plain ``up`` would start what was stopped on purpose, and ``down`` would lose
anonymous volumes.
"""

import hashlib
import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from nanny_ops.machine.launch.integrity import sealed
from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.applications.discovery import Found
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.system.shebang import parse as parse_shebang
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Call
from nanny_ops.protocol.application import ImageUpdate, Project

NAME = "images"
_UP = ("up", "--detach", "--no-deps", "--no-build", "--pull=never", "--")


@dataclass(frozen=True)
class Ties:
    """How the services of a project depend on each other; each table is by the service that has the tie."""

    running: set[str]
    #: What must run before it, with the jobs that must have ended well, such as a migration.
    needs: dict[str, set[str]]
    #: Whose network it shares, or after whose restart it wants to be restarted.
    follows: dict[str, set[str]]

    @classmethod
    def of(cls, found: Found, project: Project) -> "Ties":
        """Read them from the labels and files of a project; a service that was stopped on purpose has none."""
        running, defined = {item.name for item in project.services if item.running}, found.definitions[project.name]
        ties = cls(running, {name: set() for name in defined}, {name: set() for name in defined})
        for item in found.containers:
            if item.project != project.name or item.service not in defined:
                continue
            for name, condition, restarts in re.findall(r"([^,:]+):(\w+)(?::(\w+))?", item.depends_on):
                if name in running or (condition == "service_completed_successfully" and name in defined):
                    ties.needs[item.service].add(name)
                if restarts == "true" and item.service in running:
                    ties.follows[item.service].add(name)
            if item.service in running and (shared := defined[item.service].network_of):
                ties.follows[item.service].add(shared)
                ties.needs[item.service] |= {shared} & running
        return ties

    def jobs(self) -> set[str]:
        """Return the services that do not run, and that ``up`` runs before one that does."""
        return _reach(self.running, self.needs) - self.running

    def named(self, changed: Collection[str]) -> set[str]:
        """Return what Compose is told for some changed services: those, what follows them, and what all that needs."""
        followers = {name: {other for other in self.follows if name in self.follows[other]} for name in self.needs}
        return _reach(_reach(self.running.intersection(changed), followers), self.needs)


def work_for(found: Found, project: Project, ties: Ties, updates: Sequence[ImageUpdate]) -> ProjectWork | None:
    """Return the work for the new images of a project; None if no running service has one."""
    present = {item.name: item for item in project.services}
    named = sorted(ties.named([item.service for item in updates]) & present.keys())
    updates = [item for item in updates if item.service in named]
    moved = {item.image for item in updates}
    others = (present[name] for name in named if present[name].why != "pinned")
    pins = {item.image: item.image_id for item in others if item.image not in moved}
    argv = [*found.compose[project.name], *_UP, *named]
    work = ProjectWork(
        project=project.name, argv=argv, updates=updates, pins=pins, has_outside_data=bool(project.outside)
    )
    return work if updates else None


def run(context: JobContext, works: Sequence[ProjectWork], *, was_begun: bool) -> RunResult:
    """Run the script, or follow the one that an earlier supervisor began; if that is gone, ``up`` repairs its work."""
    script, path = _script(works).encode(), context.directory / NAME
    path.write_bytes(script)
    interpreter = parse_shebang(script)
    assert interpreter is not None  # noqa: S101  the file has one
    with sealed(script) as fixed:
        call = Call(
            job_id=f"{context.job.job_id}-{NAME}",
            script=path,
            sealed=fixed,
            sha256=hashlib.sha256(script).hexdigest(),
            interpreter=interpreter,
            arguments=[],
            timeout=context.job.timeout_seconds,
        )
        runner = replace(context.scripts, at_once=True, stall=0)
        followed = runner.resume(call, prefix=f"{NAME}.") if was_begun else None
        if followed is not None and followed.done is not None:
            return followed
        return runner.run(call, on_start=lambda: None, prefix=f"{NAME}.")


def projects_done(context: JobContext) -> int:
    """Return how many projects the script has finished."""
    try:
        lines = (context.directory / f"{NAME}.stdout").read_bytes().splitlines()
    except OSError:
        return 0
    return len({line for line in lines if line.startswith(b"done ")})


def _script(works: Sequence[ProjectWork]) -> str:
    lines = [
        Path(__file__).with_suffix(".sh").read_text("ascii"),
        f'docker() {{ {shlex.join(docker.command())} "$@"; }}',
    ]
    for number, work in enumerate(works):
        calls = [["pin", image_id, name] for name, image_id in work.pins.items()]
        calls += [["move", item.image_id, item.image] for item in work.updates]
        calls += [["up", *work.argv], ["unpin"], *(["has", item.service, item.image_id] for item in work.updates)]
        lines += [f"project={shlex.quote(work.project)}", *map(shlex.join, calls), f"echo done {number}"]
    return "\n".join([*lines, "echo '[]'", ""])


def _reach(names: Iterable[str], edges: Mapping[str, set[str]]) -> set[str]:
    found = set(names)
    while more := {other for name in found for other in edges.get(name, ())} - found:
        found |= more
    return found
