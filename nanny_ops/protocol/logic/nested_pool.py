"""Nested pools of Proxmox VE: a guest in ``prod/shop`` is also in ``prod``."""

SEPARATOR = "/"


def with_parents(pool: str | None) -> list[str]:
    """Return all pools that contain a member of this pool, the outermost first; none for a guest without a pool."""
    levels = pool.split(SEPARATOR) if pool else []
    return [SEPARATOR.join(levels[:depth]) for depth in range(1, len(levels) + 1)]
