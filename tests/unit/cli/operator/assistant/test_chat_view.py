"""Answers in a terminal."""

import pytest

from nanny_ops.cli.operator.assistant import chat_view


@pytest.mark.parametrize("in_terminal", [False, True])
def test_an_answer_cannot_control_the_terminal(
    in_terminal: bool, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(chat_view, "is_window", lambda: in_terminal)
    chat_view.show_markdown("**web1** \x1b[2J &#x202e; [red]x[/red]")
    printed = capsys.readouterr().out
    assert printed.strip().isprintable()
    assert ("**web1**" in printed) == (not in_terminal)
    assert "[red]x" in printed
