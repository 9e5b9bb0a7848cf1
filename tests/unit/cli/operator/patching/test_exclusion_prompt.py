"""An excluded guest is patched only on the admin's word."""

from contextlib import nullcontext
from unittest.mock import Mock

import pytest
import typer

from nanny_ops.cli.operator.patching import exclusion_prompt
from nanny_ops.errors import Conflict

pytestmark = pytest.mark.safeguard
OTHERS = [None, {"name": "web"}, {"name": "mail", "upkeep": {"exclusion": None}}]


@pytest.mark.parametrize(
    ("ignores", "may_ask", "is_terminal", "answer", "error"),
    [
        (True, False, False, False, None),
        (False, True, True, True, None),
        (False, True, True, False, typer.Exit),
        (False, False, True, True, Conflict),
        (False, True, False, True, Conflict),
    ],
)
def test_an_exclusion_of_any_named_guest_needs_the_option_or_an_answer_at_a_terminal(
    monkeypatch: pytest.MonkeyPatch, ignores: bool, may_ask: bool, is_terminal: bool, answer: bool, error: type | None
) -> None:
    monkeypatch.setattr(exclusion_prompt, "msgspec", Mock())
    monkeypatch.setattr(exclusion_prompt, "sys", Mock(stdin=Mock(isatty=lambda: is_terminal)))
    monkeypatch.setattr(exclusion_prompt.prompt, "confirm", lambda *_: answer)
    assert exclusion_prompt.for_patch(OTHERS, ignores=ignores, may_ask=may_ask) == {}
    guests = [*OTHERS, {"name": "db", "upkeep": {"exclusion": {"reason": "audit"}}}]
    with pytest.raises(error) if error else nullcontext():
        assert exclusion_prompt.for_patch(guests, ignores=ignores, may_ask=may_ask) == {"ignore_exclusion": True}
