"""Findings: what the control plane notices about a fleet without being asked."""

from dataclasses import dataclass, field
from typing import Literal, NamedTuple

from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.agents.policy import MAKE_STRICT
from nanny_ops.protocol.text.plural import counted

FindingKind = Literal[
    "backup_failed",
    "storage_filling",
    "certificate",
    "no_backup",
    "end_of_life",
    "no_schedule",
    "window_not_met",
    "old_snapshot",
    "version_drift",
    "no_health_check",
    "not_strict",
    "restricted_agent",
]
FindingState = Literal["open", "muted", "resolved"]


class Topic(NamedTuple):
    """How a kind of finding is told: what is wrong, what it is about, and what to do."""

    title: str
    noun: str
    advice: str | Advice
    #: What is missing where its check cannot know, with its verb.
    unknown: str


#: The most urgent first.
TOPICS: dict[FindingKind, Topic] = {
    "backup_failed": Topic(
        "Failed backup", "case", "Read the task's log in Proxmox VE, then back up again.", "Backup tasks are"
    ),
    "storage_filling": Topic(
        "Storage filling up", "storage", "Free some space, or enlarge the storage.", "The free space is"
    ),
    "certificate": Topic(
        "Certificate expiring", "node", "Renew it, under Certificates of the node in Proxmox VE.", "Certificates are"
    ),
    "no_health_check": Topic(
        "No health check",
        "system",
        Advice.of(
            "A patch that breaks the guest may not be rolled back. After a repair, try again: ", Action.DRY_RUN("NAME")
        ),
        "Whether the health check works is",
    ),
    "not_strict": Topic(
        "Policy not strict",
        "team",
        f"Run this as root on one node of each cluster: {MAKE_STRICT} --cluster",
        "The policy is",
    ),
    "no_backup": Topic(
        "No current backup", "guest", "Add it to a backup job, under Datacenter in Proxmox VE.", "Backups are"
    ),
    "end_of_life": Topic(
        "End of life",
        "system",
        Advice.of(
            "Upgrade it to a release that gets security updates. To list the obstacles: ", Action.CHECK_RELEASES()
        ),
        "The end of support is",
    ),
    "restricted_agent": Topic(
        "Guest agent restricted",
        "guest",
        Advice.of("Take the steps in the detail, or leave it to other tools: ", Action.EXCLUDE_GUEST("GUEST")),
        "The guest agent is",
    ),
    "no_schedule": Topic(
        "In no schedule", "guest", Advice.of("Include it in a schedule: ", Action.ADD_SCHEDULE()), "The schedule is"
    ),
    "window_not_met": Topic(
        "Window without a schedule",
        "guest",
        Advice.of(
            "Add a schedule that runs in the window: ",
            Action.ADD_SCHEDULE("NAME", "--window", "WINDOW", "--guest", "GUEST"),
        ),
        "The schedule is",
    ),
    "old_snapshot": Topic(
        "Old snapshots", "guest", "Remove those that nobody needs; they grow with every change.", "Snapshots are"
    ),
    "version_drift": Topic(
        "Nodes with differing versions",
        "cluster",
        Advice.of("Patch the nodes: ", Action.PATCH_NODES("NODE")),
        "The versions of the nodes are",
    ),
}


@dataclass(frozen=True, kw_only=True)
class Finding:
    """One kind of trouble of one guest, node, storage or cluster; ``path`` is its page in the console."""

    id: str
    team_id: str
    kind: FindingKind
    state: FindingState
    object_id: str
    name: str
    detail: str
    advice: str
    #: The commands that ``advice`` names.
    actions: list[OfferedAction] = field(default_factory=list)
    path: str
    first_seen_at: str
    resolved_at: str | None = None
    #: Set while it is muted, also after it was resolved: it stays muted if it returns.
    muted_at: str | None = None
    muted_until: str | None = None
    muted_by: str = ""
    muted_reason: str = ""


@dataclass(frozen=True, kw_only=True)
class FindingGap:
    """The objects for which a check could not know the answer; ``names`` lists the first of them."""

    team_id: str
    kind: FindingKind
    total: int
    names: str

    def describe(self) -> str:
        """Return a sentence such as ``Backups are not known for web1 (101).``."""
        if self.kind not in TOPICS:  # from a later control plane
            return f"The result of the check '{self.kind}' is not known for {self.names}."
        return f"{TOPICS[self.kind].unknown} not known for {self.names}."


def headline(kind: FindingKind, first_name: str, total: int) -> str:
    """Write what is wrong with some objects, such as ``No current backup: 3 guests``."""
    topic = TOPICS[kind]
    return f"{topic.title}: {first_name if total == 1 else counted(total, topic.noun)}"
