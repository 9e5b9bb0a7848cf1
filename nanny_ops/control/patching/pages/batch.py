"""Batches: a dry run of selected targets, its review, and the patch as shown."""

from dataclasses import replace
from functools import partial
from typing import Annotated, Any, Literal

from fastapi import Form, Response

from nanny_ops.control.activity import order_history
from nanny_ops.control.console import directory, terms
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_search
from nanny_ops.control.fleet.pages.guest import Wanted, all_guests
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.page import Paging
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.pages.output import read_progress
from nanny_ops.control.patching import batches, options
from nanny_ops.control.patching import review as patch_review
from nanny_ops.control.patching import verdict as patch_verdict
from nanny_ops.control.patching.api import batch as batch_api
from nanny_ops.control.patching.failure import left_broken
from nanny_ops.control.patching.store import batch_store
from nanny_ops.control.schedules import cover as schedule_cover
from nanny_ops.errors import Conflict
from nanny_ops.protocol import verdict as verdicts
from nanny_ops.protocol.patch import PatchTerms
from nanny_ops.protocol.text.clock import EPOCH

router = make_router("/console/batches")
#: Running and failed orders come first.
RANK = {"running": 0, "failed": 1, "expired": 1}


@router.get("")
@directory.page("Batches", "patching#patch-many-guests")
async def list_batches(visit: AsVisit, paging: Paging) -> Response:
    """Show batches, newest first."""
    return visit.render(
        "patch_batch_list.html", listed=await batch_api.list_patch_batches(visit.person, visit.control, paging)
    )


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
        return await _place(visit, patch_review.of_host(agent))
    ticked = set((await visit.request.form()).getlist("guest"))
    found = guest_search.find(await all_guests(visit, rated=query.needs_updates), query)
    guests = [entry.guest for entry in found if everything or entry.guest.id in ticked]
    if without_unpatched:
        for team_id in {guest.team_id for guest in guests}:
            read = partial(schedule_cover.unpatched_by_choice, team_id=team_id, now=visit.now)
            unpatched = await visit.control.database.read(read)
            guests = [guest for guest in guests if guest.id not in unpatched]
    return await _place(visit, patch_review.of_guests(guests, start_stopped=start_stopped))


@router.get("/{batch_id}")
@directory.page("Batch", "patching#in-the-console")
async def show_batch(visit: AsVisit, batch_id: str, paging: Paging) -> Response:
    """Show a batch with its packages, and the progress of the order that has been running longest."""

    def read(tx: Tx) -> dict[str, Any]:
        batch = batches.visible(tx, visit.person, batch_id)
        orders = sorted(batch_store.orders(tx, batch.id), key=lambda row: RANK.get(row.status, 2))
        shown = batches.to_response(batch, [(row.status, row.outcome, 1) for row in orders])
        running = [row for row in orders if row.status == "running"]
        review = patch_review.of_batch(tx, batch, orders, visit.now)
        unfinished = [row for row in orders if not row.finished_at]
        omitted = schedule_cover.left_out_by_schedules(tx, batch.team_id) if review.targets else set()
        left = patch_review.count_skipped(tx, orders) if shown.state == "ended" else []
        is_reviewed = shown.state != "open" and shown.order.mode == "dry-run"
        checked = [row for row in orders if is_reviewed and row.status == "completed"]
        return {
            "batch": shown,
            "ended": len(orders) - len(unfinished),
            "changed": len(review.targets),
            "changed_names": [target.name for target in review.targets[: terms.NAMED]],
            "unscheduled": [target.name for target in review.targets if target.guest and target.guest.id in omitted],
            "guest_ids": [row.guest_id for row in order_history.with_names(tx, checked) if row.guest_id],
            "protect": review.protect,
            "forecast": review.warnings,
            "verdict_counts": verdicts.count(map(patch_verdict.of, orders)),
            "to_repair": left_broken.names(tx, orders),
            "skipped": batch.skipped,
            "may_patch": batch.team_id in visit.person.teams_as("operator"),
            "author": order_history.author_of(tx, batch.created_by),
            "listed": paging.of(order_history.with_names(tx, orders[paging.offset :][: paging.limit]), len(orders)),
            "completed": sum(row.status == "completed" for row in orders),
            "changes": review.changes,
            "left": [*sorted(review.held.items()), *left],
            "watched": min(running, key=lambda row: row.started_at or EPOCH, default=None),
        }

    values = await visit.control.database.read(read)
    progress = await read_progress(visit, values["watched"]) if values["watched"] else None
    return visit.render("patch_batch.html", **values, progress=progress)


@router.post("/{batch_id}/review")
@directory.action("Install the updates that a dry run showed", "/console/batches")
async def review_batch(
    visit: AsVisit,
    batch_id: str,
    step: Annotated[Literal["repeat", "apply"], Form()],
    protect: Annotated[str, Form()],
    exclude: Annotated[str, Form()] = "",
    security_only: Annotated[bool, Form()] = False,
    probe: Annotated[bool, Form()] = False,
    seen: Annotated[int, Form()] = 0,
    key: Annotated[str, Form(max_length=64)] = "",
) -> Response:
    """Repeat a dry run with other exclusions, or order the patch that it shows."""
    names = sorted({*exclude.replace(",", " ").split(), *map(str, (await visit.request.form()).getlist("skip"))})
    terms = parse(PatchTerms, {"mode": "dry-run", "exclude": names, "security_only": security_only, "protect": protect})

    def propose(tx: Tx) -> patch_review.Proposal:
        batch = batches.visible(tx, visit.person, batch_id)
        return (
            patch_review.to_previewed_patch(tx, batch, terms, seen, probe=probe)
            if step == "apply"
            else patch_review.repeat(tx, batch, terms)
        )

    return await _place(visit, await visit.control.database.read(propose), key if step == "apply" else "")


@router.post("/{batch_id}/cancel")
@directory.action("Cancel a batch", "/console/batches")
async def cancel_batch(visit: AsVisit, batch_id: str) -> Response:
    """Cancel the orders that have not ended."""
    await batch_api.cancel_patch_batch(batch_id, visit.person, visit.control)
    return visit.back("The open tasks were cancelled.")


async def _place(visit: Visit, proposal: patch_review.Proposal, key: str = "") -> Response:
    control, settings = visit.control, visit.control.settings
    terms = options.with_defaults(proposal.request.order, settings)
    request = replace(proposal.request, order=terms)
    plan = await agent_query.plan(
        control, lambda tx: batches.plan(tx, visit.person, request, key, visit.now, proposal.picked)
    )
    if not plan.batch.placed:
        reasons = " ".join(f"{row['name']}: {row['reason']}" for row in plan.batch.skipped[:3])
        raise Conflict(f"No task was started. {reasons or 'The targets do not exist any more.'}")
    if not plan.repeated:
        plan = await agent_query.place(control, lambda tx: batches.place(tx, plan, control.clock()))
    return visit.redirect(f"/console/batches/{plan.batch.id}")
