"""All routes of the console: those of each module of this package that has a ``router``."""

from importlib import import_module
from pathlib import Path
from pkgutil import iter_modules

from fastapi import APIRouter, Response

from nanny_ops.control.web.page import AsVisit, make_router
from nanny_ops.errors import NotFound

router, _fallback = APIRouter(), make_router()


@_fallback.get("/{path:path}")
async def show_missing(visit: AsVisit, path: str) -> Response:
    """Answer an unknown address with a page in place of JSON."""
    if not path or path.endswith("/"):
        return visit.redirect(f"/console/{path}".rstrip("/"))
    raise NotFound("There is no such page. Check the address, or use the search.")


for _found in iter_modules([str(Path(__file__).parent)]):
    if _found.name != "router" and hasattr(_module := import_module(f"{__package__}.{_found.name}"), "router"):
        router.routes.extend(_module.router.routes)  # include_router would build each route again
router.routes.extend(_fallback.routes)
