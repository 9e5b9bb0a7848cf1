"""The container images in a patch: what its order says about them, and what its result means."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.applications.status import INTERVAL, Guest, Known
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import patch_status_store, snapshot_store
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.agents.policy import how_to_allow_feature
from nanny_ops.protocol.application import MAX_SERVICES, WHY_LEFT, ImagePlan
from nanny_ops.protocol.image_name import DIGEST, as_package
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.text.plural import first_of

MAX_PATHS_NAMED = 5


def obstacle(tx: Tx, agent: Agent) -> str:
    """Return why an agent updates no images; empty if it does, or if its policy is not known."""
    if refusal := capability.refusal_of(agent, "update images"):
        return refusal
    if (policy := policies.get_policy(tx, agent)) is not None and not policy.images:
        return f"The local policy of {agent.hostname} does not allow image updates. {how_to_allow_feature('images')}"
    return ""


def with_plan(tx: Tx, spec: PatchSpec, agent: Agent, place: TargetId, vmid: int | None, now: datetime) -> PatchSpec:
    """Return a spec with its plan for images. Where they cannot be updated, the packages still are."""
    if vmid is None:
        return replace(spec, update_images=False, accept_outside_data=[])
    if spec.update_images and (reason := obstacle(tx, agent)):
        accepted = spec.accept_outside_data if spec.run_updaters else []
        spec = replace(spec, update_images=False, accept_outside_data=accepted, images_obstacle=reason)
    if capability.is_nannyagent(agent):
        return spec
    guest = Guest.of(tx, patch_status_store.find(tx, *place))
    # The guest's earlier answers say nothing about the images that this patch puts in place.
    is_stale = guest.known.asked_at <= now - INTERVAL or (spec.update_images and spec.mode == "apply")
    ask = {item.image for item in guest.for_guest() if is_stale or not (item.newest or item.problem)}
    remove = _unneeded(tx, guest.known, place.scope, vmid) if spec.update_images else []
    return replace(spec, images=ImagePlan(ask=sorted(ask), remove=remove))


def _unneeded(tx: Tx, known: Known, scope: str, vmid: int) -> list[str]:
    """Return the replaced images of patches whose snapshots are gone, or that had none."""
    rows = snapshot_store.of_guests(tx, scope, [vmid]) if known.replaced else []
    kept = {row.operation_id for row in rows if row.state in snapshot_store.EXISTING_STATES}
    return sorted({key for order_id, ids in known.replaced.items() if order_id not in kept for key in ids})[
        :MAX_SERVICES
    ]


def summary(order: StoredOrder, report: PatchReport | None) -> dict[str, Any]:
    """Return what is kept with an order: the number of updated services, or why the guest's images were left."""
    if report is None:
        return {}
    has_none = report.applications is not None and not report.applications.projects
    found = {
        "image_count": sum(not item.why for item in report.images),
        "images_obstacle": "" if has_none else order.request_as(PatchSpec).images_obstacle,
    }
    return {name: value for name, value in found.items() if value}


def warnings(tx: Tx, terms: PatchOptions, agent: Agent, place: TargetId) -> Iterator[str]:
    """Yield what keeps the images of a guest from being updated, and the data that a rollback would not restore."""
    projects = Known.of(patch_status_store.find(tx, *place)).applications.projects
    if projects and (reason := obstacle(tx, agent)):
        yield reason
        return
    if projects and terms.rehearse:
        yield (
            "Image updates cannot be rehearsed, so the guest is not patched while an image update is pending. Update "
            "the images separately."
        )
    for project in projects:
        data = first_of(list(dict.fromkeys(item.describe() for item in project.outside)), MAX_PATHS_NAMED)
        if project.why:
            subject = f"The project {project.name} is" if project.name else "Some containers are"
            yield f"{subject} left: {WHY_LEFT.get(project.why, project.why)}. {project.reason}".strip()
        elif project.in_portainer and not terms.portainer_stacks:
            yield (
                f"The stack {project.name} is managed by Portainer, and is skipped. To update the stack, use "
                "--portainer-stacks."
            )
        elif data and project.name in terms.accept_outside_data:
            risk = "After its update, the guest is not rolled back automatically."
            yield f"The project {project.name} has data outside the snapshot: {data}. {risk}"
        elif data:
            remedy = f"To update it without a rollback, give --accept-outside-data {project.name}."
            yield f"The project {project.name} is skipped, because it has data outside the snapshot: {data}. {remedy}"


def without_packages(request: Mapping[str, Any]) -> dict[str, Any]:
    """Return the request of a patch that has no package to install; without other work, that is a dry run."""
    if request.get("update_images") or request.get("run_updaters"):
        return {**request, "only": [], "exclude": [*request["exclude"], "*"]}
    return {**request, "mode": "dry-run", "protect": "none"}


def changes(tx: Tx, order_id: str) -> list[PackageChange]:
    """Return the images that a patch has put in place or tried to, as versions for the search after a failure."""
    report = patch_store.read_report(tx, order_id)
    tried = {(item.image, item.digest) for item in report.images if item.why in ("", "failed")}
    return [
        PackageChange(name=as_package(image), version=digest)
        for image, digest in sorted(tried)
        if DIGEST.fullmatch(digest)
    ]


def was_own_fault(report: PatchReport) -> bool:
    """Return whether the recreation itself has broken a guest, and the node suspects no package either."""
    return not report.suspects and any(item.why == "damaged" for item in report.images)


def offered(tx: Tx, status: PatchStatus | None) -> set[tuple[str, str]]:
    """Return the newer digests that are known for the images of a guest, as versions."""
    guest = Guest.of(tx, status)
    return {
        (as_package(item.image), digest)
        for _, service, item in guest.services()
        if item.state == "pending"
        for digest in guest.repository(service).aliases(item.newest)
    }


def pending(tx: Tx, status: PatchStatus | None) -> set[str]:
    """Return the images of a guest that may have updates, by their names among packages."""
    return {as_package(item.image) for _, _, item in Guest.of(tx, status).services() if item.may_have_update}


def still_downgraded(status: PatchStatus | None, versions: Iterable[tuple[str, str]], report: PatchReport) -> set[str]:
    """Return the downgraded images whose holds outlast a patch, even if their registries are not asked."""
    known = Known.of(status)
    updated = {as_package(item.image) for item in report.images if item.why in ("", "current")}
    updated -= {update.source for update in report.downgraded}
    behind = {name for name, digest in versions if known.digests(name) and digest not in known.digests(name)}
    return behind - updated
