"""Import each router at the first request for its section, such as ``/api/patches`` or ``/health``.

Building all routes takes seconds and tens of MiB, and most installations use only some of them. Routes are added as
they are, since ``include_router`` would build each a second time. The app's defaults and overrides do not apply.
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping
from importlib import import_module
from typing import Any

from fastapi import APIRouter, FastAPI
from starlette.types import Receive, Scope, Send

from nanny_ops.control.http.admission import Route
from nanny_ops.control.http.problem import flat_addresses
from nanny_ops.control.http.state import State

#: An endpoint of a hot path, called without the framework; a module lists them in ``DIRECT`` by method and path.
Direct = Callable[[State, Scope, Receive, Send], Awaitable[None]]
_SECTION = re.compile(r"(?:/api(?=/))?/[^/]*")


class Router(APIRouter):
    """A router whose operation ids are the names of its functions; FastAPI's default appends path and method."""

    def __init__(self, **options: Any) -> None:
        """Accept the options of APIRouter."""
        super().__init__(route_class=Route, generate_unique_id_function=lambda route: route.name, **options)


def section_of(path: str) -> str:
    """Return the first segment of a path, with ``/api`` if that precedes it."""
    found = _SECTION.match(path)
    return found[0] if found else ""


class RouterLoader:
    """Adds routers to an app, always in the order of the table, whichever is needed first."""

    def __init__(self, app: FastAPI, sections: Mapping[str, Iterable[str]]) -> None:
        """Initialize with the full names of modules and the sections that each serves."""
        self.direct: dict[tuple[str, str], Direct] = {}
        self._app = app
        self._routers: dict[str, APIRouter] = {}
        self._names = list(sections)
        self._own_routes = list(app.routes)
        self._pending: dict[str, list[str]] = {}
        for name, served in sections.items():
            for section in served:
                self._pending.setdefault(section, []).append(name)

    def load(self, path: str) -> None:
        """Add the routers that may serve a path."""
        section = section_of(path)
        if section in self._pending:
            self._include(self._pending[section])
            del self._pending[section]

    def load_all(self) -> list[APIRouter]:
        """Add every router, and return them."""
        self._include(self._names)
        return [self._routers[name] for name in self._names]

    def _include(self, names: Iterable[str]) -> None:
        for name in [name for name in names if name not in self._routers]:
            module = import_module(name)
            self._routers[name] = module.router
            self.direct.update(getattr(module, "DIRECT", {}))
        loaded = [route for name in self._names if name in self._routers for route in self._routers[name].routes]
        self._app.router.routes = [*self._own_routes, *loaded]
        self._app.state.flat_errors = flat_addresses(self._routers.values())
