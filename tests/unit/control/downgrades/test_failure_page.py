"""The outputs on the page for the morning are those of their commands, with a simulated node."""

import re

import pytest

from tests.support import transcripts
from tests.support.typed_command import typed
from tests.unit.control.downgrades.site import Node
from tests.unit.control.downgrades.test_golden_messages import Debian, fail_later
from tests.unit.control.downgrades.test_printed_commands import Admin, admin

__all__ = ["admin"]

PAGE = "after-a-failure.md"
#: The control plane runs in the command's process here, and logs to the same stream.
LOG_LINE = re.compile(r"(?m)^.*operation ended.*\n")


@pytest.fixture
def node(node: Node, monkeypatch: pytest.MonkeyPatch) -> Debian:
    made = Debian(node.http, node.now, signal="request")
    monkeypatch.setitem(vars(node.http.app.state.control), "clock", lambda: made.now)
    return made


def compare(admin: Admin, *lines: str) -> None:
    transcripts.use_terminal(admin.monkeypatch, lambda: admin.node.now)
    for line in lines:
        done = typed(line, "y\n")
        assert done.exit_code == 0, (line, done.output, done.exception)
        transcripts.check(PAGE, f"nanny-ops {line}", LOG_LINE.sub("", done.output))


def test_the_shown_downgrade_ends_a_regression(admin: Admin, node: Debian) -> None:
    fail_later(node, "nginx", "named")
    compare(admin, "patch downgrade web1", "patch downgrade web1 nginx")
    assert (admin.old, admin.state) == ("nginx", "works")


def test_the_shown_search_finds_an_update_by_its_probe(admin: Admin, node: Debian) -> None:
    node.signal = ""
    fail_later(node, "openssl")
    compare(admin, "patch downgrade web1 --search --probe http://localhost/cart")
    assert admin.old == "openssl"
