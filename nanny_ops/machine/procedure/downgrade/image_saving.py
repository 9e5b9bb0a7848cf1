"""Record the images that a patch replaces, keep them in the guest, and report which of them can go back."""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from nanny_ops.machine.procedure.applications import saved_tags
from nanny_ops.machine.procedure.downgrade import search_step
from nanny_ops.machine.procedure.downgrade.record import Entry, Record
from nanny_ops.machine.procedure.job_context import JobContext
from nanny_ops.protocol.application import Applications, ImageUpdate
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.image_name import DIGEST, as_package
from nanny_ops.protocol.text import clock

#: The bytes below which no image is saved on a storage; other guests share it, and a guest's ``df`` does not show it.
MIN_STORAGE_FREE = 10 * 1024**3


def remember(context: JobContext) -> None:
    """Add the images of a patch to the node's record; a failure of that is none of the patch."""
    facts = context.journal.facts
    changed = [one for one in facts.changed_images if _is_identified(one)]
    if not context.plan.save_packages or context.plan.downgrade is not None or not changed:
        return
    began, entries = facts.began or clock.stamp(context.now()), []
    for image in sorted({one.image for one in changed}):
        update = RecentUpdate(source=as_package(image), patch_id=context.job.job_id, installed_at=began, needs=[])
        entry = Entry(update=update, system=system_of(context))
        entries.append(_with_images(entry, [one for one in changed if one.image == image]))
    try:
        Record.of_images(context).add(entries, context.now())
    except OSError as error:
        context.log(error)
        context.notes.append(f"A downgrade may be refused, since the images could not be recorded: {error.strerror}.")


def settle(context: JobContext) -> None:
    """At the end of a patch, leave the guest exactly those saved images that can still go back."""
    facts = context.journal.facts
    if context.job.dry_run or not facts.has_docker or facts.rolled_back or (entries := _recent(context)) is None:
        return
    wanted = [one for entry in entries for one in entry.images]
    is_storage_low = 0 < facts.storage_free < MIN_STORAGE_FREE
    removed = saved_tags.keep_only(context.target, [] if is_storage_low else wanted)
    if early := [tag for tag in map(saved_tags.tag_of, wanted) if tag in removed]:
        context.notes.append(saved_tags.removal_note(early))


def recent_updates(context: JobContext) -> list[RecentUpdate] | None:
    """Return the updates of images that the guest has at the end of a job; None if the record cannot be read."""
    entries = _recent(context)
    return None if entries is None else [entry.update for entry in entries]


def still_used(entries: Iterable[Entry], applications: Applications | None) -> list[Entry]:
    """Return the updates whose images their services still have, or without a reading the newest of each service."""
    present = None
    if applications is not None and not applications.problem:
        projects = applications.projects
        present = {
            (project.name, one.name, one.image, one.image_id) for project in projects for one in project.services
        }
    found, taken = [], set[tuple[str, str]]()
    for entry in entries:
        images = [one for one in entry.images if (one.project, one.service) not in taken]
        if present is not None:
            images = [one for one in images if (one.project, one.service, one.image, one.image_id) in present]
        if images:
            found.append(_with_images(entry, images))
            taken.update((one.project, one.service) for one in images)
    return found


def system_of(context: JobContext) -> str:
    """Return what tells the guest from another with its VMID; empty before the health check has looked."""
    before = search_step.before(context)
    return before.served.system if before else ""


def _recent(context: JobContext) -> list[Entry] | None:
    if context.job.images is None:
        return []
    try:
        entries = Record.of_images(context).read()
    except OSError as error:
        context.log(error)
        return None
    recent = [entry for entry in entries if entry.update.is_recent(context.now())]
    return still_used(recent, context.journal.facts.applications)


def _is_identified(update: ImageUpdate) -> bool:
    """Return whether the guest has told real IDs and digests; they become arguments and versions."""
    return all(map(DIGEST.fullmatch, (update.image_id, update.digest, update.old_image_id, update.old_digest)))


def _with_images(entry: Entry, images: Sequence[ImageUpdate]) -> Entry:
    digests = dict.fromkeys((one.old_digest, one.digest) for one in images)
    packages = [ReplacedPackage(name=entry.update.source, old_version=old, version=new) for old, new in digests]
    return replace(entry, update=replace(entry.update, packages=packages), images=list(images))
