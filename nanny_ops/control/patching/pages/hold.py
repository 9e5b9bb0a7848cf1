"""Hold a package back on a guest or host, and release it."""

from fastapi import Response

from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.patching.api import hold as hold_api
from nanny_ops.protocol.package_exception import PackageException

router = make_router("/console/holds")
FIELDS = ("package", "reason", "guest_id", "agent_id", "expires_at")


@router.post("")
async def add_hold(visit: AsVisit) -> Response:
    """Add an exception."""
    sent = await visit.request.form()
    values = {name: str(sent.get(name, "")).strip() for name in FIELDS}
    request = parse(hold_api.NewPackageException, {**values, "scope": "guest" if values["guest_id"] else "host"})
    held = await hold_api.create_package_exception(request, visit.person, visit.control, Response())
    return visit.back(_notice(held, "held back"))


@router.post("/{exception_id}/remove")
async def remove_hold(visit: AsVisit, exception_id: str) -> Response:
    """End an exception."""
    return visit.back(
        _notice(await hold_api.delete_package_exception(exception_id, visit.person, visit.control), "released")
    )


def _notice(held: PackageException, state: str) -> str:
    running = "Orders that already run are not affected." if held.unreached else ""
    return " ".join(filter(None, (f"{held.package} is {state}.", running, held.hint)))
