"""The pins that stay in a node's guests after it has left. They still keep harmful versions out, so none is removed."""

from collections.abc import Iterable
from pathlib import Path

from nanny_ops.machine.procedure.pins import record
from nanny_ops.protocol.pins import PIN_FILE


def describe(state_dirs: Iterable[Path]) -> str:
    """Return which pins were last seen and how to remove them; empty if there are none."""
    try:
        seen = {target: pins for folder in state_dirs for target, pins in record.last_seen(folder).items()}
    except OSError as error:
        return f"The record of pins cannot be read ({error.strerror}). Guests that have {PIN_FILE} keep it."
    if not seen:
        return ""
    heading = f"apt pins still block these versions, but not newer ones. To unblock them, delete {PIN_FILE} there:"
    return "\n  ".join([heading, *(f"{target}: {pins}" for target, pins in seen.items())])
