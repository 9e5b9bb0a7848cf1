"""What a playbook takes, and what it refuses with which sentence."""

from typing import Any

import pytest

from nanny_ops.control.playbooks import argument
from nanny_ops.errors import ValidationFailed

SPECS: dict[str, Any] = {
    "main": {
        "options": {
            "note": {"type": "str", "required": True, "description": ["Two", "parts"]},
            "level": {"type": "int", "choices": [1, 2], "default": 1},
            "names": {"type": "list", "elements": "str"},
            "ratio": {"type": "float"},
            "wet": {"type": "bool"},
            "api_key": {"type": "str", "no_log": True, "required": True},
            "more": {"type": "dict"},
        }
    }
}


def test_options_are_read_as_they_are_written() -> None:
    found = {one.name: one for one in argument.options(SPECS)}
    assert found["note"].required
    assert found["note"].description == "Two parts"
    assert (found["level"].choices, found["level"].default) == ([1, 2], 1)
    assert found["api_key"].secret


@pytest.mark.parametrize(
    "given",
    [{"note": "x"}, {"note": "x", "level": 2, "names": ["a"], "ratio": 1, "wet": True, "more": {"a": {"b": [1]}}}],
)
def test_check_accepts_valid_arguments(given: dict[str, Any]) -> None:
    argument.check(argument.options(SPECS), given)


@pytest.mark.parametrize(
    ("given", "sentence"),
    [
        ({}, "'note' is required"),
        ({"note": "x", "nope": 1}, "has no variable 'nope'. It has: api_key, level"),
        ({"note": 1}, "'note' must be a text"),
        ({"note": "x", "level": "1"}, "'level' must be a whole number"),
        ({"note": "x", "level": True}, "'level' must be a whole number"),
        ({"note": "x", "level": 3}, "'level' must be one of: 1, 2"),
        ({"note": "x", "names": ["a", 1]}, r"'names\[\]' must be a text"),
        ({"note": "x", "wet": "yes"}, "'wet' must be true or false"),
        ({"note": "x", "api_key": "y"}, "'api_key' is a secret"),
        ({"note": "{{ lookup('pipe', 'id') }}"}, "'note' must not contain a template"),
        ({"note": "x", "more": {"a": ["{% x %}"]}}, "'more' must not contain a template"),
        ({"note": "x", "more": {"{{ x }}": 1}}, "'more' must not contain a template"),
        (
            {"note": "#jinja2:variable_start_string:'[['\n[[ lookup('pipe', 'id') }}"},
            "'note' must not contain a template",
        ),
        (
            {"note": "#jinja2:variable_start_string:'[',variable_end_string:']'\n[ 1 ]"},
            "'note' must not contain a template",
        ),
        ({"note": "x", "more": {"a": [{"__ansible_vault": "$ANSIBLE_VAULT;1.1;AES256"}]}}, "which Ansible reserves"),
        ({"note": "x" * 20_000}, "at most 16384 characters"),
        ({"note": "x", "more": {"a": {"b": {"c": {"d": {"e": {"f": {"g": {"h": {"i": 1}}}}}}}}}}, "too deeply"),
    ],
)
def test_check_rejects_invalid_arguments_with_a_message(given: dict[str, Any], sentence: str) -> None:
    with pytest.raises(ValidationFailed, match=sentence):
        argument.check(argument.options(SPECS), given)


@pytest.mark.parametrize(
    "specs",
    [
        "x",
        {"main": 1},
        {"main": {"options": 1}},
        {"main": {"options": {"a b": {}}}},
        {"main": {"options": {"a": {"type": "jsonarg"}}}},
        {"main": {"options": {"a": {"type": "list", "elements": "x"}}}},
    ],
)
def test_malformed_argument_specs_are_rejected(specs: Any) -> None:
    with pytest.raises(ValidationFailed, match="argument_specs"):
        argument.options(specs)


def test_one_of_several_may_be_required() -> None:
    known, either = argument.options(SPECS), [["level", "ratio"]]
    argument.check(known, {"note": "x", "ratio": 0}, either)
    either = [["names", "more"]]
    for given in ({"note": "x"}, {"note": "x", "names": []}):
        with pytest.raises(ValidationFailed, match="one of these is required: names, more"):
            argument.check(known, given, either)


def test_a_description_without_a_value_is_empty() -> None:
    (option,) = argument.options({"main": {"options": {"note": {"description": None}}}})
    assert option.description == ""
