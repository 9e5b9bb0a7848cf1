"""A dry run of selected targets, its review, and the patch as shown."""

from functools import partial
from typing import Annotated, Any, Literal

import msgspec
from fastapi import Form, Response

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import order_history
from nanny_ops.control.console import directory, terms
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.pages.guest import Wanted, all_guests
from nanny_ops.control.http.page import Paging
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.pages.output import read_progress
from nanny_ops.control.rollouts import api as rollout_api
from nanny_ops.control.rollouts import as_shown
from nanny_ops.control.rollouts import plan as rollout_plan
from nanny_ops.control.rollouts import review as patch_review
from nanny_ops.control.rollouts import view as rollout_view
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.errors import Conflict, NotFound, ValidationFailed
from nanny_ops.protocol.action import Advice
from nanny_ops.protocol.rollout import Rollout
from nanny_ops.protocol.selection import Skipped
from nanny_ops.protocol.text.clock import EPOCH

router = make_router("/console/dry-runs")
#: Running and failed targets come first.
RANK = {"running": 0, "failed": 1, "missed": 1}


@router.post("")
@directory.action("Patch guests, beginning with a dry run", "/console/guests", also="install updates check")
async def create_dry_run(
    visit: AsVisit,
    query: Wanted,
    everything: Annotated[bool, Form()] = False,
    without_unpatched: Annotated[bool, Form()] = False,
    agent_id: Annotated[str, Form(max_length=64)] = "",
    start_stopped: Annotated[bool, Form()] = False,
) -> Response:
    """Order a dry run of a host, of the ticked guests, or of all that match the query."""
    if agent_id:
        agent = await visit.control.database.read(lambda tx: order_service.get_agent(tx, visit.person, agent_id))
        return await _start(visit, patch_review.of_host(agent))
    ticked = set((await visit.request.form()).getlist("guest"))
    found = guest_search.find(await all_guests(visit, rated=query.needs_updates), query)
    guests = [entry.guest for entry in found if everything or entry.guest.id in ticked]
    if without_unpatched:
        for team_id in {guest.team_id for guest in guests}:
            read = partial(schedule_cover.unpatched_by_choice, team_id=team_id, now=visit.now)
            unpatched = await visit.control.database.read(read)
            guests = [guest for guest in guests if guest.id not in unpatched]
    return await _start(visit, patch_review.of_guests(guests, start_stopped=start_stopped))


@router.get("/{rollout_id}")
@directory.page("Dry run", "patching#in-the-console")
async def show_dry_run(visit: AsVisit, rollout_id: str, paging: Paging) -> Response:
    """Show a dry run with its packages, and the progress of the order that has been running longest."""

    def read(tx: Tx) -> dict[str, Any]:
        rollout = _find(tx, visit.person, rollout_id)
        targets = sorted(rollout_store.targets_among(tx, rollout.id, None), key=lambda row: RANK.get(row.state, 2))
        by_place = as_shown.dry_runs(tx, rollout.id)
        orders = list(by_place.values())
        named = dict(zip(by_place, order_history.with_names(tx, orders), strict=True))
        running = [row for row in orders if row.status == "running"]
        review = patch_review.of_dry_run(tx, rollout, by_place, visit.now)
        omitted = schedule_cover.left_out_by_schedules(tx, rollout.team_id) if review.targets else set()
        left = patch_review.count_skipped(tx, orders) if rollout.finished_at else []
        rows = [(target, named.get(target.place)) for target in targets[paging.offset :][: paging.limit]]
        return {
            "rollout": rollout,
            "size": len(targets),
            "changed": len(review.targets),
            "changed_names": [target.name for target in review.targets[: terms.NAMED]],
            "unscheduled": [target.name for target in review.targets if target.guest and target.guest.id in omitted],
            "guest_ids": [row.guest_id for row in named.values() if row.guest_id and row.order.status == "completed"],
            "protect": review.protect,
            "forecast": review.warnings,
            "skipped": msgspec.convert(rollout_store.left_out(tx, rollout.id), list[Skipped]),
            "may_patch": rollout.team_id in visit.person.teams_as("operator"),
            "author": order_history.author_of(tx, rollout.created_by),
            "listed": paging.of(rows, len(targets)),
            "completed": sum(row.status == "completed" for row in orders),
            "changes": review.changes,
            "left": [*sorted(review.held.items()), *left],
            "watched": min(running, key=lambda row: row.started_at or EPOCH, default=None),
        }

    values = await visit.control.database.read(read)
    progress = await read_progress(visit, values["watched"]) if values["watched"] else None
    return visit.render("dry_run.html", **values, progress=progress)


@router.post("/{rollout_id}/review")
@directory.action("Install the updates that a dry run showed", "/console/orders")
async def review_dry_run(
    visit: AsVisit,
    rollout_id: str,
    step: Annotated[Literal["repeat", "apply"], Form()],
    protect: Annotated[str, Form()],
    exclude: Annotated[str, Form()] = "",
    security_only: Annotated[bool, Form()] = False,
    probe: Annotated[bool, Form()] = False,
    seen: Annotated[int, Form()] = 0,
    key: Annotated[str, Form(max_length=64)] = "",
) -> Response:
    """Repeat a dry run with other exclusions, or start the patch that it shows."""
    names = sorted({*exclude.replace(",", " ").split(), *map(str, (await visit.request.form()).getlist("skip"))})
    chosen: dict[str, Any] = {"exclude": names, "security_only": security_only, "protect": protect}

    def propose(tx: Tx) -> dict[str, Any]:
        dry_run = _find(tx, visit.person, rollout_id)
        visit.person.require(dry_run.team_id, "operator", "patch")
        if step == "repeat":
            return patch_review.repeat(dry_run, chosen)
        return patch_review.patch_as_shown(tx, dry_run, chosen if probe else chosen | {"probes": []}, seen)

    return await _start(visit, await visit.control.database.read(propose), key if step == "apply" else "")


def _find(tx: Tx, person: Person, rollout_id: str) -> Rollout:
    rollout = rollout_view.get(tx, person, rollout_id)
    if not rollout.request.is_reviewed:
        raise NotFound(f"There is no dry run '{rollout.id}'.")
    return rollout


async def _start(visit: Visit, values: dict[str, Any], key: str = "") -> Response:
    request = parse(rollout_api.RolloutOrder, values)
    try:
        rollout = await rollout_api.create_rollout(request, visit.person, visit.control, Response(), key)
    except ValidationFailed as error:
        if not (first := error.details.get("left_out")):
            raise
        raise Conflict(
            Advice.of(f"No task was started. {first['name']}: ", rollout_plan.left_out_reason(error))
        ) from None
    return visit.redirect(f"/console/{'dry-runs' if request.is_reviewed else 'rollouts'}/{rollout.id}")
