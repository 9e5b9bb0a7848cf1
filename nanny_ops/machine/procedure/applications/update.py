"""The steps of a patch that updates images: the pull before the snapshot, and the recreation after the script."""

from dataclasses import dataclass, field, replace

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import discovery, pull, recreation, removal
from nanny_ops.machine.procedure.applications.discovery import Found
from nanny_ops.machine.procedure.applications.fetch import Fetcher
from nanny_ops.machine.procedure.applications.recreation import Ties
from nanny_ops.machine.procedure.job_context import JobContext, Skip
from nanny_ops.machine.procedure.job_facts import ProjectWork
from nanny_ops.machine.procedure.step_error import StepFailed
from nanny_ops.protocol import image_label, image_name
from nanny_ops.protocol.application import MAX_SERVICES, ImagePlan, ImageUpdate, Project, Service
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.text.plural import counted, first_of

PULL, RECREATE = "pull", recreation.NAME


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
    puller = _Puller(context, context.job.images, found, fetcher)
    works = [work for project in found.applications.projects if (work := puller.prepare(project))]
    context.journal.note(image_work=works, images_left=puller.left)
    count = len({item.image for work in works for item in work.updates})
    gone = f" {counted(len(removed), 'replaced image was', 'replaced images were')} removed." if removed else ""
    return f"{counted(count, 'new image')}.{gone}"


def recreate(context: JobContext) -> None:
    """Give the containers their new images, unless that step has ended already; :func:`failure` tells how it went."""
    works = context.journal.facts.image_work
    was_begun = context.journal.begun(RECREATE)
    if not works or context.journal.ended(RECREATE) is not None or (context.cancelled and not was_begun):
        return

    def work() -> str:
        result = recreation.run(context, works, was_begun=was_begun)
        done = len(works) if result.outcome in GOOD else min(recreation.projects_done(context), len(works) - 1)
        context.remember(projects_done=done, changed_images=_updates(works[: done + 1]))
        if done < len(works):
            outcome = Outcome.CANCELLED if result.outcome is Outcome.CANCELLED else Outcome.UNHEALTHY
            raise StepFailed(outcome, f"The project {works[done].project} could not be recreated. {result.reason}")
        return f"Recreated: {_names(_updates(works))}."

    context.attempt(RECREATE, work)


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
    found += [replace(item, why="not_reached", reason="") for item in _updates(works[done:])]
    return [*found, *context.journal.facts.images_left][:MAX_SERVICES]


def summary(context: JobContext) -> str:
    """Return the sentences on the services that have got new images; empty if none has."""
    updated = [item for item in results(context) if not item.why]
    warnings = [f"{item.project}/{item.service}: {item.reason}" for item in updated if item.reason]
    return " ".join([f"New images: {_names(updated)}.", *warnings[:3]]) if updated else ""


def _updates(works: list[ProjectWork]) -> list[ImageUpdate]:
    return [item for work in works for item in work.updates]


def _names(updates: list[ImageUpdate]) -> str:
    return first_of([f"{item.project}/{item.service}" for item in updates], 5)


def _sparing_opted_out(project: Project, ties: Ties, updates: list[ImageUpdate]) -> list[ImageUpdate]:
    """Leave the updates that would give another image to a service with a label against that.

    Compose gives one image to all services of a tag that it is told, and it is told those that are tied to an update.
    """
    new = {item.service: item.image_id for item in updates if not item.why}
    named = ties.named(new)
    told = [item for item in project.services if item.name in named]
    at_risk = {
        item.name
        for item in told
        for other in told
        if item.opt_out and other.image == item.image and new.get(other.name, other.image_id) != item.image_id
    }
    found = []
    for item in updates:
        if not item.why and (spared := sorted(at_risk & ties.named([item.service]))):
            reason = f"It is tied to {first_of(spared, 3)}, whose tag another service has too."
            found.append(replace(item, why="tied_to_label", reason=reason))
        else:
            found.append(item)
    return found


@dataclass
class _Puller:
    """Decides about each service."""

    context: JobContext
    plan: ImagePlan
    found: Found
    fetcher: Fetcher
    left: list[ImageUpdate] = field(default_factory=list)

    def prepare(self, project: Project) -> ProjectWork | None:
        """Return the work for a project, and note the services that are left. Raises StepFailed."""
        ties = None if project.why or project.name not in self.found.compose else Ties.of(self.found, project)
        jobs = ties.jobs() if ties else set()
        services = [replace(item, running=True) if item.name in jobs else item for item in project.services]
        updates = [self._decide(project, item) for item in services]
        # Services of one image have one tag, so none may get what another must not.
        barred = {item.image: item for item in updates if item.why in ("major_version", "newer_than_tested")}
        for number, item in enumerate(updates):
            if not item.why and (other := barred.get(item.image)):
                updates[number] = replace(item, why=other.why, reason=other.reason)
        if ties:
            updates = _sparing_opted_out(project, ties, updates)
        new = [item for item in updates if not item.why]
        work = recreation.work_for(self.found, project, ties, new) if ties else None
        chosen = work.updates if work else []
        self.left += [replace(item, why=item.why or "stopped") for item in updates if item not in chosen]
        return work

    def _decide(self, project: Project, service: Service) -> ImageUpdate:
        why, digest = self.plan.choose(project, service)
        update = ImageUpdate(project=project.name, service=service.name, image=service.image, digest=digest)
        update = replace(update, old_image_id=service.image_id, old_version=service.version)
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
