"""Orders to restart a service on a host or in a guest."""

import re
from dataclasses import dataclass
from typing import Annotated

from annotated_types import Ge, Le, MaxLen, MinLen

from nanny_ops.protocol.emergency import Emergency

#: Seconds that a restart may take: default and maximum.
DEFAULT_TIMEOUT, MAX_TIMEOUT = 300, 3600
#: Services that may have data only in their memory, so that a mere precaution does not restart them.
DATABASE = re.compile(r"postgres|patroni|mariadb|mysql|mongo|redis|valkey|influx|clickhouse|(elastic|open)search")
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_@.:\\-]{0,199}")
_OTHER_UNIT = re.compile(r".*\.(?:target|socket|mount|automount|swap|timer|path|slice|scope|device)")
#: Services whose restart would stop the machine, its guests or this order, or open a root shell.
_PROTECTED = re.compile(
    r"(?:systemd-)?(?:(?:soft-)?reboot|poweroff|halt|kexec|exit|suspend.*|hibernate.*|hybrid-sleep)|rescue|emergency"
    r"|debug-shell|killprocs|mount-ro|pve-guests|pve-manager|pve-container.*|lxc|lxc@.*|lxcfs|watchdog-mux"
    r"|nanny-(?:agent|job).*|rc[SK]?"
)


@dataclass(frozen=True, kw_only=True)
class RestartRequest:
    """Request the restart of a service on a host, or with ``vmid`` in a guest."""

    agent_id: Annotated[str, MinLen(1), MaxLen(64)]
    #: The name of the service, with or without ``.service``.
    unit: Annotated[str, MinLen(1), MaxLen(200)]
    vmid: Annotated[str, MaxLen(64)] | int = ""
    timeout_seconds: Annotated[int, Ge(1), Le(MAX_TIMEOUT)] = DEFAULT_TIMEOUT
    #: When it expires if its agent has not started it.
    expires_at: Annotated[str, MaxLen(64)] = ""
    #: A reason to go ahead outside the guest's maintenance window.
    emergency: Emergency = ""


def unit_problem(unit: str) -> str:
    """Return why an order may not restart a unit; "" if it may."""
    if not _NAME.fullmatch(unit) or _OTHER_UNIT.fullmatch(unit):
        return f"{unit[:60]!r} is not the name of a service, such as nginx or nginx.service."
    if _PROTECTED.fullmatch(unit.removesuffix(".service")):
        return f"A restart of {unit} would affect the whole machine, its guests or the agent; do it on the machine."
    return ""
