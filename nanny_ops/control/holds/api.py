"""Package exceptions: hold a package back, list, show, remove."""

from dataclasses import dataclass, replace
from datetime import datetime
from typing import Annotated, Any, ClassVar

from fastapi import Body, Query, Response

from nanny_ops.control.holds import hold_admin, hold_pins, hold_proposal, unpin
from nanny_ops.control.holds.store.hold_store import HeldPackage
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import IdPrefix, Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.hold import ExceptionRequest, PackageException, ProposedHold
from nanny_ops.protocol.package_name import is_for_package_manager

router = Router(prefix="/api/package-exceptions", tags=["patches"])
EXAMPLES: dict[str, Any] = {
    "the whole team": {"value": {"package": "containerd", "reason": "1.7.29 breaks Docker in containers"}},
    "all guests with a tag": {
        "value": {"package": "postgresql-16", "reason": "vendor", "scope": "group", "tag": "db"},
    },
}
EXISTING = {
    "description": "The hold that exists with the same package, scope, reason and end",
    "model": PackageException,
}
MISSING: dict[int | str, dict[str, Any]] = {
    403: {"description": "The role does not allow it"},
    404: {"description": "No such hold, agent or guest"},
}


@dataclass(frozen=True, kw_only=True)
class NewPackageException(ExceptionRequest):
    """An exception to add; unknown fields are refused, since one without its guest would apply to the whole fleet."""

    __pydantic_config__: ClassVar[dict[str, str]] = {"extra": "forbid"}


@router.post("", status_code=201, responses={**MISSING, 200: EXISTING})
async def create_package_exception(
    body: Annotated[NewPackageException, Body(openapi_examples=EXAMPLES)],
    person: AsPerson,
    control: Control,
    response: Response,
) -> PackageException:
    """Hold a package back in all future tasks and those that have not started. Needs the role operator.

    The hold of an admin is also pinned in the package manager of its targets.
    """
    now = control.clock()
    row, new = await control.database.write(lambda tx: hold_admin.add(tx, person, body, now))
    response.status_code = 201 if new else 200
    response.headers["Location"] = f"/api/package-exceptions/{row.id}"
    hint = await control.database.read(lambda tx: hold_admin.hint(tx, row))
    if not row.by_admin and is_for_package_manager(row.package):
        hint = f"{hint} {hold_pins.ONLY_BY_ADMINS}".strip()
    return replace(await after_change(control, row, now), hint=hint)


@router.get("")
async def list_package_exceptions(
    person: AsPerson,
    control: Control,
    paging: Paging,
    active: Annotated[bool | None, Query(description="true: only those that count now")] = None,
    id_prefix: IdPrefix = "",
    suspects: Annotated[bool, Query(description="true: first the suspected updates that are held")] = False,
) -> Listed[PackageException]:
    """List exceptions, newest first, including ended ones."""
    now = control.clock()
    found, total = await control.database.read(
        lambda tx: hold_list.page(
            tx, person.teams, paging.limit, paging.offset, now, ended=not active, suspects=suspects, prefix=id_prefix
        )
    )
    return paging.of(found, total)


@router.get("/proposals")
async def list_proposed_holds(
    person: AsPerson,
    control: Control,
    paging: Paging,
    suspects: Annotated[bool, Query(description="false: without the suspected updates that are held")] = True,
) -> Listed[ProposedHold]:
    """List the versions that are suspected of a rollback within 30 days, still pending, and held by no user."""
    find = hold_proposal.find_proposed_holds if suspects else hold_list.proposals
    found = await control.database.read(lambda tx: find(tx, person.teams, control.clock()))
    return paging.of(found[paging.offset :][: paging.limit], len(found))


@router.get("/{exception_id}", responses=MISSING)
async def get_package_exception(exception_id: str, person: AsPerson, control: Control) -> PackageException:
    """Show one exception."""
    return await control.database.read(lambda tx: hold_list.get(tx, person, exception_id, control.clock()))


@router.delete("/{exception_id}", responses=MISSING)
async def delete_package_exception(exception_id: str, person: AsPerson, control: Control) -> PackageException:
    """End an exception, also for tasks that have not started; running ones keep it. Needs the role operator.

    The next patch installs a suspect that is released so, unless it needs its `siblings`, which stay held.
    Afterwards its id is not found.
    """
    now = control.clock()
    ended = await control.database.write(lambda tx: hold_list.release(tx, person, exception_id, now))
    return await after_change(control, ended, now) if isinstance(ended, HeldPackage) else ended


@router.delete("/{exception_id}/targets/{target_id}", responses=MISSING)
async def release_suspect_for_target(
    exception_id: str, target_id: str, person: AsPerson, control: Control
) -> PackageException:
    """Release a suspect for one guest or agent; it stays held for the others. Needs the role operator."""
    now = control.clock()
    return await control.database.write(lambda tx: hold_list.release_for(tx, person, exception_id, target_id, now))


async def after_change(control: State, row: HeldPackage, now: datetime) -> PackageException:
    """Order the pin updates for a change, and add the orders that it affects.

    This reads all open patches, so it must not block writes.
    """
    if row.by_admin:
        await unpin.update_due_pins(control.database, now)
    return await control.database.read(lambda tx: hold_list.of_user(tx, row, now, hold_admin.reach(tx, row, now)))
