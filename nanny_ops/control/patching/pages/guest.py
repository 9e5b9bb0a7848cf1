"""Patch one guest with the careful defaults. It is a rollout of one, since only a rollout reboots where required."""

from typing import Annotated

from fastapi import Form, Query, Response
from pydantic import BaseModel, Field

from nanny_ops.control.applications import query as image_query
from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.patching.failure import failure_history
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.image_name import is_image
from nanny_ops.protocol.logic import careful, plan_words
from nanny_ops.protocol.rollout import RolloutPlan

router = make_router("/console/guests/{guest_id}/patch")


class Choice(BaseModel):
    """What the form chooses; ``accept`` has the projects and applications whose data no snapshot covers."""

    images: bool = False
    updaters: bool = False
    accept: list[str] = []
    exclude: list[str] = []
    include_held: list[str] = []
    security_only: bool = False
    rehearse: bool = False
    accept_loss: bool = False
    key: str = Field(default="", max_length=64)


@router.get("")
@directory.page("Patch a guest", "schedules#the-careful-defaults", role="operator")
async def show_guest_patch(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Query()]) -> Response:
    """Say what a patch would do, or why there can be none. It leaves suspects out unless their boxes say otherwise."""
    guest = await _find(visit, guest_id)
    try:
        # With all that the form can add, so that each suspect has its box before anything is ticked.
        widest = await _plan(visit, guest, Choice(images=True, updaters=True, security_only=choice.security_only))
        held = widest.held_suspects()
        left_out = [name for name in choice.exclude if name not in map(_pattern, held)]
        plan = await _plan(visit, guest, choice.model_copy(update={"exclude": left_out}))
    except ValidationFailed as error:
        obstacle = rollout_plan.left_out_reason(error)
        return visit.render("guest_patch.html", guest=guest, plan=None, choice=choice, obstacle=obstacle)
    described = plan_words.describe(plan)
    warnings = plan_words.unsaid([f"{guest.name}: {text}" for text in plan.warnings(brief=True)], described)
    rows = await visit.control.database.read(lambda tx: image_query.rows(tx, visit.person.teams, visit.now, guest_id))
    outside = {row.project for row in rows if row.outside_data and not row.why}
    outside |= {item.name for item in widest.rings[0].targets[0].applications if item.why == "no_snapshot"}
    place = (guest.scope, f"{guest.kind}:{guest.vmid}")
    status = await visit.control.database.read(lambda tx: patch_status_store.find(tx, *place))
    form = {
        "applications": status.application_statuses if status else [],
        "has_images": bool(rows),
        "outside": sorted(outside),
        "choice": choice,
        "left_out": left_out,
        "held": held,
        "needs_repair": failure_history.of(status).damage is not None,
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


def _pattern(name: str) -> str:
    return name if is_image(name) else bare_name(name)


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
    policy = choice.model_dump(include={"rehearse", "exclude", "include_held", "security_only"})
    policy |= {"update_images": choice.images, "run_updaters": choice.updaters}
    policy["accept_outside_data"] = choice.accept if choice.images or choice.updaters else []
    request = careful.by_hand([name], select, policy, reboots=True)
    return parse(rollout_api.RolloutOrder, request | {"team_id": guest.team_id, "accept_loss": choice.accept_loss})
