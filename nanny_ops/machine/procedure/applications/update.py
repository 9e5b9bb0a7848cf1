"""The steps of a patch that updates images: the pull before the snapshot, and the recreation after the script."""

import contextlib
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import TypeVar

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import unprotected
from nanny_ops.machine.procedure.applications import (
    addresses,
    aftercare,
    discovery,
    inspection,
    pull,
    recreation,
    removal,
)
from nanny_ops.machine.procedure.applications.discovery import Found
from nanny_ops.machine.procedure.applications.fetch import Fetcher
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol import image_label, image_name
from nanny_ops.protocol.application import MAX_SERVICES, ImagePlan, ImageUpdate, Project, Service
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.text.plural import counted, first_of

T = TypeVar("T")
PULL, RECREATE = "pull", recreation.NAME
#: How often the containers are read before that counts as failed, and the seconds between.
TRIES, PAUSE = 4, 10


def is_wanted(context: JobContext) -> bool:
    """Return whether the job is to update images."""
    job = context.job
    return job.images is not None and job.images.update and job.vmid is not None and not job.dry_run


def pull_images(context: JobContext) -> str:
    """Pull what is to be updated, and record the work; no container or tag changes. Raises StepFailed, Skip."""
    if context.job.images is None or context.journal.facts.has_docker is False:
        raise Skip("No Docker engine runs.")
    removed = removal.remove_replaced(context.target, context.job.images.remove)
    found = discovery.discover(context.target)
    if problem := found.applications.problem:
        context.notes.append(f"No image was updated. {problem}")
        raise Skip(problem)
    fetcher = Fetcher(context, context.job.images, found, context.pace.tick() + context.job.timeout_seconds)
    puller = _Puller(context, context.job.images, found, fetcher, recreation.Planner(context.target, found))
    works = [work for project in found.applications.projects if (work := puller.prepare(project))]
    context.journal.note(image_work=works, images_left=puller.left)
    count = len({item.image for work in works for item in work.updates})
    gone = f" {counted(len(removed), 'replaced image was', 'replaced images were')} removed." if removed else ""
    return f"{counted(count, 'new image')}.{gone}"


def recreate(context: JobContext) -> None:
    """Give the containers their new images, unless that step has ended already; :func:`failure` tells how it went."""
    was_begun = context.journal.begun(RECREATE)
    if context.job.images is not None and not was_begun and unprotected.applies(context):
        _leave_unprotected(context, context.job.images)
    works = context.journal.facts.image_work
    if not works or context.journal.ended(RECREATE) is not None or (context.cancelled and not was_begun):
        return
    if not was_begun:
        names = {name for work in works for name in work.containers}
        try:
            before = _patiently(context, lambda: aftercare.record(context.target, names, context.job.job_id))
        except MachineError as error:
            left = [replace(item, why="not_reached", reason=error.message[:1024]) for item in _updates(works)]
            context.remember(image_work=[], images_left=[*left, *context.journal.facts.images_left])
            context.notes.append(f"No image was updated. {error.message}")
            return
        context.remember(containers_before=before)
    context.attempt(RECREATE, lambda: _recreate(context, works, was_begun=was_begun))


def _leave_unprotected(context: JobContext, plan: ImagePlan) -> None:
    """Keep only the work for projects that the admin has named for an update without a rollback."""
    facts = context.journal.facts
    if others := [work for work in facts.image_work if work.project not in plan.accepted]:
        left = [replace(item, why="unprotected") for item in _updates(others)]
        accepted = [work for work in facts.image_work if work.project in plan.accepted]
        context.remember(image_work=accepted, images_left=[*left, *facts.images_left])


def _patiently(context: JobContext, read: Callable[[], T]) -> T:
    """Try again, since an engine that starts many containers answers slowly. Raises MachineError."""
    for _turn in range(TRIES - 1):
        with contextlib.suppress(MachineError):
            return read()
        with contextlib.suppress(StepFailed):  # the step after this one sees that the job is cancelled
            context.wait(PAUSE)
    return read()


def _recreate(context: JobContext, works: list[ProjectWork], *, was_begun: bool) -> str:
    """Run the script, and compare the containers with those before it. Raises StepFailed."""
    target, before = context.target, context.journal.facts.containers_before

    def read_members() -> list[inspection.Member]:
        return _patiently(context, lambda: inspection.members(target))

    result = recreation.run(context, works, was_begun=was_begun)
    done = len(works) if result.outcome in GOOD else min(recreation.projects_done(context), len(works) - 1)
    context.remember(projects_done=done, changed_images=_updates(works[: done + 1]))
    if done < len(works):
        reason = f"The project {works[done].project} could not be recreated. {result.reason}"
        with contextlib.suppress(MachineError):  # the guest may stay as it is now
            addresses.refresh(target, before, read_members)
        raise _own_fault(context, reason) if recreation.is_at_fault(context) else StepFailed(Outcome.UNHEALTHY, reason)
    try:
        if damage := _patiently(context, lambda: aftercare.damage(target, before, context.job.job_id)):
            raise _own_fault(context, f"The containers were not recreated with the same settings: {damage}")
        restarted = addresses.refresh(target, before, read_members)
    except MachineError as error:
        raise _own_fault(context, f"The recreation could not be finished. {error.message}") from error
    again = f" Restarted, for an address that has changed: {first_of(restarted, 5)}." if restarted else ""
    return f"Recreated: {_names(_updates(works))}.{again}"


