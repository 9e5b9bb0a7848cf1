"""Import each router at the first request for its section, such as ``/api/patches`` or ``/health``.

Building all routes takes seconds and tens of MiB, and most installations use only some of them.
"""

import re
from collections.abc import Awaitable, Callable, Iterable, Mapping
from importlib import import_module

from fastapi import APIRouter, FastAPI
from starlette.routing import BaseRoute
from starlette.types import Receive, Scope, Send

from nanny_ops.control.api.problem import flat_addresses
from nanny_ops.control.api.state import State

#: An endpoint of a hot path, called without the framework; a module lists them in ``DIRECT`` by method and path.
Direct = Callable[[State, Scope, Receive, Send], Awaitable[None]]
_SECTION = re.compile(r"(?:/api(?=/))?/[^/]*")


def section_of(path: str) -> str:
    """Return the first segment of a path, with ``/api`` if that precedes it."""
    found = _SECTION.match(path)
    return found[0] if found else ""


class RouterLoader:
    """Adds routers to an app, always in the order of the table, whichever is needed first."""

    def __init__(self, app: FastAPI, sections: Mapping[str, Iterable[str]]) -> None:
        """Take the full names of modules with the sections that each serves."""
        self.direct: dict[tuple[str, str], Direct] = {}
        self._app = app
        self._routers: dict[str, APIRouter] = {}
        self._routes: dict[str, list[BaseRoute]] = {name: [] for name in sections}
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
        self._include(self._routes)
        return [self._routers[name] for name in self._routes]

    def _include(self, names: Iterable[str]) -> None:
        routes = self._app.router.routes
        for name in [name for name in names if name not in self._routers]:
            module, known = import_module(name), len(routes)
            self._app.include_router(module.router)
            self._routers[name], self._routes[name] = module.router, routes[known:]
            self.direct.update(getattr(module, "DIRECT", {}))
        rank = {id(route): number for number, added in enumerate(self._routes.values()) for route in added}
        routes.sort(key=lambda route: rank.get(id(route), -1))
        self._app.state.flat_errors = flat_addresses(self._routers.values())
