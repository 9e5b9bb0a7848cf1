"""A guest that no check has seen has the condition ``works`` too."""

import pytest

from nanny_ops.cli.operator.fleet import condition


@pytest.mark.parametrize(
    ("is_piped", "label", "shown"), [(False, "health status", "no known fault"), (True, "condition", "works")]
)
def test_only_a_pipe_gets_the_word_works(
    monkeypatch: pytest.MonkeyPatch, is_piped: bool, label: str, shown: str
) -> None:
    monkeypatch.setattr(condition, "is_piped", lambda: is_piped)
    assert condition.fields({"condition": {"state": "works", "since": None}, "story": None})[label] == shown


def test_a_pipe_does_not_get_the_word_works_for_a_guest_with_a_failure(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(condition, "is_piped", lambda: True)
    row = {"condition": {"state": "works", "since": None, "has_failure": True}, "story": None}
    assert condition.fields(row)["condition"] == "has a failure"
