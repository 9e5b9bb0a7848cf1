"""One reading of the host's CPU, memory, disks and network."""

from typing import ClassVar

import msgspec

import nanny_ops
from nanny_ops.agent.context import Context
from nanny_ops.agent.spool import Reading
from nanny_ops.errors import MachineError
from nanny_ops.machine.interface.verbs import ReadMetrics
from nanny_ops.protocol.agents.metrics import SystemMetrics
from nanny_ops.protocol.agents.policy import PolicyReport
from nanny_ops.protocol.text.clock import stamp

PATH = "/api/agent"
#: The policy is reported again after this many readings: it rarely changes and may have thousands of entries.
POLICY_INTERVAL = 10


class Metrics:
    """Collects host metrics."""

    name: ClassVar[str] = "metrics"
    interval: ClassVar[str] = "metrics_interval"

    def __init__(self, context: Context) -> None:
        """Store the context."""
        self._machine, self._now, self._agent_id = context.machine, context.now, context.agent_id
        self.renew(context)

    def renew(self, context: Context) -> None:
        """Report another policy from now on."""
        self._policy = context.policy_report()
        self._readings = 0

    def resend(self) -> None:
        """Report the policy with the next reading."""
        self._readings = 0

    async def collect(self) -> list[Reading]:
        """Return one reading. Raises MachineError."""
        values = (await self._machine.do(ReadMetrics())).values
        identity = {
            "agent_id": self._agent_id,
            "timestamp": stamp(self._now()),
            "version": nanny_ops.__version__,
            "policy": self._due_policy(),
        }
        try:
            reading = msgspec.convert({**values, **identity}, SystemMetrics)
        except msgspec.ValidationError as error:
            raise MachineError(f"The metrics of this host are incomplete: {error}") from error
        return [Reading(path=PATH, body=msgspec.json.encode(reading))]

    def _due_policy(self) -> PolicyReport | None:
        """Return the effective policy with the first reading and periodically afterwards."""
        self._readings += 1
        return self._policy if self._readings % POLICY_INTERVAL == 1 else None

    async def deliver(self, readings: list[Reading]) -> list[Reading]:
        """Return all readings: host metrics need no response."""
        return readings
