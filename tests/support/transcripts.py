"""The manual shows a command after ``$``, and below it the output. A line ``...`` stands for any lines.

With NANNY_GOLDEN=write, an output that differs is written into its page, in full.
"""

import os
import re
from collections.abc import Callable
from datetime import datetime
from unittest.mock import Mock

import pytest

from nanny_ops.cli.operator.fleet import status
from nanny_ops.cli.terminal import table
from nanny_ops.protocol.text import clock
from tests.support.tree import ROOT

_UUID = re.compile(r"(?<=-)[0-9a-f]{8}((-[0-9a-f]{4}){3}-[0-9a-f]{12})?\b")


def use_terminal(monkeypatch: pytest.MonkeyPatch, now: Callable[[], datetime]) -> None:
    """Let commands print tables as on a terminal, with ages by the test's clock."""
    for module in (table, status):  # status imports the function by name
        monkeypatch.setattr(module, "is_window", lambda: True)
    monkeypatch.setattr(clock, "datetime", Mock(wraps=datetime, now=lambda _zone: now()))
    monkeypatch.setenv("COLUMNS", "120")
    monkeypatch.setenv("NO_COLOR", "1")


def commands(page: str) -> list[str]:
    """Return the commands of a page that are shown with their output."""
    return re.findall(r"(?m)^\$ (.*)", (ROOT / "docs" / page).read_text())


def is_excerpt(shown: str, printed: str) -> bool:
    """Return whether the texts are equal, except for the lines that ``...`` leaves out."""
    parts = [r"(?:.*\n)*" if line == "..." else re.escape(f"{line}\n") for line in shown.splitlines()]
    return re.fullmatch("".join(parts), printed) is not None


def check(page: str, line: str, printed: str) -> None:
    """Assert that a page shows what a command has printed, with ``ID`` for the random part of an id."""
    path = ROOT / "docs" / page
    text = path.read_text()
    printed = "".join(f"{row.rstrip()}\n" for row in _UUID.sub("ID", printed).splitlines())
    found = re.search(rf"(?ms)^\$ {re.escape(line)}\n(.*?)^(?=\$ |```)", text)
    assert found, f"{page} does not show '{line}'"
    if is_excerpt(found[1], printed):
        return
    if os.environ.get("NANNY_GOLDEN") == "write":
        path.write_text(text[: found.start(1)] + printed + text[found.end(1) :])
        return
    raise AssertionError(f"{page}: run this test with NANNY_GOLDEN=write, since '{line}' prints:\n{printed}")
