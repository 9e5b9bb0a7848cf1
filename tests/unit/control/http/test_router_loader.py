"""Routers are loaded at their first request."""

import re
from importlib import import_module

from fastapi import FastAPI
from fastapi.routing import iter_route_contexts

from nanny_ops.control.app import SECTIONS
from nanny_ops.control.console.router import PAGES
from nanny_ops.control.http import ROUTERS
from nanny_ops.control.http.router_loader import RouterLoader, section_of
from tests.support.tree import PACKAGE


def paths(routes) -> list[str]:
    return [route.path or route.original_route.path for route in iter_route_contexts(routes)]


def test_every_router_is_listed() -> None:
    control = PACKAGE / "control"
    files = [path for path in control.rglob("*.py") if re.search(r"^router\b", path.read_text(), re.MULTILINE)]
    found = {".".join(path.relative_to(control).with_suffix("").parts) for path in files}
    assert found == {*ROUTERS, *PAGES, "console.router", "legacy.api"}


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
