"""Patch the guests that a person has chosen, in a rollout with the default safeguards."""

from collections.abc import Sequence
from typing import Annotated, Any

from fastapi import Form, Query, Response
from pydantic import BaseModel, Field

from nanny_ops.control.applications import query as image_query
from nanny_ops.control.console import directory
from nanny_ops.control.console.form_values import split
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.failures import condition
from nanny_ops.control.fleet import guest_search, left_alone
from nanny_ops.control.fleet.pages.guest import Wanted, all_guests
from nanny_ops.control.fleet.store import patch_status_store, proxmox_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.selection_store import GuestSummary
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import review as patch_review
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.rollout import RebootRule, RolloutPlan

router = make_router()
Guests = Sequence[Guest | GuestSummary]


class Choice(BaseModel):
    """What the form chooses; ``accept`` has the projects and applications whose data no snapshot covers."""

    reboot: RebootRule = "if-required"
    images: bool = False
    updaters: bool = False
    accept: list[str] = []
    exclude: list[str] = []
    include_held: list[str] = []
    security_only: bool = False
    rehearse: bool = False
    accept_loss: bool = False
    emergency: str = Field(default="", max_length=255)
    key: str = Field(default="", max_length=64)
    step: str = ""


class Selected(Choice):
    """The form for several guests, which the list of guests and a dry run send too."""

    guest: list[str] = []
    #: All guests that match the query of the address.
    everything: bool = False
    #: The packages that are ticked in a dry run.
    skip: list[str] = []


@router.get("/guests/{guest_id}/patch")
@directory.page("Patch a guest", "schedules#default-settings", role="operator")
async def show_guest_patch(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Query()]) -> Response:
    """Say what a patch would do, or why there can be none."""
    return await _show(visit, [await _find(visit, guest_id)], choice)


@router.post("/guests/{guest_id}/patch")
@directory.action("Patch a guest", "/console/guests", also="install updates snapshot")
async def patch_guest(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Form()]) -> Response:
    """Start the patch, or say what it would do with the choices of the form."""
    return await (_show if choice.step == "preview" else _start)(visit, [await _find(visit, guest_id)], choice)


@router.post("/patch/selected")
@directory.action("Patch several guests", "/console/guests", also="install updates reboot images updaters")
async def patch_selected(visit: AsVisit, query: Wanted, sent: Annotated[Selected, Form()]) -> Response:
    """Say what a patch of several guests would do, or start it. Their IDs would not fit into an address."""
    found = guest_search.find(await all_guests(visit, rated=query.needs_updates), query)
    ticked = set(sent.guest)
    guests = [entry.guest for entry in found if sent.everything or entry.guest.id in ticked]
    patch_review.check_guests(guests)
    visit.person.require(guests[0].team_id, "operator", "patch")
    choice = sent.model_copy(update={"exclude": sorted({*split(" ".join(sent.exclude)), *sent.skip})})
    if sent.step == "patch":
        return await _start(visit, guests, choice)
    return await _show(visit, guests, choice)


async def _show(visit: Visit, guests: Guests, choice: Choice) -> Response:
    """Show the plan with its form. It leaves suspects out unless their boxes say otherwise."""
    try:
        # With all that the form can add, so that each suspect has its box before anything is ticked.
        widest = await _plan(
            visit,
            guests,
            Choice(images=True, updaters=True, security_only=choice.security_only, emergency=choice.emergency),
        )
        held = widest.held_suspects()
        # A suspect may be held for only one of several guests, so their exclusions stay.
        left_out = [name for name in choice.exclude if len(guests) > 1 or name not in map(bare_name, held)]
        plan = await _plan(visit, guests, choice.model_copy(update={"exclude": left_out}))
    except ValidationFailed as error:
        obstacle = str(rollout_plan.left_out_reason(error)) if len(guests) == 1 else error.problem
        exclusion = left_alone.exclusion_of(guests[0], visit.now) if len(guests) == 1 else None
        is_closed = error.details.get("left_out", {}).get("why") == "window"
        values = {"obstacle": Advice.of_error(error, obstacle), "exclusion": exclusion, "is_closed": is_closed}
        return visit.render("guest_patch.html", guests=guests, plan=None, **values)
    described = plan_words.describe(plan)
    warned = [f"{plan_words.join(names)}: {text}" for text, names in plan.warnings(brief=True).items()]
    warned += [plan.refusal] if plan.refusal else []
    return visit.render(
        "guest_patch.html",
        guests=guests,
        plan=plan,
        described=described,
        warnings=plan_words.unsaid(warned, described),
        choice=choice,
        left_out=left_out,
        held=held,
        **await visit.control.database.read(lambda tx: _offers(tx, visit, guests, widest)),
    )


