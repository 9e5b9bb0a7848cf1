"""The recent updates of a guest, the plan of a downgrade or a search, and its progress and result."""

from dataclasses import replace
from typing import Annotated, Any, Literal

from fastapi import Form, Query, Response
from pydantic import BaseModel, Field

from nanny_ops.control.activity import order_history
from nanny_ops.control.console import directory, terms
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import api as downgrade_api
from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.downgrades import plan as downgrade_plan
from nanny_ops.control.downgrades.progress import DowngradeSpec
from nanny_ops.control.fleet import missing_agent
from nanny_ops.control.fleet.store import proxmox_store, selection_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.orders import order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.support import unknown_id
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.downgrade_run import DowngradePlan, DowngradeRequest, SearchAnswer, TestResult
from nanny_ops.protocol.order import Order

router = make_router()


class Choice(BaseModel):
    """What a link of the list chooses, and its form then sends."""

    packages: list[str] = []
    search: bool = False
    allow_vendor: bool = False
    #: The test of a search: the reported failure, ``url``, ``script``, or the admin's answers.
    test: Literal["reported", "url", "script", "ask"] = "reported"
    url: str = Field(default="", max_length=2048)
    script: str = Field(default="", max_length=255)
    #: Show the form that chooses the test, instead of the plan.
    edit: bool = False
    emergency: str = Field(default="", max_length=255)
    key: str = Field(default="", max_length=64)

    def to_fields(self) -> dict[str, Any]:
        """Return the fields of the request, without its target. Raises ValidationFailed."""
        fields = self.model_dump(include={"packages", "search", "allow_vendor", "emergency"})
        url, script = self.url.strip(), self.script.strip()
        if self.test == "url":
            if not url:
                raise ValidationFailed("Enter the URL that fails.", field="url")
            return fields | {"probes": [{"kind": "http", "url": url}]}
        if self.test == "script":
            if not script:
                raise ValidationFailed("Enter the file name of the script.", field="script")
            return fields | {"probes": [{"kind": "check", "unit": script}]}
        if self.test == "reported" and (url or script):  # the search would silently use another test
            message = "To use the URL or the script, select it as the test. Otherwise leave both fields empty."
            raise ValidationFailed(message, field="test")
        return fields | {"ask": self.test == "ask"}


class Answer(BaseModel):
    """What the buttons under the question of a search send."""

    step: int
    result: TestResult


@router.get("/guests/{guest_id}/downgrade")
@directory.page("Recent updates of a guest", "reference/downgrades")
async def show_recent_updates(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Query()]) -> Response:
    """List the updates, or say what the downgrade of the chosen one would do."""
    try:
        guest, target = await _target(visit, guest_id)
        plan = await _plan(visit, target, choice)
    except Conflict as error:
        return visit.redirect(f"/console/guests/{guest_id}", error.message)
    return visit.render("guest_downgrade.html", guest=guest, plan=plan, choice=choice)


@router.post("/guests/{guest_id}/downgrade")
@directory.action("Downgrade an update of a guest", "/console/guests", also="take back regression package")
async def downgrade_guest(visit: AsVisit, guest_id: str, choice: Annotated[Choice, Form()]) -> Response:
    """Start the downgrade, once however often its form is sent."""
    _, target = await _target(visit, guest_id)
    request = parse(DowngradeRequest, target | choice.to_fields())
    run = await downgrade_api.create_downgrade(request, visit.person, visit.control, Response(), choice.key)
    return visit.redirect(f"/console/downgrades/{run.id}")


@router.get("/downgrades/{order_id}")
@directory.page("Downgrade", "reference/downgrades")
async def show_downgrade(visit: AsVisit, order_id: str) -> Response:
    """Show a downgrade with its steps."""

    def read(tx: Tx) -> dict[str, object]:
        order = order_service.get(tx, visit.person, order_id, "downgrade")
        run = downgrade_kind.KIND.to_response(order)
        found = order_store.get_many(tx, run.orders)
        own = [found[key] for key in run.orders if key in found and found[key].team_id == order.team_id]
        is_search = order.request_as(DowngradeSpec).search
        return {
            "run": run,
            "is_search": is_search,
            "team_id": order.team_id,
            "steps": [(_label(row.order, is_search=is_search), row) for row in order_history.with_names(tx, own)],
        }

    return visit.render("downgrade.html", **await visit.control.database.read(read))


def _label(order: Order, *, is_search: bool) -> str:
    """Return what a task of a downgrade or a search does, with the updates that it changes."""
    if not (step := order.spec.get("downgrade")):
        return "Test" if is_search and order.spec.get("mode") == "dry-run" else terms.order_label(order)
    changes = (("Downgrade", step.get("packages")), ("Reinstallation", step.get("restore")))
    return "; ".join(f"{verb} of {terms.names(names)}" for verb, names in changes if names) or terms.order_label(order)


@router.post("/downgrades/{order_id}/answer")
@directory.action("Answer the question of a search", "/console/orders", also="bisection test works fails skip")
async def answer_search(visit: AsVisit, order_id: str, given: Annotated[Answer, Form()]) -> Response:
    """Give a search the result of the admin's own test."""
    await downgrade_api.answer_search(order_id, parse(SearchAnswer, given.model_dump()), visit.person, visit.control)
    return visit.redirect(f"/console/downgrades/{order_id}")


async def _plan(visit: Visit, target: dict[str, Any], choice: Choice) -> DowngradePlan:
    """Return the plan of a choice. An invalid test becomes its refusal, so that the form is shown again."""

    async def show(fields: dict[str, Any]) -> DowngradePlan:
        request = parse(DowngradeRequest, target | fields)
        return await visit.control.database.read(
            lambda tx: downgrade_plan.show(tx, visit.person, request, visit.control.settings, visit.now)
        )

    try:
        return await show(choice.to_fields())
    except ValidationFailed as error:
        if not choice.search:
            raise
        return replace(await show({}), refusal=error.message.removeprefix("probes.0: "))


async def _target(visit: Visit, guest_id: str) -> tuple[Guest, dict[str, Any]]:
    """Return a guest, and the fields that address it in a request."""

    def read(tx: Tx) -> tuple[Guest, str]:
        if (guest := proxmox_store.guest(tx, guest_id, visit.person.teams)) is None:
            raise unknown_id.not_found("guest", guest_id)
        if guest.gone_at is not None:  # its VMID may be that of another guest by now
            raise Conflict(f"Guest {guest.vmid} is gone.")
        if not (agent_id := selection_store.reporting(tx, [guest.team_id]).get((guest.scope, guest.node))):
            raise Conflict(missing_agent.explain(tx, guest.scope, guest.node))
        return guest, agent_id

    guest, agent_id = await visit.control.database.read(read)
    return guest, {"agent_id": agent_id, "vmid": guest.vmid}
