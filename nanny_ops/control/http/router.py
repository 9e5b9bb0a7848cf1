"""The router that each feature declares its API on."""

from typing import Any

from fastapi import APIRouter
from fastapi.routing import APIRoute

from nanny_ops.control.http.admission import Route


class Router(APIRouter):
    """A router whose operation ids are the names of its functions; FastAPI's default appends path and method."""

    def __init__(self, *, route_class: type[APIRoute] = Route, **options: Any) -> None:
        """Accept the options of APIRouter."""
        super().__init__(route_class=route_class, generate_unique_id_function=lambda route: route.name, **options)
