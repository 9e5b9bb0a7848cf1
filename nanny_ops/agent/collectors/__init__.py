"""Collectors: the data that an agent reads periodically."""

from typing import ClassVar, Protocol

from nanny_ops.agent.collectors.metrics import Metrics
from nanny_ops.agent.collectors.proxmox import Proxmox
from nanny_ops.agent.context import Context
from nanny_ops.agent.spool import Reading


class Collector(Protocol):
    """Collects one kind of data."""

    name: ClassVar[str]
    #: Name of the setting with the interval in seconds.
    interval: ClassVar[str]

    def __init__(self, context: Context) -> None:
        """Store the context."""

    def renew(self, context: Context) -> None:
        """Switch to another policy and report it in full with the next reading."""

    def resend(self) -> None:
        """Report everything with the next reading, since the control plane may have lost earlier ones."""

    async def collect(self) -> list[Reading]:
        """Return the readings in the order in which they must be sent. Raises MachineError."""

    async def deliver(self, readings: list[Reading]) -> list[Reading]:
        """Send the readings that need a response; return the rest, which may be queued."""


COLLECTORS: tuple[type[Collector], ...] = (Metrics, Proxmox)
