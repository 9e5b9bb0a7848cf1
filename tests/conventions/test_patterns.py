"""A pattern that checks what people type must cover the whole text: one with an open end lets anything through."""

import ast
import re
from collections.abc import Iterator

import pytest

from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import SettingsError
from tests.support.tree import Module, modules

MODULES = modules()
#: What no name, number or path looks like.
NONSENSE = "-o x=$(id); \t|\x7f"


def patterns(module: Module) -> Iterator[str]:
    """Yield what is given as ``pattern=``: pydantic searches for it, it does not compare the whole text."""
    for node in ast.walk(module.tree) if "pattern=" in module.text else ():
        if isinstance(node, ast.keyword) and node.arg == "pattern":
            # An f-string puts its anchors around a pattern, for which one letter stands here.
            parts = node.value.values if isinstance(node.value, ast.JoinedStr) else [node.value]
            yield "".join("x" if isinstance(part, ast.FormattedValue) else ast.literal_eval(part) for part in parts)


def loosely_used(module: Module) -> Iterator[tuple[str, str]]:
    """Yield compiled patterns, by name, that are asked by ``match`` or ``search``, to which a beginning is enough."""
    known = {}
    for node in module.tree.body if "re.compile" in module.text else ():
        if isinstance(node, ast.Assign) and isinstance(node.value, ast.Call) and isinstance(node.targets[0], ast.Name):
            call = node.value
            if ast.unparse(call.func) == "re.compile" and isinstance(call.args[0], ast.Constant):
                known[node.targets[0].id] = call.args[0].value
    for name, pattern in known.items():
        if re.search(rf"\b{name}\.(match|search)\(", module.text) and isinstance(pattern, str):
            yield name, pattern


def covers_all(pattern: str) -> bool:
    """Tell whether a pattern is bound at both ends, with every alternative inside of a group."""
    bare = re.sub(r"\\.|\[\^?\]?[^\]]*\]", "", pattern)
    while bare != (bare := re.sub(r"\([^()]*\)", "", bare)):
        continue
    return pattern.startswith(("^", r"\A")) and pattern.endswith(("$", r"\Z")) and "|" not in bare


def test_covers_all_accepts_only_fully_anchored_patterns() -> None:
    assert covers_all(r"^([a-z_|][a-z]{0,31}|)$")
    assert not any(covers_all(one) for one in (r"[a-z]+|", r"^[a-z]+|$", r"^[a-z]+", r"^(a|b)|c$"))


def test_every_pattern_of_settings_and_requests_covers_the_whole_text() -> None:
    found = [(module.name, one) for module in MODULES for one in patterns(module)]
    assert found
    assert [(name, one) for name, one in found if not covers_all(one) or re.search(one, NONSENSE)] == []


def test_no_pattern_that_is_searched_for_matches_everything() -> None:
    found = [(module.name, *one) for module in MODULES for one in loosely_used(module)]
    assert found
    assert [one for one in found if re.match(one[2], "")] == []


@pytest.mark.parametrize("name", [name for name, one in Settings.model_fields.items() if one.metadata])
def test_no_setting_with_a_limit_takes_nonsense(name: str) -> None:
    with pytest.raises(SettingsError, match=name):
        load({f"NANNY_{name.upper()}": NONSENSE}, {})


@pytest.mark.parametrize(
    "user", ["", "root", "_apt", "ansible-1", "svc.patch", "Admin", "EXAMPLE\\ops", "ops@example.com"]
)
def test_a_remote_user_is_the_name_of_a_user(user: str) -> None:
    assert load({"NANNY_PLAYBOOK_REMOTE_USER": user}, {}).playbook_remote_user == user


@pytest.mark.parametrize("user", ["-oProxyCommand=id", "root; id", "a b", "root\n", " root", "ops{{ 1 }}", "x" * 129])
def test_invalid_remote_user_is_rejected(user: str) -> None:
    with pytest.raises(SettingsError, match="playbook_remote_user"):
        load({"NANNY_PLAYBOOK_REMOTE_USER": user}, {})
