"""What an agent can do: the features that it reports, and what its dialect implies."""

from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.protocol.agents.dialect import API_V1, Dialect

#: Passes a script any number of arguments, not just one.
ARGUMENT_LIST = "argument-list"
#: Can be limited to the packages of an approved plan.
APPROVED_PLANS = "approved-plans"
#: Reboots virtual machines as well as containers and its host.
VM_REBOOT = "vm-reboot"
#: Updates itself to a release.
SELF_UPDATE = "self-update"
#: Runs the scheduled scan for pending updates.
SCHEDULED_SCAN = "scheduled-scan"

#: What every agent of a dialect can do without reporting it.
IMPLIED: dict[Dialect, frozenset[str]] = {
    API_V1: frozenset({ARGUMENT_LIST, APPROVED_PLANS, VM_REBOOT, SELF_UPDATE, SCHEDULED_SCAN}),
}


def register(dialect: Dialect, implied: frozenset[str]) -> None:
    """Declare what every agent of another dialect can do."""
    IMPLIED[dialect] = implied


def remedy(agent: Agent) -> str:
    """Return what to do about a missing capability, as a clause; an agent names its features only once it runs."""
    if agent.last_seen is None and not agent.features:
        return "it has never reported, so run 'nanny-agent status' on its node"
    return "update it"


def supports(agent: Agent, capability: str) -> bool:
    """Return whether an agent has a capability of this module, or a feature of ``protocol.agents.feature``."""
    # Only version 1 reports features; any that are stored for another dialect are from the agent that it replaced.
    return capability in IMPLIED[agent.dialect] or (agent.dialect == API_V1 and capability in agent.features)
