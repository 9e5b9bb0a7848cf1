"""The test of the demo knows each command, sees the flaws of a text, and keeps nothing that varies."""

import pytest

from tests.support import cli_commands
from tests.support.cli_reading import Printed, normalised


def test_each_command_is_known_to_read_or_not_to() -> None:
    verbs = {path.split()[-1] for path in cli_commands.every() if path not in cli_commands.LOCAL}
    assert verbs == {*cli_commands.READING, *cli_commands.OTHER}


@pytest.mark.parametrize(
    ("text", "flaws"),
    [
        ("Warning: O\nWarning: n\nWarning: l\n", ["one letter a line"]),
        ("  N\n  o\n  t\n", ["one letter a line"]),
        ("has been removed\N{REPLACEMENT CHARACTER}/etc/demo-shop.conf", ["U+FFFD"]),
        ("Traceback (most recent call last):\n", ["a traceback"]),
        ("Warning: Only a check finds them.\n1\n2\n3\n", []),
    ],
)
def test_a_flaw_is_seen_on_either_stream(text: str, flaws: list[str]) -> None:
    assert Printed("", 0, text, "").flaws() == Printed("", 0, "", text).flaws() == flaws


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("db1  now        -", "db1  1 h 4 min ago  -"),
        ("ok, 2 rolled back first, now  All guests", "ok, 2 rolled back first, 1 min ago  All guests"),
        ("Tue 29 Dec, 12:58 UTC", "Fri 1 Jan, 00:03 UTC"),
        ("on Monday, 2027-01-04", "on Friday, 2027-11-10"),
        ("0 %  34.8 MiB (7 %)", "12 %  552 KiB (0 %)"),
        ("wrote in 32 seconds", "wrote in 1 minute"),
        ("http://127.0.0.1:48700/patch-04349b3e", "http://127.0.0.1:48701/patch-a87f09b3"),
        ("nanny-20261229125809-8048", "nanny-20270101000000-a4d7"),
    ],
)
def test_two_runs_are_kept_alike(one: str, other: str) -> None:
    assert normalised(one) == normalised(other)


@pytest.mark.parametrize("end", ["", " to 23:59 UTC", " to Fri 1 Jan, 00:01 UTC"])
def test_a_night_is_kept_alike_whenever_it_ends(end: str) -> None:
    assert normalised(f"Thu 31 Dec, 23:58 UTC{end}. Work remains.") == "DATE, TIME UTC to TIME UTC. Work remains."


def test_a_night_that_has_not_ended_differs() -> None:
    assert normalised("Thu 31 Dec, 23:58 UTC, still running.") == "DATE, TIME UTC, still running."


def test_versions_counts_and_the_port_of_the_shop_are_kept() -> None:
    text = "demo-shop 2.0-1, 4 updates, 2 db servers, http://127.0.0.1:8080/, CVE-2099-0001"
    assert normalised(text) == text
