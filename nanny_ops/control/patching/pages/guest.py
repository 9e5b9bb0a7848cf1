"""Patch one guest with the careful defaults. It is a rollout of one, since only a rollout reboots where required."""

from typing import Annotated

from fastapi import Form, Query, Response
from pydantic import BaseModel, Field

from nanny_ops.control.applications import query as image_query
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.logic import careful, plan_words
from nanny_ops.protocol.rollout import RolloutPlan

router = make_router("/console/guests/{guest_id}/patch")


class Choice(BaseModel):
    """What the form chooses; ``accept`` has Compose projects with data outside the snapshot."""

    images: bool = False
    updaters: bool = False
    accept: list[str] = []
    exclude: list[str] = []
    security_only: bool = False
    rehearse: bool = False
    key: str = Field(default="", max_length=64)


@router.get("")
@directory.page("Patch a guest", "schedules#the-careful-defaults", role="operator")
async def show_guest_patch(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Query()]) -> Response:
    """Say what a patch would do, or why there can be none. It leaves suspects out unless their boxes are cleared."""
    guest = await _find(visit, guest_id)
    try:
        plan = await _plan(visit, guest, choice.model_copy(update={"exclude": []}))
        suspects = plan.suspects()
        left_out = {bare_name(name): f"{label}, a suspect of a failed patch" for name, label in suspects.items()}
        left_out |= {name: name for name in choice.exclude if name not in left_out}
        if left_out:
            plan = await _plan(visit, guest, choice.model_copy(update={"exclude": list(left_out)}))
    except ValidationFailed as error:
        obstacle = rollout_plan.left_out_reason(error)
        return visit.render("guest_patch.html", guest=guest, plan=None, choice=choice, obstacle=obstacle)
    described = plan_words.describe(plan)
    warnings = plan_words.unsaid([f"{guest.name}: {text}" for text in plan.warnings(brief=True)], described)
    rows = await visit.control.database.read(lambda tx: image_query.rows(tx, visit.person.teams, visit.now, guest_id))
    outside = sorted({row.project for row in rows if row.outside_data and not row.why})
    place = (guest.scope, f"{guest.kind}:{guest.vmid}")
    status = await visit.control.database.read(lambda tx: patch_status_store.find(tx, *place))
    form = {
        "applications": status.application_statuses if status else [],
        "has_images": bool(rows),
        "outside": outside,
        "choice": choice,
        "left_out": left_out,
    }
    return visit.render("guest_patch.html", guest=guest, plan=plan, described=described, warnings=warnings, **form)


@router.post("")
@directory.action("Patch a guest", "/console/guests", also="install updates careful")
async def patch_guest(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Form()]) -> Response:
    """Start the patch."""
    guest = await _find(visit, guest_id)
    request = _request(guest, choice)
    try:
        rollout = await rollout_api.create_rollout(request, visit.person, visit.control, Response(), choice.key)
    except ValidationFailed as error:
        raise Conflict(f"Nothing was ordered. {rollout_plan.left_out_reason(error)}") from None
    return visit.redirect(f"/console/rollouts/{rollout.id}?follow=true")


async def _plan(visit: Visit, guest: Guest, choice: Choice) -> RolloutPlan:
    return await rollout_api.plan_rollout(_request(guest, choice), visit.person, visit.control)


async def _find(visit: Visit, guest_id: str) -> Guest:
    guest = await visit.control.database.read(lambda tx: proxmox_store.guest(tx, guest_id, visit.person.teams))
    if guest is None:
        raise NotFound(f"There is no guest '{guest_id[:64]}'.")
    return guest


def _request(guest: Guest, choice: Choice) -> rollout_api.RolloutOrder:
    # Another cluster or host may have the same VMID.
    where = {"clusters": [guest.cluster_pk]} if guest.cluster_pk else {"agents": [guest.reported_by]}
    select = {"kinds": [guest.kind], "vmids": [guest.vmid], **where}
    name = guest.name[:128] if guest.name.isprintable() else str(guest.vmid)
    policy = choice.model_dump(include={"rehearse", "exclude", "security_only"})
    policy |= {"update_images": choice.images, "accept_outside_data": choice.accept if choice.images else []}
    policy |= {"run_updaters": choice.updaters}
    values = {"name": name, "select": select, "rings": [], "team_id": guest.team_id, "policy": policy}
    return parse(rollout_api.RolloutOrder, careful.terms(values))
