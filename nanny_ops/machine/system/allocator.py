"""Keep the C library's heap small in a long-running process that reads in many threads."""

import contextlib
import ctypes

#: ``mallopt``'s names for its parameters (mallopt(3)).
_TRIM_THRESHOLD, _ARENA_MAX = -1, -8
#: Unused bytes allowed at the top of the heap before they are returned to the system.
UNUSED = 64 * 1024
_LIBRARY = ctypes.CDLL(None)


def limit_heap() -> bool:
    """Make all threads share one heap that releases unused memory; return whether the C library supports it.

    By default each thread gets its own heap, which keeps the memory used to read a large cluster: 5 MiB for a thousand
    guests. The cost is a lock, which the GIL leaves uncontended. Only glibc has these settings. Call this before
    starting the first thread.
    """
    try:
        mallopt = _LIBRARY.mallopt
    except AttributeError:
        return False
    return bool(mallopt(_ARENA_MAX, 1) and mallopt(_TRIM_THRESHOLD, UNUSED))


def release_unused() -> None:
    """Return the unused pages in the middle of the heap to the system; glibc does that only at its top."""
    with contextlib.suppress(AttributeError):  # another C library
        _LIBRARY.malloc_trim(0)
