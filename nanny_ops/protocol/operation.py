"""Orders: states, outcomes and targets."""

import re
from dataclasses import dataclass
from enum import StrEnum
from typing import Annotated, Any, Literal, Self

from annotated_types import Ge, Le, MaxLen

from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.before_patch import BeforePatch
from nanny_ops.protocol.repair_wait import RepairDecision, RepairWait


class Status(StrEnum):
    """The status of an operation."""

    PENDING = "pending"
    DELIVERED = "delivered"
    RUNNING = "running"
    COMPLETED = "completed"
    FAILED = "failed"
    CANCELLED = "cancelled"
    EXPIRED = "expired"


OPEN = frozenset({Status.PENDING, Status.DELIVERED, Status.RUNNING})
ENDED = frozenset(Status) - OPEN

#: Allowed changes of the status. A late result may still replace ``expired`` and ``cancelled``.
MOVES: dict[Status, frozenset[Status]] = {
    Status.PENDING: frozenset(
        {Status.DELIVERED, Status.RUNNING, Status.COMPLETED, Status.FAILED, Status.CANCELLED, Status.EXPIRED}
    ),
    Status.DELIVERED: frozenset({Status.RUNNING, Status.COMPLETED, Status.FAILED, Status.CANCELLED, Status.EXPIRED}),
    Status.RUNNING: frozenset({Status.COMPLETED, Status.FAILED, Status.CANCELLED, Status.EXPIRED}),
    Status.COMPLETED: frozenset(),
    Status.FAILED: frozenset(),
    Status.CANCELLED: frozenset({Status.COMPLETED, Status.FAILED}),
    Status.EXPIRED: frozenset({Status.COMPLETED, Status.FAILED}),
}


