"""The further options of patch scripts, which a script must declare; NannyAgent passes none of them on."""

import re
from functools import lru_cache

from nanny_ops.control.agents import capability
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.scripts.store.script_store import Script

#: The names by which a script declares its further options, in lines ``# nanny-ops: NAME``.
FIXES, INVENTORY, PINS = "fixes", "inventory", "pins"
RESTART_SERVICES, RESTART_ALSO, VERSIONS = "restart-services", "restart-also", "versions"
#: The option ``--downgrade-step``, which each step of a search needs.
DOWNGRADE_STEP = "downgrade-step"


@lru_cache(maxsize=8)
def _declared(content: bytes) -> frozenset[bytes]:
    """Search a script once: it is long, and a forecast asks for each guest and feature."""
    return frozenset(re.findall(rb"\n# nanny-ops: (.*)(?=\n)", content))


def declares(script: Script, feature: str) -> bool:
    """Return whether a script has a feature."""
    return feature.encode() in _declared(script.content)


def obstacle(agent: Agent, script: Script, feature: str) -> str:
    """Return the agent or script that lacks a feature, as the subject of a sentence; empty if neither does."""
    if not declares(script, feature):
        return f"The script {script.name}"
    return f"NannyAgent on {agent.hostname}" if capability.is_nannyagent(agent) else ""
