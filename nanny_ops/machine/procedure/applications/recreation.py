"""Recreate the containers whose images have changed, by a script that outlives its supervisor as a patch's does.

Compose is told each service by name: a plain ``up`` would start what was stopped on purpose, and ``down`` would lose
anonymous volumes. It first creates exactly the containers that must be new, whatever its version makes of the others'
hashes. They then get what their predecessors were given by hand, and a second ``up`` starts them in order.
"""

import hashlib
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from graphlib import TopologicalSorter
from pathlib import Path

from nanny_ops.machine.launch.integrity import sealed
from nanny_ops.machine.procedure.applications import docker, inspection, keeping, ties
from nanny_ops.machine.procedure.applications.discovery import Found
from nanny_ops.machine.procedure.applications.files import UP
from nanny_ops.machine.procedure.applications.inspection import Member
from nanny_ops.machine.procedure.applications.ties import Wave
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.system.shebang import parse as parse_shebang
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.machine.targets.target import Call, Target
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import ImageUpdate, Project

NAME = "images"


@dataclass
class Planner:
    """Plans the work for one project after another, in the order in which the script does it."""

    target: Target
    found: Found
    #: By project and service, the images that earlier work has given.
    given: dict[tuple[str, str], str] = field(default_factory=dict)

    @cached_property
    def members(self) -> list[Member]:
        """Return all containers. Raises MachineError."""
        return inspection.members(self.target)

    def work_for(self, project: Project, updates: Sequence[ImageUpdate]) -> ProjectWork | None:
        """Return the work for the new images of a project; None if no running service has one.

        Raises MachineError with what a recreation could not keep.
        """
        waves, chosen = list[Wave](), list[ImageUpdate]()
        for files in (files for files in self.found.files if files.name == project.name):
            first = Wave.of(files, {item.service for item in updates if files.of([item.service])})
            if first.services:
                its = ties.waves(first, self.found.files, self.members)
                warning = ties.stranded(its, self.members)
                new = (item for item in updates if item.service in first.services)
                chosen += [replace(item, reason=f"{item.reason} {warning}".strip()[:1024]) for item in new]
                waves += its
        if not chosen:
            return None
        given = self.given | {(item.project, item.service): item.image_id for item in chosen}
        calls = [["move", item.image_id, item.image] for item in chosen]
        calls += [["halt", name] for wave in reversed(waves) for name in wave.sharing_processes(self.members)]
        calls += [call for wave in waves for call in self._calls(wave, given)]
        self.given = given
        names = sorted({item.name.lstrip("/") for wave in waves for item in wave.files.of(wave.services)})
        return ProjectWork(
            project=project.name, updates=chosen, calls=calls, containers=names, has_outside_data=bool(project.outside)
        )

    def _calls(self, wave: Wave, given: dict[tuple[str, str], str]) -> Iterator[list[str]]:
        files = wave.files
        kept = keeping.plan(self.target, files, wave.services, {name for owner, name in given if owner == files.name})
        needed = files.needed_by(wave.services)
        pins = {
            item.service: ["pin", given.get((files.name, item.service), item.image_id), str(name)]
            for item in files.of(needed)
            if (name := image_name.parse(item.image)) and not name.digest
        }
        yield ["within", files.name]
        yield from kept.before
        yield from (["spare", *pins[name][1:]] for name in sorted(pins.keys() - wave.services))
        for group in _groups(wave, pins):
            yield from (pins[name] for name in group if name in pins)
            has_more = any(files.definitions[name].depends_on.keys() - set(group) for name in group)
            create = [*files.compose(), *UP, "--no-start", "--force-recreate", "--no-deps", *files.naming(group)]
            yield ["create", str(len(files.of(group)) if has_more else 0), *create]
        yield from kept.after
        yield ["up", *files.compose(), *UP, "--no-recreate", "--no-deps", *files.naming(needed)]
        yield ["unpin"]


def _groups(wave: Wave, pins: dict[str, list[str]]) -> list[list[str]]:
    """Return the services that are created together: each alone if two of one tag must get different images."""
    wanted = {(pins[name][2], pins[name][1]) for name in wave.services & pins.keys()}
    if len(dict(wanted)) == len(wanted):
        return [sorted(wave.services)]
    graph = {name: wave.files.definitions[name].refers_to & wave.services for name in sorted(wave.services)}
    return [[name] for name in TopologicalSorter(graph).static_order()]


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
        # Between its two calls of Compose the services are down, and a cancelled job is not rolled back.
        runner = replace(context.scripts, at_once=True, stall=0, ignores_cancel=True)
        followed = runner.resume(call, prefix=f"{NAME}.") if was_begun else None
        if followed is not None and followed.done is not None:
            return followed
        return runner.run(call, on_start=lambda: None, prefix=f"{NAME}.")


def projects_done(context: JobContext) -> int:
    """Return how many projects the script has finished."""
    return len({line for line in _lines(context) if line.startswith(b"done ")})


def is_at_fault(context: JobContext) -> bool:
    """Return whether the script has failed in a way that no image causes."""
    return b"at fault" in _lines(context)


def _lines(context: JobContext) -> list[bytes]:
    try:
        return (context.directory / f"{NAME}.stdout").read_bytes().splitlines()
    except OSError:
        return []


def _script(works: Sequence[ProjectWork]) -> str:
    lines = [
        Path(__file__).with_suffix(".sh").read_text("ascii"),
        f'docker() {{ {shlex.join(docker.command())} "$@"; }}',
    ]
    for number, work in enumerate(works):
        calls = [*(work.calls or _earlier_calls(work)), ["settle"], ["within", work.project]]
        calls += [["has", item.service, item.image_id] for item in work.updates]
        lines += [*map(shlex.join, calls), f"echo done {number}"]
    return "\n".join([*lines, "echo '[]'", ""])


def _earlier_calls(work: ProjectWork) -> list[list[str]]:
    """Return the calls for work that an earlier release has planned, before the agent was upgraded."""
    calls = [["within", work.project], *(["pin", image_id, name] for name, image_id in work.pins.items())]
    return [*calls, *(["move", item.image_id, item.image] for item in work.updates), ["up", *work.argv], ["unpin"]]
