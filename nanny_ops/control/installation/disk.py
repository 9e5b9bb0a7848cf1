"""When a disk counts as filling up."""

from nanny_ops.control.installation.problem import Tone

#: The share and the bytes that are free. Both must be low: a tenth of a large disk lasts for years.
LOW_SHARE, LOW_BYTES = 0.15, 2 * 2**30
LAST_SHARE, LAST_BYTES = 0.03, 256 * 2**20


def tone_of(free: int, total: int) -> Tone | None:
    """Return how grave the state of a disk is; None if it has room."""
    if free < min(total * LAST_SHARE, LAST_BYTES):
        return "bad"
    if free < min(total * LOW_SHARE, LOW_BYTES):
        return "warn"
    return None
