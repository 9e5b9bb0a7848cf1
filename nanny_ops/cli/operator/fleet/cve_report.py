"""The CVE report on a terminal, and as a file."""

from dataclasses import asdict
from pathlib import Path

from nanny_ops.cli.terminal.table import Column, Extra, printable, show, warn
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.cve_report import STATUS_WORDS, CveReport
from nanny_ops.protocol.text.plural import counted

FORMATS = {".html": "html", ".htm": "html", ".csv": "csv", ".json": "json"}


def _minute(at: str | None) -> str:
    return f"{at[:10]} {at[11:16]}" if at else ""


COLUMNS: dict[str, Column] = {
    "cve": "cve",
    "target": "name",
    "package": "package",
    "status": ("status", lambda status: STATUS_WORDS.get(status, status)),
    "first seen": ("first_seen_at", _minute),
    "deadline": ("due_at", _minute),
    "installed": ("installed_at", _minute),
    "effective": ("effective_at", _minute),
    "order": "order",
    "note": "note",
    "severity": Extra("severity"),
    "fixed in": Extra("fixed_version"),
}


def format_of(path: Path) -> str:
    """Return the format that a file's name asks for. Raises SettingsError."""
    if path.suffix.lower() not in FORMATS:
        raise SettingsError("Give --output a name that ends in .html, .csv or .json, such as report.html.")
    return FORMATS[path.suffix.lower()]


def write(path: Path, content: bytes) -> None:
    """Write a report. Raises SettingsError."""
    try:
        path.write_bytes(content)
    except OSError as error:
        raise SettingsError(f"Cannot write {path}: {error.strerror}.") from error
    print(f"Wrote {path}.")


def print_report(report: CveReport, limit: int) -> None:
    """Print the numbers and the most urgent records."""
    summary = report.summary
    print(printable(f"From {_minute(summary.since)} to {_minute(summary.until)} UTC, {summary.scope}"))
    print(printable(summary.verdict))
    _print_section("Time to fix:", [row.describe() for row in summary.time_to_fix])
    _print_section("Out of scope:", [f"{guest.name}: {guest.describe()}" for guest in report.excluded[:limit]])
    if report.records:
        print()
        rows = [
            {**asdict(one), "order": "outside nanny-ops" if one.installed_outside else one.order_id[:14]}
            for one in report.records[:limit]
        ]
        show(rows, COLUMNS, as_json=False)
    if rest := len(report.records[limit:]):
        print(f"{counted(rest, 'more vulnerability', 'more vulnerabilities')}; --output report.csv has all.")
    warn(*summary.warnings)


def _print_section(heading: str, lines: list[str]) -> None:
    """Print sentences, which a script that reads the table does not take for rows."""
    if lines:
        print(f"\n{heading}", *(f"- {printable(line)}" for line in lines), sep="\n")
