"""The pages of scripts, playbooks and settings without a browser."""

import hashlib
import re
from typing import Any

import pytest
from fastapi.testclient import TestClient

from nanny_ops.control.admin.pages import LABELS
from nanny_ops.control.admin.runtime_setting import NAMES
from nanny_ops.control.playbooks.pages import to_value
from nanny_ops.protocol.playbook import PlaybookOption
from tests.support.operator_client import submit


def test_a_script_is_the_same_however_its_file_was_saved(console: TestClient) -> None:
    text = "#!/bin/sh\necho ä\n"
    form = {"name": "mine", "csrf": re.search(r'csrf-token" content="(\w+)', console.get("/console/scripts").text)[1]}
    windows = text.replace("\n", "\r\n")
    for content in (text.encode(), windows.encode(), text.encode("utf-8-sig")):
        assert (
            hashlib.sha256(text.encode()).hexdigest()
            in console.post("/console/scripts", data=form, files={"file": content}).text
        )
    assert "UTF-16" in console.post("/console/scripts", data=form, files={"file": text.encode("utf-16")}).text
    assert "UTF-8" in console.post("/console/scripts", data=form, files={"file": text.encode("latin-1")}).text


@pytest.mark.parametrize(
    ("kind", "text", "value"),
    [
        ("str", "1", "1"),
        ("bool", "false", False),
        ("float", "NaN", "NaN"),
        ("list", "a b, 1", ["a b", "1"]),
        ("list", '["a,b"]', ["a,b"]),
    ],
)
def test_variables_get_their_types(kind: str, text: str, value: Any) -> None:
    assert to_value(PlaybookOption(name="x", type=kind, required=False), text) == value


def test_an_operator_changes_no_setting(console: TestClient) -> None:
    assert console.get("/console/settings").status_code == 403
    for action in ("settings", "settings/cache", "settings/cache/clear"):
        assert (
            submit(console, "/console/account", f"/console/{action}", snapshot_keep="2", enabled="false").status_code
            == 403
        )


def test_each_setting_has_a_label() -> None:
    assert LABELS.keys() == NAMES.keys()
