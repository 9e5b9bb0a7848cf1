"""Tests wait by the real clock with one helper, whose limit does not measure the machine."""

import asyncio
import re

import pytest

from tests.support.tree import ROOT, tracked_files
from tests.support.waiting import until, until_async

HELPER = re.compile(r"^ *(?:async )?def _?(?:until|until_async|wait_until|eventually)\(", re.MULTILINE)
#: The helper itself, and the one that waits in virtual time.
ALLOWED = {"tests/support/waiting.py", "tests/integration/faults/scene.py"}


def test_no_test_defines_its_own_helper_for_waiting() -> None:
    sources = [path for path in tracked_files() if path.suffix == ".py" and path.is_relative_to(ROOT / "tests")]
    defining = {str(path.relative_to(ROOT)) for path in sources if HELPER.search(path.read_text())}
    assert defining == ALLOWED, "use until or until_async of tests/support/waiting.py"


def test_until_returns_the_first_true_value() -> None:
    assert until(iter([None, [], "found"]).__next__) == "found"


def test_until_fails_with_the_event_and_the_log() -> None:
    with pytest.raises(AssertionError, match=r"the agent answers\n *last words"):
        until(lambda: False, "the agent answers", seconds=0, log=lambda: "last words")


def test_until_async_fails_with_the_source_of_a_look_without_a_name() -> None:
    with pytest.raises(AssertionError, match="lambda: False"):
        asyncio.run(until_async(lambda: False, seconds=0))
