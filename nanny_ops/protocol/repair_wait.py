"""A release upgrade that has failed, and waits for a person's repair before it goes back."""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen

from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.local_times import moment

#: The longest wait in seconds, and how often one upgrade may wait.
MAX_SECONDS, MAX_WAITS = 48 * 3600, 10
#: The lines on a failure, and the characters of each.
MAX_LINES, MAX_LINE = 12, 2000

Number = Annotated[int, Ge(1), Le(MAX_WAITS)]
Action = Literal["continue", "rollback"]


@dataclass(frozen=True, kw_only=True)
class RepairWait:
    """An upgrade's wait for a repair; its guest is as the failure has left it, and keeps its snapshot."""

    #: It counts the waits of one upgrade.
    number: Number
    #: UTC in ISO 8601; without a decision the node rolls the guest back then.
    until: Annotated[str, MaxLen(64)]
    #: What has failed, what the failing services said, and the suspects.
    failure: Annotated[list[Annotated[str, MaxLen(MAX_LINE)]], MaxLen(MAX_LINES)] = field(default_factory=list)

    def headline(self) -> str:
        """Return its state in one sentence."""
        return f"The upgrade failed, and is waiting for a repair until {self.deadline()}."

    def deadline(self) -> str:
        """Return its end as a person reads it."""
        until = parse_reported(self.until)
        return moment(until) if until else self.until

    def describe(self, guest: str) -> str:
        """Return its state and the commands that end it, for a request that it stands in the way of."""
        return (
            f"{self.headline()} After your repair, run 'nanny-ops release-upgrade continue {guest}'; 'nanny-ops "
            f"release-upgrade rollback {guest}' rolls the guest back."
        )

    def advice(self, guest: str) -> list[str]:
        """Return what a person can do; ``guest`` is the number or name by which commands find it."""
        return [
            f"Repair the guest; 'nanny-ops release-upgrade show {guest}' lists the known remedies.",
            f"Then 'nanny-ops release-upgrade continue {guest}' finishes the installation, reboots and checks it.",
            (
                f"'nanny-ops release-upgrade rollback {guest}' rolls the guest back now; otherwise the node does so at "
                f"{self.deadline()}."
            ),
            "A rollback discards all data that the guest has written since its snapshot, including during this wait.",
            "Do not take a snapshot of the guest meanwhile: on ZFS, a newer snapshot prevents the rollback.",
        ]


@dataclass(frozen=True, kw_only=True)
class RepairDecision:
    """How a person has ended the wait with this number."""

    number: Number
    action: Action


def longest(wait_seconds: int, timeout_seconds: int) -> int:
    """Return the seconds that all waits of an upgrade can add to it, each with the installation that follows."""
    return MAX_WAITS * (wait_seconds + timeout_seconds) if wait_seconds else 0
