"""The mark "seen". Only the overview reads it, so it lifts no hold, no need of a repair and no halt."""

import hashlib
from collections.abc import Sequence
from datetime import datetime

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.guest_state import store
from nanny_ops.control.guest_state.present import State
from nanny_ops.errors import Conflict, NotFound
from nanny_ops.protocol.action import Action, Advice


def among(tx: Tx, states: Sequence[State]) -> set[str]:
    """Return the ids of the machines to which nothing has happened since their items were marked."""
    marked = store.seen(tx, [state.machine for state in states])
    return {state.machine.id for state in states if state.causes.issubset(marked.get(state.machine.place, ()))}


def version(states: Sequence[State]) -> str:
    """Return a key for some items as a page shows them, so that its button cannot mark a later failure."""
    text = repr(sorted((state.machine.id, sorted(state.causes)) for state in states))
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def named(states: Sequence[State], name: str) -> State:
    """Return the item of a machine by its id, VMID or name. Raises NotFound, Conflict."""
    found = [one for one in states if name in {one.machine.id, one.machine.name, str(one.machine.vmid or "")}]
    if not found:
        raise NotFound(
            Advice.of(
                f"The overview has no item for a guest or host {name[:64]!r}; ", Action.SHOW_STATUS(), " lists them."
            )
        )
    if found[1:]:
        choices = ", ".join(f"{one.machine.id} ({one.machine.target} on {one.machine.node})" for one in found)
        raise Conflict(f"Several items match {name[:64]!r}; give one of these: {choices}.")
    return found[0]


def mark(tx: Tx, person: Person, states: Sequence[State], now: datetime) -> None:
    """Take items off the overview of their team. Raises Forbidden."""
    for state in states:
        machine = state.machine
        person.require(machine.team_id, "operator", "patch")
        store.put_seen(tx, machine, state.causes)
        audit.note(tx, "overview.seen", machine.id, now, machine.team_id, name=machine.name, item=state.title)
