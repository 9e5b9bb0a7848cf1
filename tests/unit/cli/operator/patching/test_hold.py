"""``nanny-ops hold``: where a hold counts is said by one option, and told in one word."""

from dataclasses import replace

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator.patching import hold
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.hold import PackageException, UnaffectedOrder

MADE = PackageException(
    id="exception-1", package="nginx", reason="r", scope="group", tag="web", agent_id="", guest_id="",
    created_by="user-1", created_at="2026-01-31T02:00:00Z", expires_at=None, removed_at=None, active=True,
    applies_to="the tag web",
)  # fmt: skip


@pytest.mark.parametrize("more", [["--tag", "a", "--guest", "100"], ["--days", "1", "--expires-at", "2030-01-01"]])
def test_contradictions_are_refused_before_anything_is_sent(more: list[str]) -> None:
    done = CliRunner().invoke(hold.app, ["add", "nginx", "--reason", "r", *more])
    assert isinstance(done.exception, SettingsError)


def test_hold_row_shows_scope_and_expiry() -> None:
    row = hold._row(MADE)
    assert (row["where"], row["ends"]) == ("the tag web", "when removed")


def test_hold_change_prints_affected_and_unaffected_orders(capsys: pytest.CaptureFixture[str]) -> None:
    late = UnaffectedOrder(operation_id="patch-1", agent_id="agent-1", target="lxc:100", mode="apply")
    hold.print_affected_orders(replace(MADE, reaches=2, unreached=[late]), "skips")
    told = capsys.readouterr()
    assert told.out == ""
    assert told.err == (
        "The change applies immediately: each of 2 waiting tasks skips nginx.\n"
        "Too late for patch-1, a patch on lxc:100 that is already running.\n"
    )
    hold.print_affected_orders(replace(MADE, reaches=0), "skips")
    assert capsys.readouterr().err == ""
