"""An edit changes one value, and keeps all other values and all comments, however the file is laid out."""

import json
import tomllib
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from nanny_ops.protocol.text import toml_edit

KEYS = ("operations", "own_scripts", "folders")
ENTRIES = st.sampled_from(["patch", "host", "a#b", "x,y]", "folders = 1", 'a"b'])
COMMENT = "# operations = ['patch'] isn't \"set"
GAPS = st.sampled_from(["", " ", "\n  ", f"  {COMMENT}\n"])


@st.composite
def files(draw: st.DrawFn) -> str:
    lines = [COMMENT]
    for key in draw(st.permutations(KEYS)):
        entries = [draw(st.sampled_from([json.dumps(one), f"'{one}'"])) for one in draw(st.lists(ENTRIES, max_size=3))]
        inside = ",".join(f"{draw(GAPS)}{one}{draw(GAPS)}" for one in entries)
        lines.append(f"{key} = [{inside}{draw(st.sampled_from(['', ','])) * bool(entries)}{draw(GAPS)}]")
    return "\n".join(lines) + draw(st.sampled_from(["", "\n"]))


def assert_only_change(before: str, after: str, key: str, value: Any) -> None:
    assert tomllib.loads(after) == tomllib.loads(before) | {key: value}
    assert after.count(COMMENT) == before.count(COMMENT)


@settings(max_examples=40)
@given(text=files(), key=st.sampled_from(KEYS), entry=ENTRIES)
def test_an_entry_is_added_and_removed_and_nothing_else_changes(text: str, key: str, entry: str) -> None:
    entries = tomllib.loads(text)[key]
    added = toml_edit.with_entry(text, key, entry)
    assert_only_change(text, added, key, [*entries, entry])
    for start in (text, added):
        assert_only_change(
            start, toml_edit.without_entry(start, key, entry), key, [one for one in entries if one != entry]
        )


@settings(max_examples=20)
@given(text=files(), key=st.sampled_from([*KEYS, "images"]), value=st.booleans() | st.lists(ENTRIES, max_size=2))
def test_a_value_is_replaced_or_added_and_the_others_stay(text: str, key: str, value: bool | list[str]) -> None:
    assert toml_edit.has_key(text, key) == (key in KEYS)
    assert tomllib.loads(toml_edit.with_value(text, key, value)) == tomllib.loads(text) | {key: value}
