"""All routes of the console."""

from importlib import import_module

from fastapi import APIRouter, Response

from nanny_ops.control.console.page import AsVisit, make_router
from nanny_ops.errors import NotFound

#: The modules below ``nanny_ops.control`` that have a ``router`` with pages.
PAGES = (
    "accounts.pages.account",
    "accounts.pages.audit",
    "accounts.pages.session",
    "accounts.pages.token",
    "activity.pages.event",
    "activity.pages.overview",
    "activity.pages.search",
    "admin.pages",
    "agents.pages.agent",
    "agents.pages.enrollment",
    "chat.pages.chat",
    "console.asset",
    "console.live",
    "fleet.pages.guest",
    "fleet.pages.node",
    "fleet.pages.storage",
    "investigations.pages",
    "maintenance.pages",
    "orders.pages.order",
    "patching.pages.batch",
    "patching.pages.hold",
    "patching.pages.package",
    "playbooks.pages",
    "rollouts.pages",
    "schedules.pages.form",
    "schedules.pages.schedule",
    "scripts.pages",
)
router, _fallback = APIRouter(), make_router()


@_fallback.get("/{path:path}")
async def show_missing(visit: AsVisit, path: str) -> Response:
    """Answer an unknown address with a page in place of JSON."""
    if not path or path.endswith("/"):
        return visit.redirect(f"/console/{path}".rstrip("/"))
    raise NotFound("There is no such page. Check the address, or use the search.")


for _name in PAGES:  # include_router would build each route again
    router.routes.extend(import_module(f"nanny_ops.control.{_name}").router.routes)
router.routes.extend(_fallback.routes)
