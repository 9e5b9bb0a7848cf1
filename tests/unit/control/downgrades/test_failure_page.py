"""The outputs in after-a-failure.md are those of its commands, with a simulated node or from the demo."""

import re

import pytest

from tests.support import transcripts
from tests.support.tree import ROOT
from tests.support.typed_command import typed
from tests.unit.control.downgrades.test_printed_commands import Admin, admin, broken

__all__ = ["admin"]

PAGE = "after-a-failure.md"
#: The control plane runs in the command's process here, and logs to the same stream.
LOG_LINE = re.compile(r"(?m)^.*operation ended.*\n")


def compare(admin: Admin, *lines: str) -> None:
    transcripts.use_terminal(admin.monkeypatch, lambda: admin.node.now)
    for line in lines:
        done = typed(line, "y\n")
        assert done.exit_code == 0, (line, done.output, done.exception)
        transcripts.check(PAGE, f"nanny-ops {line}", LOG_LINE.sub("", done.output))


def test_the_shown_downgrade_ends_a_regression(admin: Admin) -> None:
    admin.node.monday("nginx")
    compare(admin, "guest show web1", "patch downgrade web1", "patch downgrade web1 nginx")
    assert (admin.old, admin.state) == ("nginx", "works")


def test_the_shown_search_finds_an_update_by_its_probe(admin: Admin) -> None:
    admin.node.signal = ""
    admin.node.monday("openssl")
    compare(admin, "patch downgrade web1 --search --probe http://localhost/cart")
    assert admin.old == "openssl"


def test_a_broken_guest_is_shown_as_printed(admin: Admin) -> None:
    broken(admin)
    compare(admin, "guest show 100")


@pytest.mark.parametrize("name", ["report", "hold-list"])
def test_the_shown_rollback_is_that_of_the_demo(name: str) -> None:
    line, _, output = (ROOT / f"tests/golden/cli/{name}.txt").read_text().partition("\n")
    transcripts.check(PAGE, line.removeprefix("$ "), output.partition("--- stderr")[0])
