"""Orders of every kind: place, list, get, cancel, and ingest results.

``/api/orders`` serves all kinds. :func:`add_routes` gives a kind routes of its own, with its own records.
"""

from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, make_dataclass
from typing import Annotated, Any, Literal, Union

from fastapi import APIRouter, Body, Depends, Header, Query, Response
from pydantic import BeforeValidator, Discriminator, model_validator

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.chat import threads
from nanny_ops.control.db.database import Tx
from nanny_ops.control.http import agent_query
from nanny_ops.control.http.caller import AsAgent, AsPerson
from nanny_ops.control.http.page import Listed, Page, Paging
from nanny_ops.control.http.problem import FLAT
from nanny_ops.control.http.router import Router
from nanny_ops.control.orders import lifecycle, order_kind, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.state import Control, State
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.operation import AnyKind, Outcome, Status
from nanny_ops.protocol.order import Order, OrderResult, OrderResultAnswer
from nanny_ops.protocol.playbook_run import ALL_OUTCOMES

router = Router(prefix="/api/orders", tags=["orders"])
Responses = Mapping[int | str, dict[str, Any]]
#: Maximum length of an Idempotency-Key.
KEY_LENGTH = 255
Key = Annotated[str, Header(alias="Idempotency-Key", max_length=KEY_LENGTH)]


def filter_reader(outcomes: Any) -> Callable[..., Awaitable[dict[str, str]]]:
    """Return a dependency that reads the filters of a list of orders with these outcomes."""

    async def read(
        agent_id: Annotated[str | None, Query(max_length=64)] = None,
        status: Status | None = None,
        outcome: outcomes | None = None,
        beginning: Annotated[
            str | None,
            Query(alias="id", max_length=64, description="Only ids with this prefix, with or without the kind"),
        ] = None,
    ) -> dict[str, str]:
        given = {"agent_id": agent_id, "status": status, "outcome": outcome, "id": beginning}
        return {name: str(value).lower() for name, value in given.items() if value is not None}

    return read


Filters = Annotated[dict[str, str], Depends(filter_reader(Outcome))]
AnyFilters = Annotated[dict[str, str], Depends(filter_reader(Literal[ALL_OUTCOMES]))]


@dataclass(frozen=True)
class Route:
    """The documentation of one route of a kind."""

    description: str
    responses: Responses = field(default_factory=dict)
    examples: dict[str, Any] = field(default_factory=dict)


async def place_order(
    control: State, person: Person, kind: AnyKind, request: Any, key: str
) -> tuple[StoredOrder, bool]:
    """Place an order; return it, and whether it is new. Raises as :func:`service.place` does."""
    handler = order_kind.find(kind)
    request = handler.apply_settings(request, control.settings)

    def place(tx: Tx) -> tuple[StoredOrder, bool]:
        order, new = order_service.place(tx, person, kind, request, key, control.clock())
        if new and kind == "investigation":
            threads.create_for_investigation(tx, order)
        if new:
            handler.record_doubts(tx, order, control.clock())
        return order, new

    return await agent_query.place(control, place)


async def list_orders(control: State, person: Person, kind: AnyKind, paging: Page, filters: dict[str, Any]) -> Any:
    """Return a page of orders of one kind, newest first."""

    def read(tx: Tx) -> tuple[list[Any], int]:
        found, total = order_store.page(tx, kind, person.teams, paging.limit, paging.offset, **filters)
        return order_kind.find(kind).to_responses(tx, found, control.clock()), total

    return paging.of(*await control.database.read(read))


async def get_order_as(control: State, person: Person, order_id: str, kind: AnyKind) -> Any:
    """Return an order of one kind with all its details. Raises NotFound."""
    now = control.clock()
    return await control.database.read(
        lambda tx: order_kind.find(kind).to_detail(tx, order_service.get(tx, person, order_id, kind), now)
    )


