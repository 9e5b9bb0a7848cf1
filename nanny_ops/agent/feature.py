"""The agent's features, reported with every host reading; it gets no order that needs other features."""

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

#: All kinds of orders plus other features. Add each new feature from protocol/feature.py here.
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