def _offers(tx: Tx, visit: Visit, guests: Guests, widest: RolloutPlan) -> dict[str, Any]:
    """Return the values that decide which boxes and notes the form has."""
    team_id, ids = guests[0].team_id, {guest.id for guest in guests}
    only_id = guests[0].id if len(guests) == 1 else ""
    images = [row for row in image_query.rows(tx, [team_id], visit.now, only_id) if row.guest_id in ids]
    outside = {row.project for row in images if row.outside_data and not row.why}
    targets = [target for ring in widest.rings for target in ring.targets]
    outside |= {item.name for target in targets for item in target.applications if item.why == "no_snapshot"}
    places = [TargetId(guest.scope, f"{guest.kind}:{guest.vmid}") for guest in guests]
    statuses = patch_status_store.get_many(tx, [team_id], places)
    omitted = () if only_id else schedule_cover.left_out_by_schedules(tx, team_id)
    planned = {(target.node, target.target) for target in targets}
    patched = [guest for guest in guests if (guest.node, f"{guest.kind}:{guest.vmid}") in planned]
    return {
        "applications": sorted({item.name for status in statuses.values() for item in status.application_statuses}),
        "has_images": bool(images),
        "outside": sorted(outside),
        "needs_repair": bool(only_id) and ((own := condition.at(tx, places[0])).has_fault or own.has_failure),
        "patched": len(targets),
        "unscheduled": [guest.name for guest in patched if guest.id in omitted],
    }


async def _start(visit: Visit, guests: Guests, choice: Choice) -> Response:
    request = _request(guests, choice)
    try:
        rollout = await rollout_api.create_rollout(request, visit.person, visit.control, Response(), choice.key)
    except ValidationFailed as error:
        raise Conflict(Advice.of("No task was started. ", rollout_plan.left_out_reason(error))) from None
    return visit.redirect(f"/console/rollouts/{rollout.id}?follow=true")


async def _plan(visit: Visit, guests: Guests, choice: Choice) -> RolloutPlan:
    return await rollout_api.plan_rollout(_request(guests, choice), visit.person, visit.control)


async def _find(visit: Visit, guest_id: str) -> Guest:
    guest = await visit.control.database.read(lambda tx: proxmox_store.guest(tx, guest_id, visit.person.teams))
    if guest is None:
        raise NotFound(f"There is no guest '{guest_id[:64]}'.")
    return guest


def _request(guests: Guests, choice: Choice) -> rollout_api.RolloutOrder:
    policy = choice.model_dump(include={"rehearse", "exclude", "include_held", "security_only", "emergency"})
    policy |= {"mode": "apply", "update_images": choice.images, "run_updaters": choice.updaters}
    policy["accept_outside_data"] = choice.accept if choice.images or choice.updaters else []
    name = patch_review.name_of([(guest.vmid, guest.name) for guest in guests])
    request = {"name": name, "select": _selection(guests), "policy": policy, "by_hand": True}
    request |= {"team_id": guests[0].team_id, "reboot": choice.reboot, "accept_loss": choice.accept_loss}
    return parse(rollout_api.RolloutOrder, request)


def _selection(guests: Guests) -> dict[str, Any]:
    """Select exactly these guests; another cluster or host may have the same VMIDs."""
    if len(guests) > 1:
        return {"guest_ids": [guest.id for guest in guests]}
    (guest,) = guests
    where = {"clusters": [guest.cluster_pk]} if guest.cluster_pk else {"agents": [guest.reported_by]}
    return {"kinds": [guest.kind], "vmids": [guest.vmid], **where}
