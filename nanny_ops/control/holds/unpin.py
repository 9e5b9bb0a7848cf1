"""Orders that pin the holds of admins, restore lost pins, and remove ended pins; none of that waits for a patch."""

from collections.abc import Collection, Iterator
from dataclasses import asdict, dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import capability, policies
from nanny_ops.control.agents.agent_service import is_silent
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.failures import held_versions, searches
from nanny_ops.control.fleet.selection import Candidate
from nanny_ops.control.fleet.store import patch_status_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.guests import naming
from nanny_ops.control.holds import hold_pins, pinning
from nanny_ops.control.holds.store import hold_store, pin_store
from nanny_ops.control.orders import lifecycle, order_service
from nanny_ops.control.orders import target as order_target
from nanny_ops.control.orders.order_kind import Draft, OrderKind
from nanny_ops.control.orders.store import open_order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status import status_update
from nanny_ops.errors import Conflict, NannyError
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import AckAnswer, Outcome
from nanny_ops.protocol.order import Order, OrderResult
from nanny_ops.protocol.pins import BY_HAND, UnpinRequest, from_output, holds_from_output
from nanny_ops.protocol.text.plural import first_of

#: The author of the orders that the control plane places by itself.
AUTHOR = "nanny-ops"
TIMEOUT_SECONDS = 300
#: Orders of one sweep, which holds the writer; a hold for a large fleet takes several sweeps.
MAX_AT_ONCE = 200
#: Pins that a sentence names.
NAMED = 5
#: The pause after an order that has failed. It does not divide a day, so that the attempts reach a policy's times.
RETRY_AFTER = timedelta(hours=5)


@dataclass(frozen=True, kw_only=True)
class UnpinSpec:
    """The stored request; all pins that are for neither ``keep`` nor ``holds`` are removed."""

    keep: list[str]
    #: The names and patterns to pin.
    holds: list[str] = field(default_factory=list)
    #: Those of them that were not pinned when it was placed.
    missing: list[str] = field(default_factory=list)
    #: Whether it repeats an automatic order that has failed.
    is_repeated: bool = False
    timeout_seconds: int = TIMEOUT_SECONDS


class UnpinKind(OrderKind[UnpinRequest, OrderResult, Order]):
    """Updates the pins of a host or a guest."""

    name = "unpin"
    noun = "pin update"
    request = UnpinRequest
    lifetime = timedelta(hours=1)
    uncancellable = "The pins are already being updated."

    def draft(self, tx: Tx, person: Person, agent: Agent, request: UnpinRequest, now: datetime) -> Draft:
        """Check the agent, its policy and the guest. Raises Conflict, NotFound, ValidationFailed."""
        del person
        target = order_target.find(tx, agent, request.vmid)
        _require_allowed(tx, agent, target.vmid, now)
        if (guest := target.guest) is not None and guest.status == "stopped" and not guest.unknown_since:
            raise Conflict(f"{guest.name} is stopped, so its pins cannot be changed. Start the guest, and try again.")
        place = TargetId(agent.cluster_pk or agent.id, patch_status_store.target_key(agent.id, target.name))
        keep = pinning.held(tx, agent.team_id, place)
        holds = hold_pins.wanted_at(tx, agent, target.guest, place, now)
        pinned = pinning.at(tx, place).holds
        missing = [name for name in holds if not pinned.get(name)]
        return Draft(
            target=target.name, vmid=target.vmid, spec=asdict(UnpinSpec(keep=keep, holds=holds, missing=missing))
        )

    def for_agent(self, tx: Tx, order: StoredOrder, agent: Agent, now: datetime) -> StoredOrder:
        """Check the agent and its policy. Raises Conflict."""
        _require_allowed(tx, agent, order.vmid, now)
        return order

    def on_lease(self, tx: Tx, order: StoredOrder, now: datetime, *, amends: bool) -> tuple[StoredOrder, str]:
        """Also keep the pins that a patch has added while the order waited."""
        del now, amends  # every agent that knows this kind accepts the change
        spec, place = order.request_as(UnpinSpec), status_update.place(tx, order)
        lasting = pinning.held(tx, order.team_id, place)
        return order.with_request(replace(spec, keep=sorted({*spec.keep, *lasting}))), ""

    def amend(self, order: StoredOrder, answer: AckAnswer) -> AckAnswer:
        """Add the pins to keep."""
        return replace(answer, pins=order.request_as(UnpinSpec).keep)

    def on_result(self, tx: Tx, order: StoredOrder, result: OrderResult, now: datetime) -> None:
        """Store the pins that remain."""
        del now
        if order.outcome == Outcome.OK and order.guest_id is None:
            spec, place = order.request_as(UnpinSpec), status_update.place(tx, order)
            remaining = pinning.Pins(
                from_output(result.output),
                settled=spec.keep,
                holds=holds_from_output(result.output),
                asked=pinning.at(tx, place).asked,
            )
            pinning.store(tx, place, remaining)

    def is_quiet(self, order: StoredOrder) -> bool:
        """Send a message about an automatic order only for the first failure to pin a hold.

        The run report lists the security updates that a failed removal leaves pinned.
        """
        return order.created_by == AUTHOR and (not _not_pinned(order) or order.request_as(UnpinSpec).is_repeated)

    def end_detail(self, order: StoredOrder) -> dict[str, Any]:
        """Add the consequence of a failure to its reason."""
        if not (names := _not_pinned(order)):
            return {}
        risk = f"Updates outside nanny-ops, such as unattended-upgrades, can still install {first_of(names, NAMED)}."
        return {"reason": f"{order.reason} {risk} nanny-ops tries again later.".strip()}


