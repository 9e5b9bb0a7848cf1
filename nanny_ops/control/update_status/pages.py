"""Pending updates of the whole fleet by package, and the guests and hosts that need one."""

from typing import Annotated

from fastapi import Query, Response

from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.console import directory, shared_read
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import installed_search, patch_status
from nanny_ops.control.fleet.pages.guest import all_guests
from nanny_ops.control.http.page import Paging
from nanny_ops.control.schedules import hold_list
from nanny_ops.control.update_status import package
from nanny_ops.control.update_status.store import package_store
from nanny_ops.errors import ValidationFailed

router = make_router()
Name = Annotated[str, Query(max_length=255)]


@router.get("/updates")
@directory.page("Updates", "fleet#in-the-console", also="pending packages")
async def list_updates(visit: AsVisit, paging: Paging, q: Name = "", security: bool = False) -> Response:
    """Show the pending packages, security updates first."""
    pending = await shared_read.read(visit, "updates", lambda tx: package_store.count_pending(tx, visit.person.teams))
    found = [row for row in pending if q.strip().casefold() in row.name.casefold() and (row.security or not security)]
    listed = paging.of(found[paging.offset :][: paging.limit], len(found))
    unknown = sum(entry.updates == "unknown" for entry in await all_guests(visit))
    hosts = await shared_read.read(visit, "unknown hosts", lambda tx: _count_unknown_hosts(tx, visit))
    values = {"q": q, "security": security, "unknown": unknown, "hosts": hosts}
    held = await _holding(visit, [row.name for row in listed.items])
    return visit.render("package_list.html", listed=listed, held=held, **values)


async def _holding(visit: Visit, names: list[str]) -> dict[str, set[str]]:
    return await visit.control.database.read(lambda tx: hold_list.holding(tx, visit.person.teams, names, visit.now))


def _count_unknown_hosts(tx: Tx, visit: Visit) -> int:
    active = [
        agent
        for agent in agent_store.page(tx, visit.person.teams, patch_status.MAX_ROWS, 0)[0]
        if agent.status != "revoked"
    ]
    return sum(found.state == "unknown" for found in patch_status.assess(tx, active, (), (), visit.now).values())


@router.get("/updates/package")
@directory.page("Package", "fleet#in-the-console")
async def show_package(visit: AsVisit, paging: Paging, name: Name = "") -> Response:
    """Show where one package is pending; its name is in the query, since it may contain a slash."""
    if not name:  # as from the search, which lists every page
        return visit.redirect("/console/updates")
    wanted = package_store.PackageFilter(name=name, pending=True)
    found = await visit.control.database.read(
        lambda tx: package.find(tx, visit.person, wanted, None, paging.limit, paging.offset, visit.now)
    )
    held = (await _holding(visit, [name])).get(name, ())
    return visit.render("package.html", name=name, held=held, listed=paging.of(found.items, found.total))


@router.get("/updates/installed")
@directory.page("Installed packages", "reference/fleet#installed-packages", also="find version inventory")
async def find_installed(visit: AsVisit, paging: Paging, name: Name = "", version: Name = "") -> Response:
    """Show where a package is installed, and in which versions."""
    found, problem = None, ""
    try:
        if name.strip():
            found = await visit.control.database.read(
                lambda tx: installed_search.find(tx, visit.person, name, paging.limit, paging.offset, version)
            )
    except ValidationFailed as error:
        problem = error.problem
    listed = paging.of(found.items, found.total) if found else None
    return visit.render("package_installed.html", name=name, found=found, listed=listed, problem=problem)
