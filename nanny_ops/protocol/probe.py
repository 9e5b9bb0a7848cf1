"""Probes, which check the health of a target before and after a change, and after a rollback."""

from dataclasses import dataclass, field
from typing import Annotated, Literal

from annotated_types import Ge, Le, MaxLen

ProbeKind = Literal["unit", "tcp", "http", "command", "load", "services", "check"]
#: Probes that a dry run may make: they change nothing and need no earlier result.
STATELESS = frozenset({"unit", "tcp", "http", "load", "check"})
#: The folder in a target with the admin's own check scripts.
CHECKS_FOLDER = "/etc/nanny-ops/checks.d"
#: Maximum time limit of a probe in seconds, and maximum number of probes of a target.
MAX_PROBE_TIMEOUT, MAX_PROBES = 600, 64


@dataclass(frozen=True, kw_only=True)
class Probe:
    """A probe; fields of other kinds are ignored.

    ``unit``: the unit or service ``unit`` is active in the target. ``tcp``: ``port`` accepts a connection. ``http``:
    ``url`` (or ``port`` and ``path``) returns ``status`` (0: any below 400) and a page that contains ``body``.
    ``command``: ``argv`` exits with 0 in the target. ``load``: the one-minute load average per CPU is at most ``most``.
    ``services``: the systemd services that ran before the change run after it. ``check``: the script named
    ``unit`` in the target's ``/etc/nanny-ops/checks.d`` exits with 0; its time limit is always 30 seconds.
    """

    kind: ProbeKind
    unit: Annotated[str, MaxLen(255)] = ""
    #: Address to connect to; empty means the target itself, checked from inside it.
    host: Annotated[str, MaxLen(255)] = ""
    port: Annotated[int, Ge(0), Le(65535)] = 0
    url: Annotated[str, MaxLen(2048)] = ""
    path: Annotated[str, MaxLen(2048)] = "/"
    status: Annotated[int, Ge(0), Le(599)] = 0
    body: Annotated[str, MaxLen(1024)] = ""
    argv: Annotated[list[Annotated[str, MaxLen(4096)]], MaxLen(64)] = field(default_factory=list)
    most: Annotated[float, Ge(0), Le(10_000)] = 0.0
    timeout_seconds: Annotated[int, Ge(1), Le(MAX_PROBE_TIMEOUT)] = 10
