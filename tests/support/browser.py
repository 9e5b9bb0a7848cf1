"""Headless Chromium for tests, benchmarks and screenshots."""

import contextlib
import shutil
from collections.abc import Iterator

from playwright.sync_api import Browser, ViewportSize, expect, sync_playwright

from nanny_ops.errors import MachineError

#: The build without a user interface comes first: it needs less CPU.
PROGRAMS = ("chromium-headless-shell", "chromium", "chromium-browser")
#: Playwright itself turns off background networking, component updates and sync.
FLAGS = ("--disable-gpu", "--disable-quic")
MISSING = "Chromium is not on PATH; ./run setup installs it."
#: Milliseconds to wait for a condition.
PATIENCE = 60_000
WIDE: ViewportSize = {"width": 1440, "height": 900}
expect.set_options(timeout=PATIENCE)


def find() -> str | None:
    """Return the path of Chromium."""
    return next(filter(None, map(shutil.which, PROGRAMS)), None)


@contextlib.contextmanager
def launch(*flags: str, program: str | None = None) -> Iterator[Browser]:
    """Run Chromium with more flags; meanwhile this thread cannot run another event loop. Raises MachineError."""
    if (program := program or find()) is None:
        raise MachineError(MISSING)
    with (
        sync_playwright() as playwright,
        contextlib.closing(playwright.chromium.launch(executable_path=program, args=[*FLAGS, *flags])) as browser,
    ):
        yield browser
