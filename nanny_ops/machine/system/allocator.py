"""Keep the C library's heap small in a long-running process that reads in many threads."""

import contextlib
import ctypes

_LIBRARY = ctypes.CDLL(None)


def release_unused() -> None:
    """Return the unused pages in the middle of the heap to the system; glibc does that only at its top."""
    with contextlib.suppress(AttributeError):  # another C library
        _LIBRARY.malloc_trim(0)
