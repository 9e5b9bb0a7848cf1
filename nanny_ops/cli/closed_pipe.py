"""End quietly when the reader of the output has left, as in ``nanny-ops status | head``."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def quiet_end() -> Iterator[None]:
    """Flush the output after a program. One that a closed pipe has cut short exits with 1; any other keeps its code."""
    try:
        yield
    except BrokenPipeError:
        sys.exit(1)
    finally:
        for stream in filter(None, (sys.stdout, sys.stderr)):
            try:
                stream.flush()
            except BrokenPipeError:  # Python flushes once more at its end, and would print the error
                os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
            except OSError:  # such as a full disk, which that last flush reports
                continue