def _own_fault(context: JobContext, reason: str) -> StepFailed:
    """Return the failure of a recreation, and keep the watch from suspecting the images."""
    context.remember(recreation_at_fault=True, changed_images=[])
    return StepFailed(Outcome.UNHEALTHY, f"{reason.rstrip('.')}. No image caused the failure.")


def failure(context: JobContext) -> tuple[Outcome, str] | None:
    """Return the outcome and reason if the recreation has failed."""
    step = context.journal.ended(RECREATE)
    if step is None or step.outcome == "ok":
        return None
    return Outcome.CANCELLED if step.outcome == "cancelled" else Outcome.UNHEALTHY, step.reason


def tidy(context: JobContext) -> None:
    """Remove the tags under which the new images have waited, and so those images that nothing runs."""
    if tags := context.journal.facts.waiting_tags:
        removal.untag(context.target, tags)


def outside_data(context: JobContext) -> list[str]:
    """Return the projects whose new code may have changed data outside the snapshot."""
    if not context.journal.begun(RECREATE):
        return []
    facts = context.journal.facts
    begun = facts.image_work
    if facts.projects_done is not None:  # else any of them may have been reached
        begun = begun[: facts.projects_done + 1]
    return [work.project for work in begun if work.has_outside_data]


def results(context: JobContext) -> list[ImageUpdate]:
    """Return what has happened to the image of each service."""
    works = context.journal.facts.image_work
    done = context.journal.facts.projects_done or 0
    found = _updates(works[:done])
    if failed := failure(context):
        found += [replace(item, why="failed", reason=failed[1][:1024]) for item in _updates(works[done : done + 1])]
        done += 1
    if failed and context.journal.facts.recreation_at_fault:
        found = [replace(item, why="damaged", reason=failed[1][:1024]) for item in found]
    found += [replace(item, why="not_reached", reason="") for item in _updates(works[done:])]
    return [*found, *context.journal.facts.images_left][:MAX_SERVICES]


def summary(context: JobContext) -> str:
    """Return the sentences on the services that have got new images; empty if none has."""
    updated = [item for item in results(context) if not item.why]
    warnings = [f"{item.project}/{item.service}: {item.reason}" for item in updated if item.reason]
    order = context.plan.downgrade
    which = "New" if order is None else "Changed" if order.restore else "Previous"
    return " ".join([f"{which} images: {_names(updated)}.", *warnings[:3]]) if updated else ""


def _updates(works: list[ProjectWork]) -> list[ImageUpdate]:
    return [item for work in works for item in work.updates]


def _names(updates: list[ImageUpdate]) -> str:
    return first_of([f"{item.project}/{item.service}" for item in updates], 5)


@dataclass
class _Puller:
    """Decides about each service."""

    context: JobContext
    plan: ImagePlan
    found: Found
    fetcher: Fetcher
    planner: recreation.Planner
    left: list[ImageUpdate] = field(default_factory=list)

    def prepare(self, project: Project) -> ProjectWork | None:
        """Return the work for a project, and note the services that are left. Raises StepFailed."""
        jobs = {name for files in self.found.files if files.name == project.name for name in files.active}
        services = [replace(item, running=True) if item.name in jobs else item for item in project.services]
        updates = [self._decide(project, item) for item in services]
        # Services of one image have one tag, so none may get what another must not.
        barred = {item.image: item for item in updates if item.why in ("major_version", "newer_than_tested")}
        for number, item in enumerate(updates):
            if not item.why and (other := barred.get(item.image)):
                updates[number] = replace(item, why=other.why, reason=other.reason)
        work, why, reason = None, "stopped", ""
        try:
            if new := [item for item in updates if not item.why]:
                work = self.planner.work_for(project, new)
        except MachineError as error:
            why, reason = "not_kept", plain(error.message)[:1024]
        chosen = {item.service for item in work.updates} if work else set()
        others = (item for item in updates if item.service not in chosen)
        self.left += [item if item.why else replace(item, why=why, reason=reason) for item in others]
        return work

    def _decide(self, project: Project, service: Service) -> ImageUpdate:
        why, digest = self.plan.choose(project, service)
        update = ImageUpdate(project=project.name, service=service.name, image=service.image, digest=digest)
        update = replace(update, old_image_id=service.image_id, old_version=service.version)
        update = replace(update, old_digest=next(iter(service.digests), ""))
        if why:
            outside = ", ".join(item.describe() for item in project.outside) if why == "outside_data" else ""
            return replace(update, why=why, reason=(outside or project.reason)[:1024])
        try:
            old, new = self.fetcher.running(service), self.fetcher.new(service, digest)
            why = new.why or self.fetcher.why_left(service, new)
        except MachineError as error:
            return replace(update, why="not_pulled", reason=error.message[:1024])
        if new.why:
            return replace(update, why=new.why, reason=new.reason)
        update = replace(update, digest=digest or new.digest, image_id=new.details.id)
        version, notes_url = image_label.read(image_name.parse(service.image), new.details.labels)
        update = replace(update, version=version, notes_url=notes_url)
        if why:
            return replace(update, why=why, image_id=old.id if why == "current" else update.image_id)
        if reason := pull.new_major_version(old, new.details):
            return replace(update, why="major_version", reason=reason)
        if new.details.is_older_than(old):
            return replace(update, why="newer_than_tested")
        return replace(update, reason=pull.lost_volumes(old, new.details))
