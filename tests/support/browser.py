"""Fixtures for tests in Chromium; a test module or its conftest.py imports them.

Playwright occupies the event loop of the thread, so a module that uses them has no asynchronous tests.
"""

import os
import shlex
import sys
from collections.abc import Iterator

import pytest
from playwright.sync_api import Browser, Page, expect

from nanny_ops.lab import browser
from tests.support import without_netlink

#: Milliseconds to wait for a condition.
PATIENCE = 60_000
#: Pages of tests are gone before optimizing their scripts in the background pays.
SHORT_LIVED = "--js-flags=--no-maglev --no-turbofan --single-threaded"
expect.set_options(timeout=PATIENCE)


@pytest.fixture(scope="module")
def chromium(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Browser]:
    """Return the browser of this module. Skips where there is none; with CI=true that is a failure."""
    if (program := browser.find()) is None:
        pytest.fail(browser.MISSING) if os.environ.get("CI") == "true" else pytest.skip(browser.MISSING)
    wrapper = tmp_path_factory.mktemp("browser") / "chromium"
    command = shlex.join([sys.executable, "-I", without_netlink.__file__, program])
    wrapper.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
    wrapper.chmod(0o700)
    with browser.launch(SHORT_LIVED, program=str(wrapper)) as running:
        yield running


@pytest.fixture
def tab(chromium: Browser) -> Iterator[Page]:
    """Return an empty tab with cookies of its own."""
    with chromium.new_context() as context:
        context.set_default_timeout(PATIENCE)
        yield context.new_page()
