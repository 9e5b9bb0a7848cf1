"""Find the hosts and guests that have a package, with its installed and available version."""

from typing import Annotated, Any

from fastapi import Query, Response

from nanny_ops.control.fleet import installed_search
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.control.update_status import package
from nanny_ops.control.update_status.store.package_store import PackageFilter
from nanny_ops.protocol.installed import InstalledSearch
from nanny_ops.protocol.views.fleet import PackageRow

router = Router(prefix="/api/packages", tags=["packages"])
Word = Annotated[str | None, Query(min_length=1, max_length=255)]


@router.get(
    "",
    response_model=Listed[PackageRow],
    responses={422: {"description": "A parameter has an invalid value; details name it"}},
)
async def find_packages(
    person: AsPerson,
    control: Control,
    response: Response,
    name: Annotated[str, Query(min_length=1, max_length=255, examples=["openssl"])],
    below: Annotated[str | None, Query(max_length=255, examples=["3.0.15-1"])] = None,
    target: Word = None,
    agent_id: Word = None,
    security: bool | None = None,
    pending: bool | None = None,
    limit: Annotated[int, Query(ge=1, le=500)] = 50,
    offset: Annotated[int, Query(ge=0, le=2**31)] = 0,
) -> dict[str, Any]:
    """Find a package on hosts and guests, by the last results of patch operations.

    ``below`` selects installed versions that are older; ``target`` is ``host`` or ``lxc:<vmid>``.
    """
    wanted = PackageFilter(name=name, target=target, agent_id=agent_id, security=security, pending=pending)
    found = await control.database.read(
        lambda tx: package.find(tx, person, wanted, below, limit, offset, control.clock())
    )
    response.headers["X-Total-Count"] = str(found.total)
    return {"items": found.items, "total": found.total, "limit": limit, "offset": offset}


@router.get("/installed", responses={422: {"description": "A parameter has an invalid value; details name it"}})
async def find_installed_packages(
    person: AsPerson,
    control: Control,
    paging: Paging,
    name: Annotated[str, Query(min_length=1, max_length=255, examples=["openssl"])],
    version: Annotated[str, Query(max_length=255, description="Only this version.")] = "",
) -> InstalledSearch:
    """Find where a package is installed, by its name, that of its source, or a pattern with ``*`` and ``?``.

    ``unknown`` counts the hosts and guests whose packages no check has reported.
    """
    found = await control.database.read(
        lambda tx: installed_search.find(tx, person, name, paging.limit, paging.offset, version)
    )
    paging.of(found.items, found.total)
    return found
