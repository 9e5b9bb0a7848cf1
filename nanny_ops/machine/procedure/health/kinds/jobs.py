"""Units that are no running service: jobs, one-shot units, sockets and mounts."""

from collections.abc import Iterator

from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.finding import ONCE_MORE, RETRYING, Finding, Weight, loss
from nanny_ops.machine.procedure.health.kinds.kind import Kind, subject
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.unit import Unit

#: Units whose start runs no job.
_NO_JOBS = (".mount", ".socket", ".path")


def _observe(look: Sample) -> Iterator[Observation]:
    for name, unit in look.units.items():
        if unit.is_up or unit.active == "failed":
            yield Observation(unit.kind, name, "active", unit.is_up)
        if name.endswith(".mount"):
            yield Observation(unit.kind, name, "steady", unit.is_up)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    item = subject(lost)
    old, unit = scene.before.units[item.name], scene.now.find(item.name)
    if unit is None or not old.file_state or scene.before.served.find(item.kind, item.name):
        return None
    if unit.active == "failed" and old.sub != "running" and old.is_enabled:
        weight: Weight = "weak" if "wait-online" in item.name else "lost"  # that one only delays a boot
        return loss(item, "failed", "has failed", weight, ONCE_MORE, startable=item.name.endswith(_NO_JOBS))
    if item.name.endswith(".mount") and old.at_boot and not unit.is_alive:
        return loss(item, "gone", "is no longer mounted", "lost", RETRYING, startable=True)
    return None


def _failed_runs(scene: SampleContext) -> Iterator[Finding]:
    """Yield the units that were idle or unknown before the patch, and have failed since."""
    for item in scene.new:
        if (
            item.kind == "service"
            and (item.kind, item.name) not in scene.unsteady
            and (finding := _arrival(scene, item))
        ):
            yield finding
    for name in scene.before.frequent_jobs:
        if name in scene.course.failed and (job := scene.now.units.get(name)):
            yield _failed_job(scene, Item("service", name, "failed", unit=name), job)


def _arrival(scene: SampleContext, item: Item) -> Finding | None:
    """Return the finding about a service that did not run before the patch and has failed since."""
    old, unit = scene.before.units.get(item.name), scene.now.units.get(item.name)
    patience = RETRYING if unit is not None and unit.is_on_its_way else ONCE_MORE
    if _is_new_rival(scene, item.name):
        predicate = "is newly enabled and has failed for a port in use, which it may take at the next boot"
        return loss(item, "failed", predicate, "lost", patience)
    if item.state != "failed" or (old is not None and (old.is_up or scene.booted)):
        return None  # a boot starts what its admin had stopped, and what has failed at each boot
    if old is not None and unit is not None and _has_just_run_well(scene, old):
        return _failed_job(scene, item, unit)
    return loss(item, "failed", "has failed", "weak", patience)


def _is_new_rival(scene: SampleContext, name: str) -> bool:
    """Return whether the update has enabled a service that will compete with another for its port at a boot."""
    old = scene.before.find(name)
    if not scene.now.has("port_in_use", name) or scene.booted or (old is not None and old.at_boot):
        return False
    # It may be the successor of a server that the next boot no longer starts.
    for port in scene.before.served.items:
        owner, present = scene.before.find(port.unit), scene.now.find(port.unit)
        was_enabled = port.kind == "port" and owner is not None and owner.at_boot
        if was_enabled and (present is None or not present.at_boot or present.load != "loaded"):
            return False
    return True


def _failed_job(scene: SampleContext, item: Item, unit: Unit) -> Finding:
    # Its first failure may only have met the update, so a later run has to fail too.
    has_failed_again = unit.started > (scene.course.first or scene.now).time
    return loss(item, "failed", "has failed", "lost" if has_failed_again else "weak", RETRYING)


def _has_just_run_well(scene: SampleContext, old: Unit) -> bool:
    """Return whether a unit that has run since the patch had also run well just before it."""
    return old.result == "success" and bool(old.ended) and scene.before.time - old.ended < RETRYING


KIND = Kind(_observe, _weigh, (_failed_runs,), (suppressions.is_lost_already,))
