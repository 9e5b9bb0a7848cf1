"""Which tasks an agent gets, by its dialect and its version.

- An agent of ``MIN_AGENT`` or newer gets every task. That includes an agent that is newer than the control plane: it
  knows all fields of a task, and the specification's agents call themselves 1.0.0.
- An older agent reports, delivers the results of begun tasks, and gets only its update.
- An agent that has not reported a version counts as current, but its tasks wait until the version is known.
- NannyAgent runs a patch script with one argument on its host or in a container, reboots these, and investigates its
  host. It has no other step of a patch, reports no policy, answers no query, and is not scanned on a schedule.
"""

from typing import get_args

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.errors import Conflict
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.agents.dialect import NANNYAGENT
from nanny_ops.protocol.agents.version import MIN_AGENT_TEXT, is_below_minimum
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.patch_order import PatchOptions

ALL_KINDS: tuple[str, ...] = get_args(Kind)
NANNYAGENT_KINDS = ("patch", "reboot", "investigation")
OUTDATED_KINDS = ("update",)
#: How a node gets an agent, a new identity or a newer version.
HOW_TO_UPGRADE = Advice.of("run ", Action.JOIN(), ", and paste the resulting line on the node")
HOW_TO_REPLACE = f"To replace it with nanny-agent, {HOW_TO_UPGRADE}."


def is_nannyagent(agent: Agent) -> bool:
    """Return whether an agent speaks the dialect of NannyAgent."""
    return agent.dialect == NANNYAGENT


def is_outdated(agent: Agent) -> bool:
    """Return whether an agent is older than the minimum; NannyAgent's versions are of another series."""
    return not is_nannyagent(agent) and is_below_minimum(agent.version)


def is_current(agent: Agent) -> bool:
    """Return whether an agent gets every kind of task, with all its steps."""
    return not (is_nannyagent(agent) or is_outdated(agent))


def kinds(agent: Agent) -> tuple[str, ...]:
    """Return the kinds of tasks that an agent gets."""
    if is_nannyagent(agent):
        return NANNYAGENT_KINDS
    return OUTDATED_KINDS if is_outdated(agent) else ALL_KINDS


def refusal(agent: Agent, kind: str) -> str:
    """Return why an agent gets no task of a kind; empty if it does."""
    return "" if kind in kinds(agent) else refusal_of(agent, f"run tasks of the kind {kind}")


def refusal_of(agent: Agent, work: str) -> str:
    """Return why an agent cannot do work that needs a current agent; ``work`` follows "cannot". Empty if it can."""
    if is_nannyagent(agent):
        return f"NannyAgent on {agent.hostname} cannot {work}. {HOW_TO_REPLACE}"
    if is_outdated(agent):
        return (
            f"The agent on {agent.hostname} is outdated: it has version {agent.version}, and tasks need "
            f"{MIN_AGENT_TEXT} or later. To upgrade it, {HOW_TO_UPGRADE}."
        )
    return ""


def require(agent: Agent, kind: str) -> None:
    """Raise Conflict unless an agent gets tasks of a kind."""
    if reason := refusal(agent, kind):
        raise Conflict(reason)


def require_current(agent: Agent, work: str) -> None:
    """Raise Conflict for NannyAgent and for an outdated agent; ``work`` follows "cannot"."""
    if reason := refusal_of(agent, work):
        raise Conflict(reason)


def require_options(agent: Agent, options: PatchOptions, target: str) -> None:
    """Raise Conflict if a patch for NannyAgent needs a step that NannyAgent would leave out."""
    if not is_nannyagent(agent):
        return
    if target_key.parse(target).is_vm:
        require_current(agent, "patch virtual machines")
    used = {
        "protect": options.protect != "none",
        "hooks": options.hooks,
        "probes": options.probes,
        "bake_seconds": options.bake_seconds,
        "start_stopped": options.start_stopped,
        "rehearse": options.rehearse,
    }
    if names := [name for name, value in used.items() if value]:
        raise Conflict(refusal_of(agent, f"patch with {', '.join(names)}"), options=names)


def wait_reason(agent: Agent, kind: str) -> str:
    """Return why a task must not begin yet. An agent reports its version with its first reading."""
    if agent.version or is_nannyagent(agent) or kind in OUTDATED_KINDS:
        return ""
    return f"The agent on {agent.hostname} has not reported its version yet."
