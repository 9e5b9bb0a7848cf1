"""Which images the targets of a rollout get: those of its canaries and approved plan, if they are old enough."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.applications.status import Guest
from nanny_ops.control.applications.store import Tag
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import ImageDigest, ImagePlan
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.rollout import PlannedImage, RolloutTerms


def proved(report: PatchReport) -> dict[str, str]:
    """Return the digests that a target runs after its patch, by image; one that it has left proves nothing."""
    usable = [
        item for item in report.images if item.why in ("", "current") and image_name.DIGEST.fullmatch(item.digest)
    ]
    return {item.image: item.digest for item in sorted(usable, key=lambda item: item.why == "")}


def narrow(
    plan: ImagePlan, terms: RolloutTerms, guest: Guest, now: datetime, tested: Mapping[str, str] | None
) -> ImagePlan:
    """Return a plan with the digests that a target may get; ``tested`` is None unless it follows canaries."""
    digests, others = dict(tested or {}), ""
    if tested is not None and terms.if_untested != "install":
        others = "untested"
    elif terms.min_age_hours:
        digests = _old_enough(guest, now - timedelta(hours=terms.min_age_hours)) | digests
        others = "too_new" if any(tag.seen for tag in guest.tags.values()) else "age_unknown"
    given = [ImageDigest(image=image, digest=digest) for image, digest in sorted(digests.items())]
    return replace(plan, digests=given, others=others)


def _old_enough(guest: Guest, before: datetime) -> dict[str, str]:
    """Return the newest digest of each image that was first seen before a time, or that runs and is the newest."""
    found: dict[str, str] = {}
    for service in guest.known.tracked:
        seen = guest.tags.get(service.image, Tag()).seen
        latest = list(reversed(list(seen)))
        runs = guest.repository(service).runs
        running = next((place for place, digest in enumerate(latest) if runs(digest)), len(latest))
        newer = latest[:running]
        if aged := [digest for digest in newer if seen[digest] <= before]:
            found[service.image] = aged[0]
        elif latest and not newer:
            found.setdefault(service.image, latest[0])
    return found


def within_plan(plan: ImagePlan, planned: Sequence[Mapping[str, str]]) -> ImagePlan:
    """Return a plan that updates only the images of an approved one; like packages, they are bound by name."""
    approved = {item["image"] for item in planned if not item["why"]}
    given = {item.image: item for item in plan.digests if item.image in approved}
    if not plan.others:
        given = {image: ImageDigest(image=image, digest="") for image in sorted(approved)} | given
    return replace(plan, digests=list(given.values()), others=plan.others or "not_approved")


def forecast(
    plan: ImagePlan, guest: Guest, excluded: Collection[str], accepted: Sequence[str]
) -> Iterator[PlannedImage]:
    """Yield the services that may have an update, each with the digest that it gets or the reason why it is left."""
    plan = replace(plan, held=list(excluded), accepted=list(accepted))
    for project, service, status in guest.services():
        why, digest = plan.choose(project, service)
        if not status.may_have_update or why == "current":
            continue
        if not why and plan.is_suspect(service.image, guest.repository(service).aliases(digest or status.newest)):
            why = "suspect"
        yield PlannedImage(
            project=project.name,
            service=service.name,
            image=service.image,
            digest=digest or status.newest,
            why=why,
            outside_data=status.outside_data,
        )
