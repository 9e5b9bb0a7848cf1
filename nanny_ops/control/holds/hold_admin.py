"""The holds of users: added by them, merged into the exclusions of each order, and shown with every result."""

import uuid
from dataclasses import dataclass, replace
from datetime import datetime
from operator import attrgetter

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.applications import store as image_store
from nanny_ops.control.applications.status import Known
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.fleet import selection_warning
from nanny_ops.control.fleet.store import proxmox_store
from nanny_ops.control.holds import hold, unheld_pins
from nanny_ops.control.holds.store import hold_store
from nanny_ops.control.holds.store.hold_store import HeldPackage
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.support import unknown_id
from nanny_ops.control.update_status import package_pattern
from nanny_ops.control.update_status.store import package_store
from nanny_ops.control.updaters import store as application_store
from nanny_ops.errors import NotFound, ValidationFailed
from nanny_ops.protocol import image_name, package_name, updater
from nanny_ops.protocol.hold import ExceptionRequest, PackageException, UnaffectedOrder
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.patch_order import MAX_HOLDS, HoldScope
from nanny_ops.protocol.patch_report import BY_PACKAGE_MANAGER
from nanny_ops.protocol.selection import Select
from nanny_ops.protocol.text.clock import parse_stamp, stamp, stamp_optional
from nanny_ops.protocol.text.plural import first_of

#: The request field that names the object, by scope.
OBJECTS: dict[HoldScope, str] = {"fleet": "", "group": "tag", "host": "agent_id", "guest": "guest_id"}
#: All must be equal: clients change a reason or an end by adding the new hold and then removing the old.
IDENTITY = attrgetter("package", "scope", "object", "reason", "expires_at")
#: Applications and images that a hint names.
MAX_NAMED = 5


@dataclass(frozen=True)
class HoldReach:
    """Orders that a change affects: the number of waiting ones; running ones are listed as not affected."""

    waiting: int
    running: list[UnaffectedOrder]


def add(tx: Tx, person: Person, request: ExceptionRequest, now: datetime) -> tuple[HeldPackage, bool]:
    """Add a hold, also for waiting orders; return it, and whether it is new.

    An active hold with the same package, object, reason and end is returned instead. Raises
    ValidationFailed, NotFound, Forbidden.
    """
    if "/" in request.package and image_name.parse(request.package):  # no package has a slash
        request = replace(request, package=image_name.as_package(request.package.removeprefix(image_name.PREFIX)))
    _check(request)
    team_id = _team(tx, person, request)
    row = HeldPackage(
        id=f"exception-{uuid.uuid4()}",
        team_id=team_id,
        scope=request.scope,
        object=_object(request),
        package=request.package,
        reason=request.reason,
        created_by=person.id,
        created_at=now,
        expires_at=_expiry(request.expires_at, now),
        by_admin=team_id in person.teams_as("admin"),
    )
    hold_store.lock(tx, row.team_id)
    active = hold_store.active(tx, row.team_id, now)
    for earlier in active:
        if IDENTITY(earlier) == IDENTITY(row):
            if row.by_admin and not earlier.by_admin:
                hold_store.adopt(tx, earlier.id)
                return replace(earlier, by_admin=True), False
            return earlier, False
    if len(active) >= MAX_HOLDS:
        raise ValidationFailed(f"package: a team can have {MAX_HOLDS} holds; remove some first.", field="package")
    hold_store.add(tx, row)
    _emit(tx, row, "create", now)
    return row, True


def visible_hold(tx: Tx, person: Person, key: str) -> HeldPackage:
    """Return a hold of one of the person's teams. Raises NotFound."""
    found = hold_store.get(tx, key, person.teams)
    if found is None:
        raise NotFound(f"There is no hold '{key[:64]}'.{_pin_hint(tx, person, key)}")
    return found


def _pin_hint(tx: Tx, person: Person, name: str) -> str:
    """Return a further sentence if a package manager keeps this package back."""
    if own_pins := unheld_pins.of_package(tx, person.teams, name):
        return f" {unheld_pins.describe_unheld_pins(own_pins)}"
    wanted = package_store.PackageFilter(pending=True, left_because=BY_PACKAGE_MANAGER)
    rows = [row for row in package_store.list_targets(tx, person.teams, wanted) if row.name == name]
    if not rows:
        return ""
    where = first_of(sorted({row.guest_name or row.hostname for row in rows}), MAX_NAMED)
    return (
        f" It is pinned or held in the package manager of {where}, and can only be released there; "
        "for apt, see /etc/apt/preferences.d and 'apt-mark showhold'."
    )


def remove_hold(tx: Tx, person: Person, key: str, now: datetime) -> HeldPackage:
    """End a hold, also for waiting orders; running ones keep it. Idempotent.

    Raises NotFound, Forbidden.
    """
    row = visible_hold(tx, person, key)
    person.require(row.team_id, "operator", "patch")
    hold_store.lock(tx, row.team_id)
    if row.removed_at is None:
        hold_store.remove(tx, row.id, now)
        _emit(tx, row, "remove", now)
    return visible_hold(tx, person, key)


def reach(tx: Tx, row: HeldPackage, now: datetime) -> HoldReach:
    """Return the number of waiting orders that a change affects, and the running orders that it does not."""
    held = row.removed_at is None  # or it was removed; another hold may still name the package
    found = hold.with_current_holds(tx, hold.open_in(tx, row.team_id, [row]), now)
    matches = [(row.package in order.request_as(PatchSpec).excluded) == held for order in found]
    both = list(zip(found, matches, strict=True))
    waiting = [order for order, fits in both if fits and order.status != Status.RUNNING]
    return HoldReach(
        len(waiting), [_unreached(order) for order, fits in both if not fits and order.status == Status.RUNNING]
    )


