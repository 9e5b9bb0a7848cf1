"""The outputs on the page for the morning are those of their commands, with a simulated node."""

import re

from tests.support import transcripts
from tests.support.typed_command import typed
from tests.unit.control.downgrades.test_printed_commands import Admin, admin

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
