"""``nanny-ops task`` reaches the tasks of nanny-ops, and still lists the failed tasks of Proxmox VE."""

import pytest
from typer.testing import CliRunner

from nanny_ops.cli.operator import main
from nanny_ops.cli.terminal import table
from nanny_ops.errors import NotFound
from tests.unit.cli.operator.test_mistakes import Run, answer, run

__all__ = ["run"]


def test_a_task_is_listed_shown_and_cancelled(run: Run) -> None:
    task_id = answer(run, "task run reboot --guest web1")["id"]
    assert [row["id"] for row in answer(run, "task history")] == [task_id]
    assert answer(run, f"task show {task_id[:12]}") == answer(run, f"task show {task_id}")
    run(f"task cancel {task_id}")
    assert answer(run, f"task show {task_id}")["outcome"] == "cancelled"


def test_task_list_keeps_listing_only_proxmox_tasks(run: Run) -> None:
    answer(run, "task run reboot --guest web1")
    assert answer(run, "task list") == []
    assert "'nanny-ops task history'" in CliRunner().invoke(main.app, "task list", prog_name="nanny-ops").stderr


def test_unknown_task_names_both_lists(run: Run) -> None:
    with pytest.raises(NotFound, match=r"'nanny-ops task history'.*'nanny-ops task list'"):
        run("task show nothing")


@pytest.mark.parametrize(("is_terminal", "heading"), [(True, "task"), (False, "order")])
def test_only_a_terminal_gets_the_new_heading(
    run: Run, monkeypatch: pytest.MonkeyPatch, is_terminal: bool, heading: str
) -> None:
    answer(run, "task run reboot --guest web1")
    monkeypatch.setattr(table, "is_window", lambda: is_terminal)
    assert run("task history").stdout.removeprefix("\x1b[1m").split()[0] == heading
