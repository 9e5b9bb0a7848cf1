"""The next start: whether each service is still enabled, and has all that it needs; see ``next_start.sh``."""

from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.finding import ONCE_MORE, Finding, loss
from nanny_ops.machine.procedure.health.kinds.containers import DOCKER
from nanny_ops.machine.procedure.health.kinds.kind import Kind, subject
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.unit import Unit

#: The name under which the first process is checked.
_INIT = "init"


def _observe(look: Sample) -> Iterator[Observation]:
    for name, unit in look.units.items():
        if unit.is_up and unit.file_state:
            yield Observation(unit.kind, name, "loaded", unit.load == "loaded")
            yield Observation(unit.kind, name, "enabled", unit.is_enabled)
    for (name, test), problem in look.checks.items():
        yield Observation("service", name, f"starts: {test}", not problem, quote=problem)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    item = subject(lost)
    if lost.seen.ability in ("loaded", "enabled"):
        unit = scene.now.find(item.name)
        return _of_unit_file(scene, item, scene.before.units[item.name], unit) if unit and unit.is_up else None
    # The look before may not have looked behind "#!/usr/bin/env".
    if lost.is_absent or (lost.seen.ability == "starts: program" and not scene.before.has("signs")):
        return None
    return _cannot_start(scene, item.name, lost.seen.quote)


def _of_unit_file(scene: SampleContext, item: Item, old: Unit, unit: Unit) -> Finding | None:
    """Return the finding about a unit that is up, but that the next boot would not start."""
    if unit.load != "loaded" and old.load == "loaded" and scene.before.served.find(item.kind, item.name):
        if profile.successor(item, scene.before.served.items, scene.now.served, scene.new):
            return None
        return loss(item, "cannot_start", f"runs, but its unit is {unit.load} now", "lost", ONCE_MORE)
    if old.is_enabled and unit.file_state == "disabled" and not (unit.at_boot or unit.on_demand):
        return loss(item, "disabled", "is no longer enabled, so the next boot does not start it", "lost", ONCE_MORE)
    return None


def _cannot_start(scene: SampleContext, name: str, problem: str) -> Finding:
    if name != _INIT and scene.now.served.find("service", name) is None:
        how = "would not start when it is called"
    elif scene.has_new_process(name):
        how = "was restarted, and may not work or start again"
    else:
        how = "runs, but would not start again"
    predicate = f"{how}: {problem.rstrip('.')}"
    return replace(loss(Item("service", name, ""), "cannot_start", predicate, "lost", ONCE_MORE), line=problem)


def _misfits(scene: SampleContext) -> Iterator[Finding]:
    """Yield the services with a compiled module that no longer fits the ABI of its runtime; see ``runtimes.sh``."""
    built_for = {}
    for name, package, _path, stamp, abi, fits in scene.before.fields("native", 6):
        if fits != "no" and not scene.before.has("unloaded", name, package):
            built_for[name, package] = stamp, abi
    for name, package, path, stamp, abi, fits in scene.now.fields("native", 6):
        if (name, package) not in built_for:
            continue
        old_stamp, old_abi = built_for[name, package]
        # A module that does not name its ABI had that of the old runtime, unless its file has changed.
        if fits == "no" or (fits == "unknown" and stamp == old_stamp and abi != old_abi):
            runtime = f"cpython-{abi}, which Python is"
            if path.endswith(".node"):
                runtime = f"NODE_MODULE_VERSION {abi}, which Node.js has"
            yield _cannot_start(scene, name, f"its module {path} was not built for {runtime} now")


def _engine(scene: SampleContext) -> Iterator[Finding]:
    if problem := scene.now.proof:
        predicate = f"runs, but can no longer start a container: {problem.rstrip('.')}"
        yield loss(DOCKER, "cannot_start", predicate, "lost", ONCE_MORE)


def _unquoted(problem: str) -> str:
    return "it failed" if problem.strip() else ""


KIND = Kind(
    _observe, _weigh, (_misfits, _engine), (suppressions.is_lost_already,), {"check": _unquoted, "proof": _unquoted}
)
