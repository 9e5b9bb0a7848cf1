"""Every kind of order that an agent can carry out."""

from typing import ClassVar, Protocol

from nanny_ops.agent.context import Context
from nanny_ops.agent.operations.drain import Drain
from nanny_ops.agent.operations.investigate import Investigate
from nanny_ops.agent.operations.patch import Patch
from nanny_ops.agent.operations.prune import Prune
from nanny_ops.agent.operations.readiness import CheckReadiness
from nanny_ops.agent.operations.reboot import Reboot
from nanny_ops.agent.operations.restart import Restart
from nanny_ops.agent.operations.rollback import Rollback
from nanny_ops.agent.operations.unpin import Unpin
from nanny_ops.agent.operations.update import Update
from nanny_ops.agent.order import Finding, Order, OrderSession
from nanny_ops.protocol.operation import Kind


class Operation(Protocol):
    """One kind of order."""

    kind: ClassVar[Kind]
    #: Whether the control plane is asked before the order is carried out.
    acknowledged: ClassVar[bool]

    def __init__(self, context: Context) -> None:
        """Store the context."""

    def target(self, order: Order) -> str:
        """Return the target of the order. Raises Refused."""

    async def execute(self, order: Order, session: OrderSession) -> Finding:
        """Run the order, or reattach to it after a restart. Raises Refused, Withdrawn and NannyError."""

    async def deliver(self, order: Order, finding: Finding) -> None:
        """Report the result. Raises Rejected if it is permanently refused."""

    async def clean_up(self, order_id: str) -> None:
        """Clean up after the result was delivered."""


OPERATIONS: tuple[type[Operation], ...] = (
    Patch,
    Investigate,
    Reboot,
    Update,
    Prune,
    Restart,
    Drain,
    Rollback,
    CheckReadiness,
    Unpin,
)
