"""Who may read what machines have printed, and the audit entry for it.

That is the output of scripts and playbooks, the messages and diffs of Ansible's tasks, and the commands of an
investigation. It may hold secrets that masking has missed. Every route, page and tool gets it through this module.
"""

from datetime import datetime
from typing import Any, Protocol

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import order_kind, order_service
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import Forbidden
from nanny_ops.protocol.operation import AnyKind

ACTION = "log.read"
#: Stands for the message of a task that a person may not read.
HIDDEN = "hidden: needs the role operator"


class Source(Protocol):
    """An order or a play report."""

    @property
    def id(self) -> str:
        """Return its id."""

    @property
    def team_id(self) -> str:
        """Return its team."""

    @property
    def created_by(self) -> str:
        """Return the id of its author."""


def admit(tx: Tx, person: Person, source: Source, stream: str, now: datetime, *, or_author: bool = True) -> bool:
    """Return whether a person may read a source's output, as an operator of its team or as its author.

    If so, the reading is audited before the caller of the transaction gets its result.
    """
    is_author = or_author and source.created_by == person.id
    if not (is_author or source.team_id in person.teams_as("operator")):
        return False
    person.allow("read")

    def note(writing: Tx) -> None:
        # A chat's run reads for its person outside of any request.
        writing.caller = audit.caller(person, writing.caller.peer, writing.caller.request_id)
        if not audit.is_fresh(writing, person, ACTION, source.id, now):
            audit.note(writing, ACTION, source.id, now, source.team_id, stream=stream)

    if not audit.is_fresh(tx, person, ACTION, source.id, now):
        tx.write(note)
    return True


def readable(tx: Tx, person: Person, order_id: str, kind: AnyKind, stream: str, now: datetime) -> StoredOrder:
    """Return an order whose output the person reads now. Raises NotFound, Forbidden."""
    found = order_service.get(tx, person, order_id, kind)
    if not admit(tx, person, found, stream, now, or_author=order_kind.find(kind).author_reads_output):
        raise Forbidden("This needs the role 'operator' in the team.")
    return found


def has_message(event: dict[str, Any]) -> bool:
    """Return whether an event of a playbook run has what a task printed on a host."""
    return event.get("kind") == "host" and bool(event.get("message"))


def without_message(event: dict[str, Any]) -> dict[str, Any]:
    """Return an event of a playbook run for those who may not read outputs."""
    return {**event, "message": HIDDEN} if has_message(event) else event
