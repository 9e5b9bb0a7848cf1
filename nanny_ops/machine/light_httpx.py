"""httpx without its command line interface.

Wherever click is installed, ``import httpx`` also loads click, rich and pygments for a command line of its own: 0.1 s
and 6 MiB that neither a daemon nor ``nanny-ops`` needs. Import it from here.
"""

from nanny_ops.machine.light_import import without

with without("click"):
    import httpx

__all__ = ["httpx"]
