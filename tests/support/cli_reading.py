"""Call ``nanny-ops`` in this process, which saves its start, and read what it prints as a person would."""

import contextlib
import io
import os
import re
import shlex
import sys
from collections.abc import Mapping
from dataclasses import dataclass
from itertools import groupby
from unittest import mock

from nanny_ops.cli.operator import main

_DAY, _MONTH = "(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)", "(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)"
_SPAN = r"\d+(?:\.\d+)? (?:seconds?|minutes?|hours?|days?|ms|s|min|h|d)\b"
#: What differs between two runs of the demo, and what stands for it.
VARYING = {
    # Where this line is wrapped depends on the length of its dates.
    r"(^- The next run is on .*)\n  ": r"\1 ",
    # The newest is first, and either search may end last.
    r"^(handled +)(db1: [^;\n]*); (web1: .*)": r"\1\3; \2",
    # CVEs are matched in the background, some seconds after a patch.
    r"^The latest patches and update checks may not be included yet\..*\n": "",
    # The daily check and the removal of snapshots add orders in their own time.
    r"\d+ completed,": "NUMBER completed,",
    r"127\.0\.0\.1:(?!8080)\d+": "127.0.0.1:PORT",
    r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}": "ID",
    r"\b(nanny(?:-kept)?)-\d{14}-[0-9a-f]{4}\b": r"\1-ID",
    r"\b(patch|rollout|readiness)-[0-9a-f]{8,}\b": r"\1-ID",
    rf"(?:{_DAY}[a-z]*,? )?(?:\d{{4}}-\d\d-\d\d|\d\d? {_MONTH}(?: \d{{4}})?)": "DATE",
    r"\b\d\d:\d\d(?::\d\d)?\b": "TIME",
    # A report names no end within the minute of its start, and the day of an end after midnight.
    r"^DATE, TIME UTC(?: to DATE, TIME UTC)?\.": "DATE, TIME UTC to TIME UTC.",
    r"(?i)\b(?:mon|fri)(?:day)?\b": "WEEKDAY",
    rf"{_SPAN}(?: {_SPAN})? ago|(?<=[ ,] )now(?=  |$)|(?<=hecked )now": "AGO",
    # Only by chance does an agent see a guest stopped for its rollback.
    r"(?<=running)  +(?:AGO|-)(?=  )": "  SINCE",
    rf"{_SPAN}(?: {_SPAN})?": "SPAN",
    r"\d+(?:\.\d+)? (?:[KMG]i)?B\b": "SIZE",
    r"\d+ %": "PERCENT",
    # A column is as wide as its widest value.
    r"-{4,}": "----",
    r" +\|": " |",
}


@dataclass(frozen=True)
class Printed:
    """What a call has printed, and its exit code."""

    line: str
    code: int
    stdout: str
    stderr: str

    def flaws(self) -> list[str]:
        """Return what is wrong with the text, whatever it is about."""
        text = f"{self.stdout}\n{self.stderr}"
        patterns = {
            "a traceback": r"Traceback \(most recent call last\)",
            "U+FFFD": "\N{REPLACEMENT CHARACTER}",
            "one letter a line": r"(?m)(?:^(?:\w+: )?[ \t]*[^\W\d][ \t]*\n){3}",
        }
        return [flaw for flaw, pattern in patterns.items() if re.search(pattern, text)]

    def kept(self) -> str:
        """Return the call as a golden file keeps it."""
        text = f"$ nanny-ops {self.line}\n{self.stdout}--- stderr\n{self.stderr}--- exit code {self.code}\n"
        return normalised(text)


class _Stream(io.TextIOWrapper):
    def __init__(self, *, is_terminal: bool) -> None:
        super().__init__(io.BytesIO(), encoding="utf-8", write_through=True)
        self._is_terminal = is_terminal

    def isatty(self) -> bool:
        return self._is_terminal

    def text(self) -> str:
        return self.buffer.getvalue().decode(errors="replace")


def call(line: str, environ: Mapping[str, str], *, on_terminal: bool = False, stdin: str = "") -> Printed:
    """Run a command line; an exception that would end the program with a traceback is raised."""
    stdout, stderr, code = _Stream(is_terminal=on_terminal), _Stream(is_terminal=on_terminal), 0
    with (
        mock.patch.dict(os.environ, {**environ, "COLUMNS": "80", "LINES": "24"}, clear=True),
        mock.patch.multiple(
            sys, argv=["nanny-ops", *shlex.split(line)], stdin=io.TextIOWrapper(io.BytesIO(stdin.encode()))
        ),
        contextlib.redirect_stdout(stdout),
        contextlib.redirect_stderr(stderr),
    ):
        try:
            main.main()
        except SystemExit as error:
            code = int(error.code or 0)
    return Printed(line, code, stdout.text(), stderr.text())


def normalised(text: str) -> str:
    """Return a text without what differs between two runs of the demo."""
    for pattern, name in VARYING.items():
        text = re.sub(pattern, name, text, flags=re.MULTILINE)
    rows = [re.split(r"(?<=\S)  +", line) for line in text.split("\n")]
    return "\n".join(line for _, table in groupby(rows, len) for line in _aligned(list(table)))


def _aligned(table: list[list[str]]) -> list[str]:
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return ["  ".join(map(str.ljust, row, widths)).rstrip() for row in table]