async def cancel_order_as(control: State, person: Person, order_id: str, kind: AnyKind | None = None) -> StoredOrder:
    """Cancel an order and return it. Raises as :func:`service.cancel` does."""
    order, ended = await control.database.write(
        lambda tx: order_service.cancel(tx, person, order_id, control.clock(), kind)
    )
    if ended:
        lifecycle.count_end(control.counts, order)
    return order


async def end_order(
    control: State, agent: Any, order_id: str, result: Any, kind: AnyKind | None = None
) -> OrderResultAnswer:
    """Store the result of an order. Raises as :func:`service.end` does."""
    order, new = await control.database.write(
        lambda tx: order_service.end(tx, agent, order_id, result, control.clock(), kind)
    )
    if new:
        lifecycle.count_end(control.counts, order)
    return OrderResultAnswer(success=True, new=new)


def add_routes(routes: APIRouter, kind: AnyKind, **documented: Route) -> None:
    """Add routes of one kind, whose requests and responses are its own records.

    ``documented`` names those wanted: ``create``, ``list``, ``get``, ``cancel`` and ``result``.
    """
    handler, plural = order_kind.find(kind), routes.prefix.rpartition("/")[2]

    def add(name: str, method: str, path: str, endpoint: Any, order: str, **more: Any) -> None:
        if route := documented.get(name):
            errors = FLAT if name == "result" else {}  # which agents send
            more = {"response_model": handler.response, "responses": {**errors, **route.responses}, **more}
            routes.add_api_route(
                path, endpoint, methods=[method], name=order, summary=None, description=route.description, **more
            )

    examples = documented["create"].examples if "create" in documented else {}
    reports = documented["result"].examples if "result" in documented else {}
    request_model: Any = Annotated[strict(handler.request), Body(openapi_examples=examples)]
    result_model: Any = Annotated[handler.result, Body(openapi_examples=reports)]

    async def create(
        body: request_model, person: AsPerson, control: Control, response: Response, idempotency_key: Key = ""
    ) -> Any:
        order, new = await place_order(control, person, kind, body, idempotency_key)
        response.status_code = 201 if new else 200
        response.headers["Location"] = f"{routes.prefix}/{order.id}"
        return handler.to_response(order)

    async def list_(person: AsPerson, control: Control, paging: Paging, filters: Filters) -> Any:
        return await list_orders(control, person, kind, paging, filters)

    async def get(order_id: str, person: AsPerson, control: Control) -> Any:
        return await get_order_as(control, person, order_id, kind)

    async def cancel(order_id: str, person: AsPerson, control: Control) -> Any:
        return handler.to_response(await cancel_order_as(control, person, order_id, kind))

    async def result(order_id: str, body: result_model, agent: AsAgent, control: Control) -> OrderResultAnswer:
        return await end_order(control, agent, order_id, body, kind)

    add("create", "POST", "", create, f"create_{kind}", status_code=201)
    add("list", "GET", "", list_, f"list_{plural}", response_model=Listed[handler.response])  # type: ignore[name-defined]
    add("get", "GET", "/{order_id}", get, f"get_{kind}")
    add("cancel", "POST", "/{order_id}/cancel", cancel, f"cancel_{kind}")
    add("result", "POST", "/{order_id}/result", result, f"report_{kind}_result", response_model=OrderResultAnswer)


def strict(request: type[Any], name: str = "", **fields: Any) -> type[Any]:
    """Return a request's record that refuses unknown fields and gets the safeguards of its kind of order.

    A misspelt field must not be ignored: without its guest an order would be for the host. The record gets another
    ``name`` and further ``fields`` where given.
    """
    namespace: dict[str, Any] = {"__doc__": request.__doc__, "__module__": __name__}
    namespace["__pydantic_config__"] = {"extra": "forbid"}
    if kind := order_kind.of_request(request):
        fill_in = kind.with_safeguards
        namespace["_fill_in"] = model_validator(mode="before")(staticmethod(lambda given: fill_in(given)))
    return make_dataclass(
        name or request.__name__,
        list(fields.items()),
        bases=(request,),
        namespace=namespace,
        frozen=True,
        kw_only=True,
    )


