"""What is typed becomes fields of an order, and what means nothing is refused with how to write it."""

import pytest

from nanny_ops.cli.operator.patching import patch_choice
from nanny_ops.cli.operator.support.repetition import split_values
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic import probe_text


@pytest.mark.parametrize(
    "text", ["nginx,curl", "nginx; curl", "nginx\r\ncurl\r\n", '"nginx"\t"curl"', "\ufeffnginx\ncurl\n"]
)
def test_a_list_is_read_however_it_was_saved(text: str) -> None:
    assert split_values([text, "vim"]) == ["nginx", "curl", "vim"]


def test_numbers_separates_vmids_from_ranges() -> None:
    assert patch_choice.numbers(["100,102", "110-120"]) == {"vmids": [100, 102], "ranges": ["110-120"]}
    with pytest.raises(SettingsError, match="100-120"):
        patch_choice.numbers(["web1"])


@pytest.mark.parametrize(
    ("text", "fields"),
    [
        ("unit:nginx.service", {"unit": "nginx.service"}),
        ("tcp:5432", {"host": "", "port": 5432}),
        ("tcp:db.example.com:5432", {"host": "db.example.com", "port": 5432}),
        ("http:http://localhost:8080/up", {"url": "http://localhost:8080/up"}),
        ("http:https://a/b?c=d=204", {"url": "https://a/b?c=d", "status": 204}),
        ("command:test -e '/a b'", {"argv": ["test", "-e", "/a b"]}),
        ("load:2.5", {"most": 2.5}),
        ("services", {}),
    ],
)
def test_parse_reads_each_probe_kind(text: str, fields: dict[str, object]) -> None:
    assert probe_text.parse(text) == {"kind": text.partition(":")[0], **fields}


@pytest.mark.parametrize("text", ["", "ping:a", "tcp:web", "load:x", "command:'a"])
def test_parse_rejects_an_invalid_probe(text: str) -> None:
    with pytest.raises(SettingsError, match="is not a probe"):
        probe_text.parse(text)


def test_hook_option_parses_its_failure_mode() -> None:
    assert patch_choice.hook("pre", "drain-1")["on_failure"] == "must-succeed"
    assert patch_choice.hook("post", "tell-1:always") == {
        "stage": "post",
        "script_id": "tell-1",
        "on_failure": "always",
    }
    with pytest.raises(SettingsError):
        patch_choice.hook("pre", "drain-1:never")
