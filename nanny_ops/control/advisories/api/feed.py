"""Feeds of advisories: their age, fetching them now, and importing a file."""

from typing import Annotated, Any

from fastapi import Path, Query, Request

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import query as advisory_query
from nanny_ops.control.advisories.feeds import catalogue as feed_catalogue
from nanny_ops.control.advisories.refresh import Delivery
from nanny_ops.control.http import upload
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.state import Control
from nanny_ops.errors import Conflict, Forbidden
from nanny_ops.protocol.cve import AdvisoryFeed
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.clock import parse_stamp

router = Router(prefix="/api/advisory-feeds", tags=["cves"])
Force = Annotated[bool, Query(description="Also take a feed that is older or has less than half as many entries.")]
FORBIDDEN: dict[int | str, dict[str, Any]] = {403: {"description": "Not an admin of the installation"}}
REFUSED = FORBIDDEN | {413: {"description": "The file is too large"}, 422: {"description": "It is not this feed"}}
SWITCHED_OFF = (
    "Fetching advisories is switched off. Set advisory_feeds to on, or import a bundle with 'nanny-ops cve import'."
)


@router.get("")
async def list_advisory_feeds(person: AsPerson, control: Control, paging: Paging) -> Listed[AdvisoryFeed]:
    """List the feeds that are stored or needed, with their age and their last error."""
    found = await control.database.read(lambda tx: advisory_query.feeds(tx, person, control.clock()))
    return paging.of(found[paging.offset :][: paging.limit], len(found))


@router.post("/refresh", responses=FORBIDDEN | {409: {"description": "Fetching is switched off"}})
async def refresh_advisory_feeds(person: AsPerson, control: Control, force: Force = False) -> list[AdvisoryFeed]:
    """Fetch the feeds now and match them, which may take minutes. Needs an admin of the installation."""
    _require_admin(person)
    if control.settings.advisory_feeds != "on":
        raise Conflict(SWITCHED_OFF)
    await control.refresher.fetch_needed(at_once=True, force=force)
    await control.matcher.run()
    return await control.database.read(lambda tx: advisory_query.feeds(tx, person, control.clock()))


@router.put("/{name}", responses=REFUSED, openapi_extra=upload.BODY)
async def upload_advisory_feed(
    name: Annotated[str, Path(max_length=64, examples=["debian"])],
    request: Request,
    person: AsPerson,
    control: Control,
    fetched_at: Annotated[str, Query(max_length=64, description="When the file was fetched; default: now.")] = "",
    source: Annotated[str, Query(max_length=200, description="Shown as the source of the feed.")] = "imported",
    force: Force = False,
) -> AdvisoryFeed:
    """Import the file of a feed, which is the body, and match it. Needs an admin of the installation."""
    _require_admin(person)  # before the file is read
    feed, now = feed_catalogue.named(name), control.clock()
    fetched = min(parse_stamp(fetched_at), now) if fetched_at else now
    with upload.scratch_file(control, "feed") as file:
        await upload.receive(request, file, feed.cap, "feed")
        await control.refresher.take(feed, file, Delivery(source=plain(source), fetched_at=fetched, force=force))
    await control.matcher.run()
    found = await control.database.read(lambda tx: advisory_query.feeds(tx, person, control.clock()))
    return next(one for one in found if one.name == name)


def _require_admin(person: Person) -> None:
    person.allow("admin")
    if not person.is_admin:
        raise Forbidden("Only an admin of the installation may change the advisories, which all teams share.")
