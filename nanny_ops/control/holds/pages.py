"""Holds: their list, and the forms that add, change and release one."""

from datetime import datetime, timedelta
from typing import Annotated

from fastapi import Form, Response

from nanny_ops.control.console import directory
from nanny_ops.control.console.page import AsVisit, make_router, parse
from nanny_ops.control.db.database import Tx
from nanny_ops.control.holds import api as hold_api
from nanny_ops.control.holds import hold_admin
from nanny_ops.control.http.page import Paging
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.support.name_list import join_names
from nanny_ops.errors import Conflict
from nanny_ops.protocol.hold import PROPOSED_DAYS, PackageException

router = make_router("/console/holds")
#: The scope of a hold by the field that names its object; without any it is for the whole team.
SCOPES = {field: scope for scope, field in hold_admin.OBJECTS.items() if field}


@router.get("")
@directory.page("Holds", "patching#hold-a-package", also="pin freeze package")
async def list_holds(visit: AsVisit, paging: Paging, ended: bool = False) -> Response:
    """List the holds in force, or all."""
    teams = visit.person.teams
    listed = await hold_api.list_package_exceptions(
        visit.person, visit.control, paging, active=not ended, suspects=True
    )
    return visit.render(
        "hold_list.html",
        listed=listed,
        ended=ended,
        proposals=await visit.control.database.read(lambda tx: hold_list.proposals(tx, teams, visit.now)),
        proposed_end=(visit.now + timedelta(days=PROPOSED_DAYS)).date().isoformat(),
    )


@router.post("")
@directory.action("Hold a package", "/console/holds")
async def add_hold(visit: AsVisit) -> Response:
    """Add a hold for a guest, a host, a tag or the whole team."""
    sent = await visit.request.form()
    values = {name: str(sent.get(name, "")).strip() for name in ("package", "reason", "expires_at", *SCOPES)}
    scope = next((scope for field, scope in SCOPES.items() if values[field]), "fleet")
    person, team = visit.person, str(sent.get("team_id", ""))
    person = person.within(person.team_for("operator", "patch", team)) if team else person
    request = parse(hold_api.NewPackageException, {**values, "scope": scope})
    held = await hold_api.create_package_exception(request, person, visit.control, Response())
    return visit.back(_notice(held, "held"))


@router.post("/{exception_id}/change")
@directory.action("Change or extend a hold", "/console/holds")
async def change_hold(
    visit: AsVisit, exception_id: str, reason: Annotated[str, Form()] = "", expires_at: Annotated[str, Form()] = ""
) -> Response:
    """Replace a hold by one with another reason or end, in one transaction: no order starts without either."""

    def replace_hold(tx: Tx, now: datetime) -> str:
        row = hold_admin.visible_hold(tx, visit.person, exception_id)
        visit.person.require(row.team_id, "operator", "patch")
        old = hold_admin.hold_response(row, now)
        if not old.active:
            raise Conflict(f"The hold of {old.package} is no longer active; add a new hold.")
        # The field has only the day, and must not move an end that has a time of day.
        end = old.expires_at if old.expires_at and old.expires_at[:10] == expires_at else expires_at
        values = {name: getattr(old, name) for name in ("package", "scope", *SCOPES)}
        request = parse(hold_api.NewPackageException, values | {"reason": reason.strip(), "expires_at": end})
        if hold_admin.add(tx, visit.person.within(row.team_id), request, now)[0].id != old.id:
            hold_admin.remove_hold(tx, visit.person, old.id, now)
        return old.package

    package = await visit.control.database.write(lambda tx: replace_hold(tx, visit.control.clock()))
    return visit.back(f"The hold of {package} was changed.")


@router.post("/{exception_id}/remove")
@directory.action("Release a hold", "/console/holds", also="remove")
async def remove_hold(visit: AsVisit, exception_id: str) -> Response:
    """End a hold; a suspect is released with the other packages of its source."""
    control, now = visit.control, visit.control.clock()
    ended = await control.database.write(
        lambda tx: hold_list.release(tx, visit.person, exception_id, now, with_siblings=True)
    )
    shown = ended if isinstance(ended, PackageException) else await hold_api.after_change(control, ended, now)
    rest = shown.still_held_by(await control.database.read(lambda tx: hold_list.in_force(tx, shown.team_id, now)))
    if rest:
        holders = join_names(f"the hold of {one.label} for {one.applies_to}" for one in rest)
        return visit.back(f"This hold has ended, but {shown.package} is still held by {holders}.")
    return visit.back(_notice(shown, "released"))


def _notice(held: PackageException, state: str) -> str:
    running = "Running tasks are not affected." if held.unreached else ""
    following = f"The next patch may install this version. {held.reason}" if held.version else ""
    return " ".join(filter(None, (f"{held.label} is {state}{held.with_siblings}.", following, running, held.hint)))
