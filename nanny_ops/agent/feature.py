"""What this agent can do, reported with every reading of its host; an order that needs more is not given to it."""

from typing import get_args

from nanny_ops.protocol.feature import (
    DRY_RUN_PROBES,
    HOOKS,
    PROBES,
    PROTECTION,
    QEMU,
    QUESTIONS,
    SCRIPT_OPTIONS,
    START_STOPPED,
)
from nanny_ops.protocol.operation import Kind

#: Every kind of order, and more. Whoever makes the agent able to do more adds its word from protocol/feature.py here.
ANNOUNCED: tuple[str, ...] = (
    *get_args(Kind),
    SCRIPT_OPTIONS,
    PROTECTION,
    HOOKS,
    PROBES,
    DRY_RUN_PROBES,
    START_STOPPED,
    QEMU,
    QUESTIONS,
)
