"""What a later health check gets from the control plane about the patch that it verifies."""

from dataclasses import dataclass

#: Maximum number of characters of a packed baseline; that of a guest with 150 units has a few thousand.
MAX_BASELINE = 128 * 1024


@dataclass(frozen=True, kw_only=True)
class BeforePatch:
    """The state of a guest before its patch, and whether the guest was returned to that state."""

    #: As the node that patched has sent it in its result; only nodes read it. Empty if none is stored.
    baseline: str = ""
    #: Whether the patch was rolled back, by its own job or by a later order.
    is_rolled_back: bool = False
    #: Whether the check is a recheck within its window, which may restart the services of a lost function.
    may_remedy: bool = False
