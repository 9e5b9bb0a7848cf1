"""Compare the containers of a target with those that ran before the patch; stopped ones are nobody's loss."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.container import CONTAINER, Container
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
from nanny_ops.machine.procedure.health.services import Services

#: Seconds after which a container that still runs is taken for a service, whatever its settings.
LASTING = 6 * 3600
#: A container that has ended within so many seconds before the engine's start was stopped by its restart.
RESTART = 120
#: The engine as the subject of a finding.
DOCKER = Item("service", "docker.service", "")


@dataclass(frozen=True)
class Containers:
    """One comparison; crash loops are judged as those of other services."""

    services: Services

    def of(self, item: Item) -> Finding | None:
        """Return what has become of a container that ran before."""
        before, now = self.services.before, self.services.now
        old, present = before.containers[item.name], now.containers.get(item.name)
        if now.engine is not None and now.engine.started is None:
            return starting(item, "cannot be read, since Docker does not answer")
        if present is None or not (present.is_up or present.is_on_its_way):
            finding = self._down(item, old, present)
            awaited = self._awaited() if finding.weight != "note" else ""
            return starting(item, f"may wait for {awaited}, which is still starting") if awaited else finding
        return self._up(item, old, present)

    def _awaited(self) -> str:
        """Return a unit that may yet start containers: the engine's, or one that runs ``docker compose up``."""
        before = self.services.before.units
        units = (unit for unit in self.services.now.units.values() if unit.is_on_its_way and "restart" not in unit.sub)
        names = (unit.name for unit in units if unit.name in before and before[unit.name].is_up)
        return next((name for name in names if not name.startswith(CONTAINER)), "")

    def _up(self, item: Item, old: Container, present: Container) -> Finding | None:
        finding = self.services.running(item, present)
        if finding is not None and finding.weight != "note":
            return finding
        return self._health(item, old, present) or self._listeners(item, old, present) or finding

    def others(self) -> Iterator[Finding]:
        """Yield the findings about the engine itself, and about jobs that fail with their new image."""
        for name, old in self.services.before.containers.items():
            job = self.services.now.containers.get(name)
            if old.active == "inactive" and job and job.active == "failed" and job.image_id != old.image_id:
                yield loss(Item("service", name, ""), *_ending(job, was_stopped=False), "firm", ONCE_MORE)
        before = self.services.before.engine
        if before is not None and before.started is None:
            yield unknown(DOCKER, "did not answer before the patch, so its containers are not compared", 0)
        if problem := self.services.now.proof:
            predicate = f"runs, but can no longer start a container: {problem.rstrip('.')}"
            yield loss(DOCKER, "cannot_start", predicate, "lost", ONCE_MORE)

    def _health(self, item: Item, old: Container, present: Container) -> Finding | None:
        if old.health == "unhealthy":
            return None
        if present.health == "starting" and self.services.course.is_new(present, self.services.now):
            return starting(item, "has not passed its healthcheck yet")
        if present.health != "unhealthy":
            return None
        # If no container was restarted, the check more likely fails for a reason outside the guest.
        is_ours = any(name.startswith(CONTAINER) for name in self.services.course.up_since)
        weight: Weight = "weak"
        if old.health == "healthy":
            weight = "firm" if is_ours else "lost"
        return replace(loss(item, "failed", "fails its healthcheck", weight, RETRYING), explains=True)

    def _listeners(self, item: Item, old: Container, present: Container) -> Finding | None:
        """Return the finding about ports inside a container; a published one accepts connections even without them."""
        closed = old.listens - present.listens
        if not closed or not self.services.course.is_new(present, self.services.now):
            return None
        is_published = any(inner in closed for _outer, inner in old.published)
        weight: Weight = "firm" if is_published or not present.listens else "weak"
        ports = profile.listed([str(port) for port in sorted(closed)], ", ")
        patience = RETRYING if present.listens else SILENT
        return replace(loss(item, "gone", f"no longer listens on TCP port {ports}", weight, patience), explains=True)

    def _down(self, item: Item, old: Container, present: Container | None) -> Finding:
        """Return the finding about a container that has ended, was removed, or went with the engine."""
        services, is_service = self.services, old.serves or self.services.before.time - old.started > LASTING
        has_failed = present is not None and (present.exit_status != 0 or bool(present.error))
        is_replaced = present is not None and present.id != old.id
        was_stopped = not is_replaced and item.name not in services.course.ended and self._went_with_the_engine(present)
        if (old.is_transient and not is_service) or not (is_service or has_failed or was_stopped):
            return note(item, "gone", "has ended; it had no restart policy, and listened on nothing")
        if present is None or old.is_task:
            return loss(item, "gone", "no longer runs", "firm" if was_stopped and old.at_boot else "weak", RETRYING)
        how, predicate = _ending(present, was_stopped=was_stopped)
        if was_stopped:
            # Without a restart policy it would stay down after a rollback too.
            has_tried = old.at_boot or item.name in services.course.started
            weight: Weight = "firm" if has_tried and not services.was_unsteady(old) else "weak"
            # What the patch has recreated, it has started once already.
            may_start = is_service or any(image.startswith(old.image_id) for image in services.course.replaced_images)
            return loss(item, how, predicate, weight, ONCE_MORE if present.error else RETRYING, startable=may_start)
        if is_replaced or present.error or (has_failed and is_service and not old.at_boot):
            weight = "weak" if services.was_unsteady(old) else "firm"
            is_own_end = is_replaced or present.error or present.exit_status not in (137, 143)
            # One that Compose has created and not started must wait for a job that has failed.
            may_start = is_service and present.state == "exited"
            return loss(item, how, predicate, weight if is_own_end else "weak", ONCE_MORE, startable=may_start)
        return loss(item, how, predicate, "weak", SILENT if is_service else ONCE_MORE)  # a backup may have stopped it

    def _went_with_the_engine(self, present: Container | None) -> bool:
        before, now = self.services.before.engine, self.services.now.engine
        if now is None:
            return True
        is_restarted = before != now or self.services.booted
        return is_restarted and (present is None or present.ended > (now.started or 0) - RESTART)


def _ending(container: Container, *, was_stopped: bool) -> tuple[str, str]:
    if container.error:
        return "failed", f"cannot be started: {container.error.rstrip('.')}"
    if container.state == "paused":
        return "gone", "is paused"
    if container.exit_status and not was_stopped:
        return "failed", f"has ended with exit code {container.exit_status}"
    return "gone", "no longer runs"