class Outcome(StrEnum):
    """The outcome of an operation, its meaning and what to do; docs/reference/outcomes.md is generated from it."""

    meaning: str
    advice: Advice
    #: The advice in Markdown.
    remedy: str

    def __new__(cls, value: str, meaning: str = "", advice: str | Advice = "") -> Self:
        """Create a member with its texts; its value is the outcome alone."""
        member = str.__new__(cls, value)
        member._value_, member.meaning, member.advice = value, meaning, Advice.of(advice)
        member.remedy = member.advice.markdown
        return member

    OK = (
        "ok",
        "Everything was done.",
        "Nothing.",
    )
    NOTHING_TO_DO = (
        "nothing_to_do",
        "There was nothing to do.",
        "Nothing.",
    )
    PARTIAL = (
        "partial",
        "Part of the work could not be done.",
        "Fix the problem that the reason describes, and start the task again.",
    )
    BLOCKED = (
        "blocked",
        "The task could not start; nothing changed.",
        "Start the task again once the cause is resolved.",
    )
    EARLIER_FAILURE = (
        "earlier_failure",
        "The target was skipped because an earlier patch failed; nothing changed.",
        "Repair the guest whose patch failed, and then patch that guest manually.",
    )
    QUARANTINED = (
        "quarantined",
        "An earlier transaction was interrupted, or dependencies are unmet.",
        "Start the task again with `--repair`.",
    )
    UNPROTECTED = (
        "unprotected",
        "The required snapshot or backup could not be taken; nothing changed.",
        "Fix the problem that the reason describes, or choose another `--protect`.",
    )
    UNTESTED = (
        "untested",
        "The target needs a version that was not tested on a canary, so the rollout halted; nothing changed.",
        "Start a new rollout, whose canary gets today's versions, or choose another `--if-gone` or `--if-untested`.",
    )
    REHEARSAL_FAILED = (
        "rehearsal_failed",
        "The change broke a clone of the guest; the guest itself was not changed.",
        "Fix the cause or hold the suspected update, and start the task again.",
    )
    NOT_REHEARSED = (
        "not_rehearsed",
        "The update could not be tested on a clone, or the test was inconclusive; nothing changed.",
        "Fix the problem that the reason describes, or patch without `--rehearse`.",
    )
    HOOK_FAILED = (
        "hook_failed",
        "A hook failed. If it was a pre-hook, nothing was patched.",
        "Fix the problem that the reason describes.",
    )
    UNHEALTHY = (
        "unhealthy",
        "The health check failed after the patch, and a rollback was not possible or not allowed.",
        "Repair the target.",
    )
    ROLLBACK_FAILED = (
        "rollback_failed",
        "A rollback failed, either a requested rollback or an automatic one after a failed probe or hook.",
        "Repair the target at once.",
    )
    SCRIPT_FAILED = (
        "script_failed",
        "The script failed.",
        Advice.of("Read ", Action.SHOW_ERRORS("ORDER"), "."),
    )
    TIMED_OUT = (
        "timed_out",
        "The task exceeded its time limit and was stopped.",
        "Check the target, then use a longer `--timeout`.",
    )
    CANCELLED = (
        "cancelled",
        "A user cancelled the task.",
        "The reason describes the state of the target.",
    )
    EXPIRED = (
        "expired",
        "The agent did not start the task in time.",
        "Check that the agent is online and start the task again.",
    )
    UNKNOWN = (
        "unknown",
        "The result is unknown, for example after a reboot of the node; a late result is still accepted.",
        Advice.of("Check the target. If it stays locked, run ", Action.RELEASE_TARGET("ORDER"), "."),
    )
    REFUSED = (
        "refused",
        "The node's policy or a rule forbids the task, or only allows it at other times.",
        "The reason names the rule, or the next time that is allowed.",
    )
    UNSUPPORTED = (
        "unsupported",
        "This agent cannot do this kind of task.",
        "Update the agent.",
    )
    SCRIPT_UNKNOWN = (
        "script_unknown",
        "The control plane does not have this script.",
        Advice.of("Choose one of ", Action.LIST_SCRIPTS(), "."),
    )
    CHECKSUM_MISMATCH = (
        "checksum_mismatch",
        "The script or release is not the one that was requested; it was not run.",
        "Find out who changed the file before you continue.",
    )
    SIGNATURE_MISSING = (
        "signature_missing",
        "Too few keys that the node trusts have signed the script; it was not run.",
        "Sign it with `nanny-ops script sign`, or check `nanny-agent trust` on the node.",
    )
    SIGNATURE_INVALID = (
        "signature_invalid",
        "A signature of a trusted key is wrong; the script was not run.",
        "Find out who changed the file before you continue.",
    )
    SIGNATURE_UNCHECKED = (
        "signature_unchecked",
        "The node could not check signatures; the script was not run.",
        "Install OpenSSL 3 on the node.",
    )
    INTERPRETER_MISSING = (
        "interpreter_missing",
        "The program in the script's first line is not on the target.",
        "Install it or use another script.",
    )
    BAD_OUTPUT = (
        "bad_output",
        "The script succeeded, but its last line is not a list of packages.",
        "Correct the script.",
    )
    TARGET_UNKNOWN = (
        "target_unknown",
        "Proxmox VE does not show such a guest to the agent.",
        "Check the number and the token's privileges.",
    )
    TARGET_STOPPED = (
        "target_stopped",
        "The guest is stopped, frozen or a template, or could not be started after a reboot.",
        "Start the guest, or patch with `--start-stopped`.",
    )
    TARGET_LOST = (
        "target_lost",
        "The guest moved or disappeared, or did not come back from a reboot.",
        Advice.of("Find the guest with ", Action.LIST_GUESTS(), " and check it."),
    )
    NO_PROXMOX = (
        "no_proxmox",
        "The agent's machine is not a Proxmox VE node, or its API does not answer.",
        "Run `nanny-agent status` on the node.",
    )
    NO_GUEST_AGENT = (
        "no_guest_agent",
        "The virtual machine's guest agent is missing, disabled or may not run programs.",
        "Take the steps that the reason names, or install and enable `qemu-guest-agent`.",
    )
    DISK_FULL = (
        "disk_full",
        "A file system or storage lacks free space or inodes, or is read-only.",
        "Free space on the affected file system or storage.",
    )
    AGENT_ERROR = (
        "agent_error",
        "The agent failed.",
        "Read the reason and the agent's log.",
    )
    MODEL_FAILED = (
        "model_failed",
        "No language model gave an investigation a usable answer.",
        "Check the model's settings; the findings of the rules are in the investigation.",
    )
    NOT_REBOOTED = (
        "not_rebooted",
        "The target did not reboot in time.",
        "Fix what the reason names, such as an inhibitor. A guest may need more `--timeout`, a container `--force`.",
    )
    UPDATE_FAILED = (
        "update_failed",
        "The new version of the agent could not be installed; the old one still runs.",
        "Add a release that fits the node.",
    )
    ROLLED_BACK = (
        "rolled_back",
        (
            "The health check or a hook failed after a patch, or a new agent did not connect; the previous state was "
            "restored."
        ),
        "Fix the problem or hold the update that the reason describes, and start the task again.",
    )


#: Outcomes that count as success.
GOOD = frozenset({Outcome.OK, Outcome.NOTHING_TO_DO})

