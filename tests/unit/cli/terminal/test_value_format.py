"""Values as people say them, never as JSON."""

from typing import Any

import pytest

from nanny_ops.cli.terminal.value_format import join_first, label, written


@pytest.mark.parametrize(
    ("value", "key", "text"),
    [
        (None, "", ""),
        ([], "", ""),
        (True, "", "yes"),
        (1 << 30, "size", "1 GiB"),
        (512, "memory_mb", "512 MiB"),
        (273_600, "uptime", "3 d 4 h"),
        (0, "uptime", "0 s"),
        (1_797_620_400, "last_sync", "2026-12-18 19:00 UTC"),
        ({"created_at": 0, "rolled_back_at": 1_797_620_400}, "tasks", "rolled back 2026-12-18 19:00 UTC"),
        ("2026-12-18T19:04:34.807Z", "", "2026-12-18 19:04:34 UTC"),
        ({"name": "sda", "size": 1024, "wearout": None}, "", "name sda, size 1 KiB"),
        ([{"name": "a"}, {"name": "b"}], "", "name a; name b"),
        (["a\x1b[2J", 2], "", "a\N{REPLACEMENT CHARACTER}[2J, 2"),
    ],
)
def test_written_formats_values_by_type_and_key(value: Any, key: str, text: str) -> None:
    assert written(value, key) == text


def test_label_turns_field_names_into_headings() -> None:
    assert [label(key) for key in ("enrolled_at", "kernel_version", "memory_mb")] == [
        "enrolled",
        "kernel version",
        "memory",
    ]


def test_names_beyond_the_limit_are_counted() -> None:
    assert join_first(["a", "b"], 2, " (hint)") == "a, b"
    assert join_first(["a", "b", "c"], 2, " (hint)") == "a, b, c"
    assert join_first(["a", "b", "c", "d"], 2, " (hint)") == "a, b and 2 more (hint)"