def hint(tx: Tx, row: HeldPackage) -> str:
    """Return a warning if a hold matches nothing known, or name its applications and images; else empty."""
    tagged = Select(tags=[row.object] if row.scope == "group" else [])
    return " ".join(filter(None, [*selection_warning.find(tx, row.team_id, tagged, Select()), _package_hint(tx, row)]))


def _applications_and_images(tx: Tx, team_id: str) -> dict[str, str]:
    """Return those of a team's guests in words, by their names among packages."""
    found = {}
    for status in application_store.statuses(tx, team_id):
        for application in status.application_statuses:
            found[updater.as_package(application.name)] = f"the application {application.name}"
    for status in image_store.statuses(tx, [team_id]):
        for item in Known.of(status).tracked:
            found[image_name.as_package(item.image)] = f"the image {item.image}"
    return found


def _package_hint(tx: Tx, row: HeldPackage) -> str:
    others = _applications_and_images(tx, row.team_id)
    if covered := sorted(words for name, words in others.items() if package_name.stands_for(row.package, name)):
        if not package_name.is_for_package_manager(row.package):
            return ""
        return f"'{row.package}' stands for {first_of(covered, MAX_NAMED)}, and for any package of that name."
    if image_name.is_image(row.package):
        return f"'{row.package}' matches no image that a guest is known to run; see 'nanny-ops image list'."
    if updater.is_application(row.package):
        return f"'{row.package}' matches no application that a guest is known to have; see 'nanny-ops updates'."
    known = package_store.names(tx, row.team_id)
    if package_pattern.is_known(row.package, known):
        return ""
    warning = f"'{row.package}' matches no package that a task has listed so far; the hold applies once one does."
    for spelling in (updater.as_package(row.package), image_name.as_package(f"*/{row.package}")):
        if any(package_name.stands_for(spelling, name) for name in others):
            return f"{warning} A pattern covers only packages unless it has a prefix, as '{spelling}'."
    meant = package_pattern.suggest(row.package, known)
    if meant.endswith("*"):
        return f"{warning} For all packages whose names begin so, hold '{meant}'."
    return f"{warning} Did you mean '{meant}'?" if meant else f"{warning} Check the name."


def hold_response(row: HeldPackage, now: datetime, reached: HoldReach | None = None) -> PackageException:
    """Return a hold as the API shows it; ``reached`` only after a change."""
    expired = row.expires_at is not None and row.expires_at <= now
    named = {row.scope: row.object}
    return PackageException(
        id=row.id,
        package=row.package,
        reason=row.reason,
        scope=_scope(row),
        tag=named.get("group", ""),
        agent_id=named.get("host", ""),
        guest_id=named.get("guest", ""),
        created_by=row.created_by,
        created_at=stamp(row.created_at),
        expires_at=stamp_optional(row.expires_at),
        removed_at=stamp_optional(row.removed_at),
        active=not expired and row.removed_at is None,
        reaches=None if reached is None else reached.waiting,
        unreached=[] if reached is None else reached.running,
    )


def _check(request: ExceptionRequest) -> None:
    package_pattern.check("package", request.package)
    needed = OBJECTS[request.scope]
    for field in OBJECTS.values():
        if field and bool(getattr(request, field)) != (field == needed):
            problem = "is required with" if field == needed else "cannot be used with"
            raise ValidationFailed(f"{field}: {problem} the scope {request.scope}.", field=field)
    for field in ("reason", "tag"):
        if "\0" in getattr(request, field):
            raise ValidationFailed(f"{field}: must not contain a NUL character.", field=field)


def _team(tx: Tx, person: Person, request: ExceptionRequest) -> str:
    """Return the team of the hold's object, and check that the object exists. Raises NotFound, Forbidden."""
    if request.scope in {"fleet", "group"}:
        return person.team_for("operator", "patch")
    if request.scope == "host":
        agent = agent_store.get(tx, request.agent_id, person.teams)
        if agent is None:
            raise NotFound(f"There is no agent '{request.agent_id}'.")
        team_id = agent.team_id
    else:
        guest = proxmox_store.guest(tx, request.guest_id, person.teams)
        if guest is None:
            raise unknown_id.not_found("guest", request.guest_id)
        team_id = guest.team_id
    person.require(team_id, "operator", "patch")
    return team_id


def _object(request: ExceptionRequest) -> str:
    field = OBJECTS[request.scope]
    named: str = getattr(request, field) if field else ""
    return named.lower() if field == "tag" else named


def _expiry(text: str, now: datetime) -> datetime | None:
    if not text:
        return None
    try:
        at = parse_stamp(text)
    except ValidationFailed as error:
        raise ValidationFailed(f"expires_at: {error.message}", field="expires_at") from None
    if at <= now:
        raise ValidationFailed("expires_at: must be in the future.", field="expires_at")
    return at


def _emit(tx: Tx, row: HeldPackage, verb: str, now: datetime) -> None:
    detail = {"package": row.package, "scope": row.scope, "object": row.object, "reason": row.reason}
    audit.note(tx, f"exception.{verb}", row.id, now, row.team_id, **detail)
    kind = "exception.added" if verb == "create" else "exception.removed"
    event = fleet_events.Change(
        kind, f"package/{row.package}", row.id, row.package, detail={**detail, "by": tx.caller.id}
    )
    fleet_events.emit(tx, fleet_events.Place(row.team_id, "", None, ""), [event], now)


def _unreached(order: StoredOrder) -> UnaffectedOrder:
    mode = order.spec.mode
    return UnaffectedOrder(operation_id=order.id, agent_id=order.agent_id, target=order.target, mode=mode)


def _scope(row: HeldPackage) -> HoldScope:
    return next(scope for scope in OBJECTS if scope == row.scope)