#: Kinds of orders that agents run, and all kinds: the control plane runs the others itself.
Kind = Literal[
    "patch", "investigation", "update", "reboot", "prune", "restart", "drain", "rollback", "readiness", "unpin"
]
AnyKind = Literal[Kind, "generation", "synthetic", "maintenance", "rollout", "playbook", "run", "downgrade"]
#: Kinds of operations that lock their target while they run.
EXCLUSIVE = frozenset({"patch", "reboot", "update", "prune", "restart", "drain", "rollback", "readiness", "unpin"})
#: A random ID that an agent creates before it starts an order and repeats with each attempt.
Claim = Annotated[str, MaxLen(64)]
_VMID = re.compile(r"(?:(?:lxc|qemu|vm|ct)[-/])?([1-9][0-9]{0,8})")


def parse_vmid(text: str | int | None) -> int | None:
    """Parse a guest ID from ``lxc-100``, ``lxc/100``, ``100`` or 100; an empty text means the host.

    Raises ValidationFailed for anything else.
    """
    if text is None or text == "":
        return None
    match = _VMID.fullmatch(str(text).strip())
    if match is None:
        raise ValidationFailed(f"'{text}' is not a guest; write lxc-100, lxc/100 or 100.", field="vmid")
    return int(match.group(1))


def guest_kind(text: str) -> Literal["lxc", "qemu", ""]:
    """Return the kind of guest in a text such as ``lxc-100`` or ``vm/100``, empty if it has none."""
    word = text.strip()
    if word.startswith(("lxc", "ct")):
        return "lxc"
    return "qemu" if word.startswith(("qemu", "vm")) else ""


def parse_guest(lxc_id: str, vmid: str | int) -> int | None:
    """Return the ID of the guest that an order names by one or both fields; None means the host.

    Raises ValidationFailed, also for a virtual machine as ``lxc_id``.
    """
    if guest_kind(lxc_id) == "qemu":
        raise ValidationFailed("lxc_id: this is a VM; use vmid instead.", field="lxc_id")
    by_lxc, by_vmid = parse_vmid(lxc_id), parse_vmid(vmid)
    if by_lxc is not None and by_vmid is not None and by_lxc != by_vmid:
        raise ValidationFailed(f"vmid: {by_vmid} differs from lxc_id {by_lxc}; use only one of them.", field="vmid")
    return by_vmid if by_lxc is None else by_lxc


@dataclass(frozen=True, kw_only=True)
class Ack:
    """Acknowledge that an agent has stored an order (``delivered``), or is about to start it (``running``).

    An agent that sends a ``claim`` with ``running`` must renew the lease in the response. With ``amends`` it applies
    the ``exclude`` of the response in place of the order's.
    """

    state: Literal["delivered", "running"] = "delivered"
    claim: Claim = ""
    amends: bool = False
    #: With ``running``: the other node of its cluster on which Proxmox VE has the order's guest now.
    guest_node: Annotated[str, MaxLen(255)] = ""


@dataclass(frozen=True, kw_only=True)
class Renew:
    """Renew a lease; ``remark`` is an optional note about the running job."""

    lease: Annotated[int, Ge(0), Le(2**31 - 1)] = 0
    remark: Annotated[str, MaxLen(4096)] = ""
    #: Set while a release upgrade waits for a repair.
    repair_wait: RepairWait | None = None


@dataclass(frozen=True, kw_only=True)
class AckAnswer:
    """The current status of an order; an agent drops an order that is not open any more.

    ``lease`` is the fencing token of the lease, ``lease_seconds`` its remaining time; both are 0 without a lease.
    ``exclude`` replaces the excluded packages of a patch that may start, since exceptions may have changed; null keeps
    those of the order.
    """

    id: str
    status: Status
    proceed: bool
    lease: int = 0
    lease_seconds: int = 0
    exclude: list[str] | None = None
    #: Likewise replaces its pins.
    pins: list[str] | None = None
    #: The last decision on a release upgrade that has waited for a repair.
    repair_decision: RepairDecision | None = None
    #: For a check that may start: what it needs of the patch that it verifies.
    before_patch: BeforePatch | None = None


@dataclass(frozen=True, kw_only=True)
class OutputChunk:
    """A piece of the output of a running script; ``offset`` counts bytes from its start."""

    stream: Literal["stdout", "stderr"] = "stdout"
    offset: Annotated[int, Ge(0), Le(2**40)] = 0
    text: Annotated[str, MaxLen(65536)] = ""


@dataclass(frozen=True, kw_only=True)
class OpenOperation:
    """An open order as in its event: the channel, and the record of its kind."""

    topic: str
    record: dict[str, Any]


@dataclass(frozen=True, kw_only=True)
class OpenOperations:
    """The open orders of an agent."""

    items: list[OpenOperation]