MISSING: Responses = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such task, agent, guest or script"},
}
CREATE_RESPONSES: Responses = {
    **MISSING,
    200: {"description": "The task that the same Idempotency-Key created before", "model": Order},
    400: {"description": "No shipped script fits the target"},
    409: {
        "description": (
            "The agent is revoked or does not support such tasks, the target has such a task already, or the key "
            "was used for another request"
        )
    },
}
PLACEABLE = [name for name in order_kind.NAMES if not order_kind.find(name).placed_by]


def _require_placeable(body: Any) -> Any:
    """Return the body. Raises ValidationFailed for a kind that another route places, and names that route."""
    name = body.get("kind") if isinstance(body, dict) else None
    if name in order_kind.NAMES and name not in PLACEABLE:
        problem = f"a task of the kind {name} is started by {order_kind.find(name).placed_by}."
        raise ValidationFailed(f"kind: {problem}", field="kind", fields=[{"field": "kind", "problem": problem}])
    return body


#: A request for an order of one of these kinds, which its field ``kind`` names.
NewOrder: Any = Annotated[
    Union[  # noqa: UP007
        tuple(strict(order_kind.find(name).request, f"New{name.title()}", kind=Literal[name]) for name in PLACEABLE)
    ],
    Discriminator("kind"),
    BeforeValidator(_require_placeable),
]


@router.post("", status_code=201, response_model=Order, responses=dict(CREATE_RESPONSES))
async def create_order(
    body: NewOrder, person: AsPerson, control: Control, response: Response, idempotency_key: Key = ""
) -> Order:
    """Start a task for one host or guest; needs the role operator. Kinds not listed have routes of their own."""
    request = order_kind.find(body.kind).request(
        **{name: value for name, value in vars(body).items() if name != "kind"}
    )
    order, new = await place_order(control, person, body.kind, request, idempotency_key)
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"/api/orders/{order.id}"
    return order_kind.to_order(order)


@router.get("", name="list_orders")
async def list_all(
    person: AsPerson,
    control: Control,
    paging: Paging,
    filters: AnyFilters,
    kind: AnyKind | None = None,
    parent_id: Annotated[
        str | None, Query(max_length=64, description="Only the tasks of this rollout or other parent")
    ] = None,
) -> Listed[Order]:
    """List tasks of all kinds, newest first; all filters must match."""
    given = {**filters, **({"parent_id": parent_id.lower()} if parent_id else {})}
    found, total = await control.database.read(
        lambda tx: order_store.page(tx, kind, person.teams, paging.limit, paging.offset, **given)
    )
    return paging.of([order_kind.to_order(order) for order in found], total)


@router.get("/{order_id}", responses=dict(MISSING))
async def get_order(order_id: str, person: AsPerson, control: Control) -> Order:
    """Show a task of any kind."""
    return order_kind.to_order(await control.database.read(lambda tx: order_service.get(tx, person, order_id)))


@router.post("/{order_id}/cancel", responses={**MISSING, 409: {"description": "It has ended, or cannot be stopped"}})
async def cancel_order(order_id: str, person: AsPerson, control: Control) -> Order:
    """Cancel a task of any kind; needs the role operator, or admin for a playbook run."""
    return order_kind.to_order(await cancel_order_as(control, person, order_id))


@router.post("/{order_id}/result", responses={**FLAT, **MISSING, 409: {"description": "Another claim holds the lease"}})
async def report_order_result(order_id: str, body: OrderResult, agent: AsAgent, control: Control) -> OrderResultAnswer:
    """Store the result of a task whose kind has no result route. Idempotent; the first result is kept."""
    return await end_order(control, agent, order_id, body)
