"""A difference from the state before a patch, how much it weighs, and how long it must last to count."""

from dataclasses import dataclass
from typing import Literal

from nanny_ops.diagnosis.profile import Change, Item

#: ``firm`` evidence rolls back and ``weak`` evidence needs attention, once it has lasted. A ``lost`` function is firm
#: with the term ``undo_losses``, and weak without it. What is ``starting`` is waited for, what is ``unknown`` could not
#: be checked, and a ``note`` is no loss.
Weight = Literal["firm", "lost", "weak", "starting", "unknown", "note"]

#: Seconds that a finding must last. A service that is down, or a failed test of its configuration, is looked at once
#: more. A wrong answer, a moved listener and a crash loop also occur while a good update migrates its data. A service
#: that runs without listening gets longest, since many say that they are ready before they load anything.
ONCE_MORE, WRONG, RETRYING, SILENT = 8, 90, 120, 300


@dataclass(frozen=True)
class Finding:
    """A change with its weight."""

    change: Change
    weight: Weight
    patience: float = 0
    #: Whether it is a service that may still be starting, which would explain other findings.
    explains: bool = False
    #: Whether the service may be started once more.
    startable: bool = False
    #: Whether a further restart of the service would show if it draws a new port at each start.
    may_be_drawn: bool = False
    #: What shows it, for the evidence: a line of a log, or what a test has found.
    line: str = ""
    #: Whether it is one of the states that a crashing service passes through, such as "failed" and "crashing".
    is_outage: bool = False

    @property
    def key(self) -> tuple[str, str, str]:
        """Return its subject, and how that has changed."""
        return self.change.item.kind, self.change.item.name, self.change.how

    @property
    def timer(self) -> tuple[str, str, str]:
        """Return what identifies it from one look to the next, whichever state of an outage a look catches."""
        return (*self.key[:2], "outage") if self.is_outage else self.key

    @property
    def unit(self) -> str:
        """Return the service that it is about; empty if that is unknown."""
        item = self.change.item
        return item.name if item.kind in ("service", "timer") else item.unit


def loss(item: Item, how: str, predicate: str, weight: Weight, patience: float, *, startable: bool = False) -> Finding:
    """Return the finding that an item is lost."""
    return Finding(Change(item, how, True, predicate), weight, patience, startable=startable)


def outage(item: Item, how: str, predicate: str, weight: Weight, patience: float) -> Finding:
    """Return the finding that a service is down, or does not stay up."""
    return Finding(Change(item, how, True, predicate), weight, patience, is_outage=True)


def note(item: Item, how: str, predicate: str) -> Finding:
    """Return a difference that is no loss."""
    return Finding(Change(item, how, False, predicate), "note")


def starting(item: Item, predicate: str) -> Finding:
    """Return the finding that an item is on its way."""
    return Finding(Change(item, "unknown", False, predicate), "starting", explains=True)


def unknown(item: Item, predicate: str, patience: float) -> Finding:
    """Return the finding that an item could not be checked."""
    return Finding(Change(item, "unknown", False, predicate), "unknown", patience)
