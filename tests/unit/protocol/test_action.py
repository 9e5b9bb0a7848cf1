"""Each action is a command that the command line accepts, and survives its storage in a record."""

import shlex

import msgspec
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from nanny_ops.protocol import result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.result_record import ResultRecord


def test_a_command_has_quotes_unless_it_follows_a_colon() -> None:
    release = Action.RELEASE_HOLD("shop 2.4.0")
    assert str(Advice.of("run ", release, " now")) == """run 'nanny-ops hold remove "shop 2.4.0"' now"""
    assert str(Advice.of("run: ", release)) == "run: nanny-ops hold remove 'shop 2.4.0'"


@pytest.mark.parametrize("arguments", [(), ("101", "--force")])
def test_an_action_refuses_another_number_of_arguments(arguments: tuple[str, ...]) -> None:
    with pytest.raises(ValueError, match="does not take"):
        Action.REBOOT(*arguments)


@settings(max_examples=50)
@given(name=st.text("a1 '\"$;:{}\\", min_size=1, max_size=6), lead=st.sampled_from(["run ", "run: "]))
def test_a_stored_record_returns_its_advice_whatever_the_arguments_are(name: str, lead: str) -> None:
    patch, accept = Action.PATCH(name), Action.ACCEPT_FAILURE(name)
    advice = [Advice.of(lead, patch, " first"), Advice.of(f"or {lead}", accept)]
    stored = msgspec.json.encode(result_record.of(action=advice[0]).adding(action=advice[1]))
    assert msgspec.json.decode(stored, type=ResultRecord).advice() == advice
    assert shlex.split(accept.command) == ["nanny-ops", "patch", name, "--accept-failure"]


def test_a_string_that_looks_like_a_command_is_no_action() -> None:
    record = result_record.of(action=["run 'nanny-ops reboot 102'", Advice.of("run ", Action.REBOOT("101"))])
    assert [one.actions for one in record.advice()] == [[], [Action.REBOOT("101")]]


def test_placeholders_are_filled_in_commands_and_in_words() -> None:
    advice = Advice.of("Run `pct start GUEST`, then ", Action.REBOOT("GUEST"), ".")
    assert advice.markdown == "Run `pct start GUEST`, then `nanny-ops reboot GUEST`."
    filled = advice.as_value().filled({"GUEST": "101"})
    assert filled == Advice.of("run 'pct start 101', then ", Action.REBOOT("101"))
