"""Routers are loaded at their first request."""

from importlib import import_module

from fastapi import FastAPI
from fastapi.routing import iter_route_contexts

from nanny_ops.control.api import ROUTERS
from nanny_ops.control.api.router_loader import RouterLoader, section_of
from nanny_ops.control.app import SECTIONS
from tests.house.listing import Listing, leaves


def paths(routes) -> list[str]:
    return [route.path or route.original_route.path for route in iter_route_contexts(routes)]


def test_every_router_is_listed() -> None:
    assert leaves(Listing("control/api", "ROUTERS", (), leaf_mark="router")) == set(ROUTERS)


def test_each_router_lists_the_sections_that_it_serves() -> None:
    served = {name: {section_of(path) for path in paths(import_module(name).router.routes)} for name in SECTIONS}
    assert served == {name: set(sections) for name, sections in SECTIONS.items()}


def test_a_request_loads_only_its_section() -> None:
    app = FastAPI(openapi_url=None)
    loader = RouterLoader(app, SECTIONS)
    loader.load("/api/nothing")
    assert not app.routes
    loader.load("/api/realtime")
    assert set(paths(app.routes)) == {"/api/realtime"}
    assert list(loader.direct) == [("GET", "/api/realtime"), ("POST", "/api/realtime")]


def test_the_order_of_routes_does_not_depend_on_the_order_of_requests() -> None:
    at_once, in_turn = FastAPI(), FastAPI()
    RouterLoader(at_once, SECTIONS).load_all()
    loader = RouterLoader(in_turn, SECTIONS)
    for sections in reversed(SECTIONS.values()):
        loader.load(sections[0])
    assert paths(in_turn.routes) == paths(at_once.routes)
