"""Remove the options that no longer exist from a stored job, which would otherwise be refused as too new."""

from typing import Any


def remove(order: dict[str, Any]) -> None:
    """Drop ``auto_downgrade``, which is now part of ``rollback: auto``.

    ``clone_only`` stays: such a job must not change its guest, so it has to be refused.
    """
    (order.get("plan") or {}).pop("auto_downgrade", None)
