"""Docker's containers: whether each still runs, passes its healthcheck and listens."""

from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.container import CONTAINER, Container, without_error
from nanny_ops.machine.procedure.health.finding import (
    ONCE_MORE,
    RETRYING,
    SILENT,
    Finding,
    Weight,
    loss,
    note,
    starting,
    unknown,
)
from nanny_ops.machine.procedure.health.kinds import services
from nanny_ops.machine.procedure.health.kinds.kind import Kind, subject
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext

#: Seconds after which a container that still runs is taken for a service, whatever its settings.
LASTING = 6 * 3600
#: A container that has ended within so many seconds before the engine's start was stopped by its restart.
RESTART = 120
#: The engine as the subject of a finding.
DOCKER = Item("service", "docker.service", "")


def _observe(look: Sample) -> Iterator[Observation]:
    for name, container in look.containers.items():
        if container.is_up:
            yield Observation("service", name, "runs")
            yield Observation("service", name, "not unhealthy", container.health != "unhealthy")
            yield Observation("service", name, "healthy", container.health == "healthy")
            yield from (Observation("service", name, f"listens: {port}") for port in container.listens)
        elif not container.is_on_its_way:
            yield Observation("service", name, "ends well", container.active != "failed")


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    item = subject(lost)
    old, present = scene.before.containers[item.name], scene.now.containers.get(item.name)
    if _unsettled(scene, old) or lost.seen.ability == "healthy":  # a check that has only begun anew has not failed
        return None
    if lost.seen.ability == "ends well":
        return _failed_job(item, old, present)
    if present is None or not present.is_alive:
        finding = replace(_down(scene, item, old, present), is_outage=True)
        awaited = _awaited(scene) if finding.weight != "note" else ""
        return starting(item, f"may wait for {awaited}, which is still starting") if awaited else finding
    if lost.seen.ability == "not unhealthy":
        return _unhealthy(scene, item, old)
    return _closed_ports(scene, item, old, present)


def _remarks(scene: SampleContext) -> Iterator[Finding]:
    for old in scene.before.containers.values():
        if finding := _unsettled(scene, old) or _as_service(scene, old):
            yield finding
    engine = scene.before.engine
    if engine is not None and engine.started is None:
        yield unknown(DOCKER, "did not answer before the patch, so its containers are not compared", 0)


def _as_service(scene: SampleContext, old: Container) -> Finding | None:
    item, present = scene.before.served.find("service", old.name), scene.now.containers.get(old.name)
    return services.unsettled(scene, item, present) if item and present and present.is_alive else None


def _unsettled(scene: SampleContext, old: Container) -> Finding | None:
    """Return the finding about a container that crashes or may be starting, so that its state says nothing yet."""
    item, present = Item("service", old.name, ""), scene.now.containers.get(old.name)
    if not old.is_up:
        return None
    if scene.now.engine is not None and scene.now.engine.started is None:
        return starting(item, "cannot be read, since Docker does not answer")
    finding = _as_service(scene, old)
    if finding is not None and finding.weight != "note":
        return finding
    if present and present.health == "starting" and old.health != "unhealthy" and scene.has_new_process(old.name):
        return starting(item, "has not passed its healthcheck yet")
    return None


def _awaited(scene: SampleContext) -> str:
    """Return a unit that may yet start containers: the engine's, or one that runs ``docker compose up``."""
    before = scene.before.units
    units = (unit for unit in scene.now.units.values() if unit.is_on_its_way and "restart" not in unit.sub)
    names = (unit.name for unit in units if unit.name in before and before[unit.name].is_up)
    return next((name for name in names if not name.startswith(CONTAINER)), "")


def _failed_job(item: Item, old: Container, present: Container | None) -> Finding | None:
    if present is None or present.image_id == old.image_id:
        return None
    return loss(item, *_ending(present, was_stopped=False), "firm", ONCE_MORE)


def _unhealthy(scene: SampleContext, item: Item, old: Container) -> Finding:
    # If no container was restarted, the check more likely fails for a reason outside the guest.
    is_ours = any(name.startswith(CONTAINER) for name in scene.course.up_since)
    weight: Weight = "weak"
    if old.health == "healthy":
        weight = "firm" if is_ours else "lost"
    return replace(loss(item, "failed", "fails its healthcheck", weight, RETRYING), explains=True)


def _closed_ports(scene: SampleContext, item: Item, old: Container, present: Container) -> Finding | None:
    """Return the finding about ports inside a container; a published one accepts connections even without them."""
    closed = old.listens - present.listens
    if not closed or not scene.course.is_new(present, scene.now):
        return None
    is_published = any(inner in closed for _outer, inner in old.published)
    weight: Weight = "firm" if is_published or not present.listens else "weak"
    ports = profile.listed([str(port) for port in sorted(closed)], ", ")
    patience = RETRYING if present.listens else SILENT
    return replace(loss(item, "gone", f"no longer listens on TCP port {ports}", weight, patience), explains=True)


def _down(scene: SampleContext, item: Item, old: Container, present: Container | None) -> Finding:
    """Return the finding about a container that has ended, was removed, or went with the engine."""
    is_service = old.serves or scene.before.time - old.started > LASTING
    has_failed = present is not None and (present.exit_status != 0 or bool(present.error))
    is_replaced = present is not None and present.id != old.id
    was_stopped = not is_replaced and item.name not in scene.course.ended and _went_with_the_engine(scene, present)
    if (old.is_transient and not is_service) or not (is_service or has_failed or was_stopped):
        return note(item, "gone", "has ended; it had no restart policy, and listened on nothing")
    if present is None or old.is_task:
        return loss(item, "gone", "no longer runs", "firm" if was_stopped and old.at_boot else "weak", RETRYING)
    how, predicate = _ending(present, was_stopped=was_stopped)
    if was_stopped:
        # Without a restart policy it would stay down after a rollback too.
        has_tried = old.at_boot or item.name in scene.course.started
        weight: Weight = "firm" if has_tried and not scene.was_unsteady(old) else "weak"
        # What the patch has recreated, it has started once already.
        may_start = is_service or any(image.startswith(old.image_id) for image in scene.course.replaced_images)
        return loss(item, how, predicate, weight, ONCE_MORE if present.error else RETRYING, startable=may_start)
    if is_replaced or present.error or (has_failed and is_service and not old.at_boot):
        weight = "weak" if scene.was_unsteady(old) else "firm"
        is_own_end = is_replaced or present.error or present.exit_status not in (137, 143)
        # One that Compose has created and not started must wait for a job that has failed.
        may_start = is_service and present.state == "exited"
        return loss(item, how, predicate, weight if is_own_end else "weak", ONCE_MORE, startable=may_start)
    return loss(item, how, predicate, "weak", SILENT if is_service else ONCE_MORE)  # a backup may have stopped it


def _went_with_the_engine(scene: SampleContext, present: Container | None) -> bool:
    before, now = scene.before.engine, scene.now.engine
    if now is None:
        return True
    is_restarted = before != now or scene.booted
    return is_restarted and (present is None or present.ended > (now.started or 0) - RESTART)


def _ending(container: Container, *, was_stopped: bool) -> tuple[str, str]:
    if container.error:
        return "failed", f"cannot be started: {container.error.rstrip('.')}"
    if container.state == "paused":
        return "gone", "is paused"
    if container.exit_status and not was_stopped:
        return "failed", f"has ended with exit code {container.exit_status}"
    return "gone", "no longer runs"


KIND = Kind(
    _observe,
    _weigh,
    (_remarks,),
    (suppressions.comes_and_goes, suppressions.is_lost_already),
    {"container": without_error},
)