KIND = UnpinKind()


def find_due(tx: Tx, now: datetime) -> list[Candidate]:
    """Return the targets of all teams whose pins are to change, and that can take the order now."""
    teams = sorted({*pin_store.teams(tx), *hold_store.teams_with_admins_holds(tx, now)})
    targets = [one for team_id in teams for one in _with_outdated_pins(tx, team_id, now)]
    busy = {(order.agent_id, order.target) for order in open_order_store.open_orders(tx)} if targets else set()
    return [
        target
        for target in targets
        if target.agent and (target.agent.id, target.target) not in busy and not _obstacle(tx, target, now)
    ]


def sweep(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Order the updates that are due."""
    tx.lock("unpin")  # another control plane may be placing the same orders
    with tx.together():
        due = find_due(tx, now)
    placed = [_place(tx, target, now) for target in due[:MAX_AT_ONCE]]
    return [order for order in placed if isinstance(order, StoredOrder)]


async def update_due_pins(database: Database, now: datetime) -> None:
    """Order the updates that are due; the writer is taken only if there is one."""
    if await database.read(lambda tx: find_due(tx, now)):
        await database.write_background(lambda tx: sweep(tx, now))


def remove_ended_pins(tx: Tx, team_id: str, places: Collection[TargetId], now: datetime) -> str:
    """Order the removal of the pins that have ended on some targets; return sentences on that, empty without any."""
    ordered, staying = [], dict[str, list[str]]()
    for subject in _outside_searches(tx, team_id):
        if (target := subject.target).place in places and _has_ended_pins(tx, team_id, subject):
            placed = _obstacle(tx, target, now) or _place(tx, target, now)
            if isinstance(placed, str):
                staying.setdefault(placed, []).append(target.name)
            else:
                ordered.append(target.name)
    sentences = [f"The obsolete pins are being removed from {join_names(ordered)}."] if ordered else []
    for obstacle, names in staying.items():
        sentences.append(f"The obsolete pins stay on {join_names(names)} for now. {obstacle}")
    if staying:
        sentences.append("nanny-ops removes these pins automatically as soon as that is possible.")
        sentences.append(f"To remove all pins by hand, {BY_HAND}.")
    return " ".join(sentences)


def unpin_after_exclusion(tx: Tx, guest: Guest, now: datetime) -> str:
    """Remove the ended pins of an excluded guest, since no patch does that; return sentences on its pins."""
    place = TargetId(guest.scope, f"{guest.kind}:{guest.vmid}")
    if not (seen := pinning.at(tx, place).seen):
        return ""
    held = pinning.held(tx, guest.team_id, place)
    others = first_of([pin for pin in seen if pin not in held], NAMED)
    sentences = [f"Pinned without a hold: {others}."] if others else []
    sentences.append(remove_ended_pins(tx, guest.team_id, [place], now))
    if held:
        named = naming.in_command(tx, guest.team_id, *place)
        command = held_versions.release_action(
            [(held[0].split("=")[0], held[0].split("=")[1])], "--guest", named
        ).command
        sentences.append(f"Held versions stay pinned: {first_of(held, NAMED)}. To release one, run: {command}")
    return " ".join(filter(None, sentences))


def _not_pinned(order: StoredOrder) -> list[str]:
    """Return the holds that an order has failed to pin."""
    return [] if order.outcome == Outcome.OK else order.request_as(UnpinSpec).missing


def _outside_searches(tx: Tx, team_id: str) -> list[hold_pins.Subject]:
    # Each step of a search writes the pins itself, and an update would only delay the next step.
    searched = searches.running(tx, team_id)
    return [one for one in hold_pins.subjects(tx, team_id) if one.target.place not in searched]


def _has_ended_pins(tx: Tx, team_id: str, subject: hold_pins.Subject) -> bool:
    return bool(subject.pins.seen) and subject.pins.outlast(pinning.held(tx, team_id, subject.target.place))


def _with_outdated_pins(tx: Tx, team_id: str, now: datetime) -> Iterator[Candidate]:
    """Yield the targets that need an order; an order is repeated only after a failure, and after a pause."""
    for subject in _outside_searches(tx, team_id):
        if (agent := subject.target.agent) is None:
            continue
        pins = subject.pins
        holds = hold_pins.wanted(tx, agent, subject.target.guest, pins.holds, subject.system, now)
        is_new = pins.asked != (holds, agent.version)
        has_failed = pins.removal_at is not None
        if pins.removal_at is not None and not is_new and now - pins.removal_at < RETRY_AFTER:
            continue
        differs = pins.holds != dict.fromkeys(holds, True) or bool(holds and pins.endangered)
        has_lost = bool(pins.lost) and not set(pins.lost).isdisjoint(pinning.held(tx, team_id, subject.target.place))
        if (differs and (is_new or has_failed)) or has_lost or _has_ended_pins(tx, team_id, subject):
            yield subject.target


def _obstacle(tx: Tx, target: Candidate, now: datetime) -> str:
    """Return why a target cannot take the order now; empty if it can."""
    guest, agent = target.guest, target.agent
    if agent is None or is_silent(agent, now):
        return "No agent reports for its node."
    if guest is not None and (guest.status != "running" or guest.unknown_since):
        return "The guest is not running."
    try:
        _require_allowed(tx, agent, guest.vmid if guest else None, now)
    except Conflict as error:
        return error.message
    return ""


def _place(tx: Tx, target: Candidate, now: datetime) -> StoredOrder | str:
    """Return the new order, or the reason for which it was refused."""
    assert target.agent is not None  # noqa: S101  its absence is an obstacle
    asked = (hold_pins.wanted_at(tx, target.agent, target.guest, target.place, now), target.agent.version)
    pins = pinning.at(tx, target.place)
    pinning.store(tx, target.place, replace(pins, removal_at=now, asked=asked))
    person = Person(AUTHOR, AUTHOR, AUTHOR, is_admin=False, roles={target.agent.team_id: "operator"})
    request = UnpinRequest(agent_id=target.agent.id, vmid=target_key.parse(target.target).in_request)
    try:
        order = order_service.draft(tx, person, "unpin", target.agent, request, now)
    except NannyError as error:
        return error.message
    is_repeated = pins.removal_at is not None and pins.asked == asked
    return lifecycle.create(tx, order.with_request(replace(order.request_as(UnpinSpec), is_repeated=is_repeated)))


def _require_allowed(tx: Tx, agent: Agent, vmid: int | None, now: datetime) -> None:
    """Raise Conflict if the agent gets no such task, or its policy allows no patch of the target."""
    capability.require(agent, KIND.name)
    policy = policies.get_policy(tx, agent)
    operation = KIND.name if policy is not None and KIND.name in (policy.operations or ()) else "patch"
    policies.require_allowed(tx, agent, operation, vmid, now, mode="apply")
