"""What the demo prints while it works. All of it goes through the log, as does the progress of an image."""

import contextlib
import logging
import sys
import threading
import time
from collections.abc import Iterator

#: Seconds without a line after which the demo says that it still works.
QUIET = 15.0
log = logging.getLogger(__name__)


def say(text: str) -> None:
    """Print a text, if :func:`on_screen` is in effect."""
    log.info(text)


class _Screen(logging.Handler):
    def __init__(self) -> None:
        super().__init__()
        self.began = self.printed_at = time.monotonic()

    def emit(self, record: logging.LogRecord) -> None:
        self.printed_at = time.monotonic()
        indent = "" if record.name == log.name else "  "
        with contextlib.suppress(OSError):  # the terminal was closed
            print(f"{indent}{record.getMessage()}", file=sys.stdout, flush=True)

    def break_silences(self, seconds: float, is_over: threading.Event) -> None:
        while not is_over.wait(seconds / 10):
            if time.monotonic() - self.printed_at >= seconds:
                say(f"  still running after {time.monotonic() - self.began:.0f} s")


@contextlib.contextmanager
def on_screen(quiet: float = QUIET) -> Iterator[None]:
    """Print the log of the lab, and a line after each silence of ``quiet`` seconds."""
    screen, is_over, lab_log = _Screen(), threading.Event(), logging.getLogger("nanny_ops.lab")
    lab_log.setLevel(logging.INFO)
    lab_log.addHandler(screen)
    threading.Thread(target=screen.break_silences, args=(quiet, is_over), daemon=True).start()
    try:
        yield
    finally:
        is_over.set()
        lab_log.removeHandler(screen)
