"""What can speak against a patch or its reboot, and what follows from that for each way of starting one.

The code that finds an objection only names its rule. :data:`TABLE` alone says whether the patch then waits, is left
out, or goes on with a warning. An exclusion, a pause and the window of a guest have no row, since they stop every
way: see ``exclusion.py`` and ``interruption.py``.
"""

from dataclasses import dataclass
from enum import Enum, auto
from typing import Literal, NamedTuple


class Rule(Enum):
    """A reason against a patch. A partner is another member of one of the target's services."""

    #: Another order changes the target; before the reboot of a node, also one of its guests.
    TARGET_BUSY = auto()
    #: A search for a faulty update runs on the target; other changes between its steps would spoil its tests.
    SEARCH_RUNNING = auto()
    #: Its node reboots; for a node, another node of its cluster is patched or rebooted.
    NODE_BUSY = auto()
    PARTNER_BUSY = auto()
    HA_GROUP_BUSY = auto()
    #: The server of DNS or of a storage is patched or rebooted, or the target is one while another target is.
    SHARED_SERVER = auto()
    #: A guest that it depends on, or that depends on it, is patched or rebooted.
    DEPENDENCY_BUSY = auto()
    #: A rollout that has not ended has left the target's database, broker or file server broken.
    SERVER_BROKEN = auto()
    #: A node maintenance works in its cluster, or in that of a partner.
    MAINTENANCE = auto()
    #: Such a maintenance is halted or paused, and goes on only when an admin says so.
    MAINTENANCE_STOPPED = auto()
    #: The target is down until a backup, a migration or HA starts it again.
    INTERRUPTED = auto()
    #: A partner is stopped, is in an unknown state, or was broken by a rollout that has not ended.
    PARTNER_DOWN = auto()
    UPGRADE_AWAITS_REPAIR = auto()
    #: The reboot of a node would cost quorum at present.
    QUORUM = auto()
    #: The reboot of a node would always cost quorum or a service, or that of a guest the disks of others.
    UNSAFE_REBOOT = auto()
    #: An earlier patch has left the target broken, or it is rolled back whatever is held.
    NEEDS_REPAIR = auto()
    PARTNER_NEEDS_REPAIR = auto()
    #: A patch has broken a partner while the order waited, so that nobody could be warned.
    PARTNER_JUST_BROKE = auto()
    #: Another schedule that selects the target has a blackout, or a higher minimum age.
    BLACKOUT = auto()
    MINIMUM_AGE = auto()


class Answer(Enum):
    """What follows from an objection."""

    GO = auto()
    WARN = auto()
    #: The cause ends by itself. The deadline is the order's expiry, or the end of the rollout's window.
    WAIT = auto()
    #: The cause may last. The target is left out after the rollout's ``wait_seconds``.
    WAIT_BRIEFLY = auto()
    LEAVE_OUT = auto()


class Row(NamedTuple):
    """The answer for each way of starting a patch."""

    #: A run that nobody watches, such as that of a schedule.
    unattended: Answer
    #: Guests that a person has named, or a run that waits for a person after each failure.
    named: Answer
    #: An order without a parent: of the API, an investigation or an offline schedule, or a release upgrade.
    single: Answer


Way = Literal["unattended", "named", "single"]
GO, WARN, WAIT, WAIT_BRIEFLY, LEAVE_OUT = Answer.GO, Answer.WARN, Answer.WAIT, Answer.WAIT_BRIEFLY, Answer.LEAVE_OUT

#: An order waits only for work that is under way, which in turn waits for no such order; so nothing can deadlock.
TABLE: dict[Rule, Row] = {
    Rule.SEARCH_RUNNING: Row(WAIT, WAIT, WAIT),
    Rule.NODE_BUSY: Row(WAIT, WAIT, WAIT),
    Rule.PARTNER_BUSY: Row(WAIT, WAIT, WAIT),
    Rule.SHARED_SERVER: Row(WAIT, WAIT, WAIT),
    Rule.DEPENDENCY_BUSY: Row(WAIT, WAIT, WAIT),
    Rule.SERVER_BROKEN: Row(WAIT_BRIEFLY, WAIT_BRIEFLY, GO),
    Rule.MAINTENANCE: Row(WAIT, WAIT, WAIT),
    # The order may be the repair that the maintenance needs.
    Rule.MAINTENANCE_STOPPED: Row(WAIT, WAIT, WARN),
    Rule.PARTNER_DOWN: Row(WAIT_BRIEFLY, WAIT_BRIEFLY, WARN),
    Rule.NEEDS_REPAIR: Row(LEAVE_OUT, WARN, WARN),
    Rule.PARTNER_NEEDS_REPAIR: Row(LEAVE_OUT, WARN, WARN),
    Rule.PARTNER_JUST_BROKE: Row(LEAVE_OUT, LEAVE_OUT, LEAVE_OUT),
    # An unattended run has a window and a minimum age of its own.
    Rule.BLACKOUT: Row(GO, WARN, WARN),
    Rule.MINIMUM_AGE: Row(GO, WARN, WARN),
    # One HA group often has all guests of a cluster, and single orders for them would expire while they wait.
    Rule.HA_GROUP_BUSY: Row(WAIT, WAIT, GO),
    # An order queues for the lease of its target, and its job sees whether the guest runs.
    Rule.TARGET_BUSY: Row(WAIT, WAIT, GO),
    Rule.UPGRADE_AWAITS_REPAIR: Row(LEAVE_OUT, LEAVE_OUT, GO),
    Rule.INTERRUPTED: Row(WAIT_BRIEFLY, WAIT_BRIEFLY, GO),
    # The patch of an order reboots no node.
    Rule.QUORUM: Row(WAIT_BRIEFLY, WAIT_BRIEFLY, GO),
    Rule.UNSAFE_REBOOT: Row(LEAVE_OUT, LEAVE_OUT, GO),
}


@dataclass(frozen=True)
class Objection:
    """A rule that applies to a target, with a sentence for the admin."""

    rule: Rule
    reason: str

    def answer(self, way: Way) -> Answer:
        """Return what follows for a way of starting a patch."""
        answer: Answer = getattr(TABLE[self.rule], way)
        return answer


@dataclass(frozen=True)
class Obstacle:
    """Why a step does not begin now, and whether it waits or is left out."""

    answer: Answer
    reason: str
