"""Render a result record as plain text, in full or within the size limit of a push service."""

from collections.abc import Callable
from dataclasses import replace
from datetime import tzinfo

from nanny_ops.protocol.result_record import LABELS, FieldName, ResultRecord
from nanny_ops.protocol.text import printed_command
from nanny_ops.protocol.text.local_times import with_local_times
from nanny_ops.protocol.text.shortening import shortened

#: The values of all records begin in the same column.
LABEL_WIDTH = max(map(len, LABELS.values())) + 2
#: Characters of a value in the short form.
SHORT_VALUE = 160
#: The fields that the short form keeps first.
_MOST_IMPORTANT: tuple[FieldName, ...] = (
    "data_loss", "failure", "status", "kept_state", "action", "cause", "repair", "downgraded", "log",
)  # fmt: skip
#: A cut period or instruction would mislead, so these are whole or absent. A safeguard may be a restore command
#: with all that the command destroys.
_NEVER_CUT: tuple[FieldName, ...] = ("data_loss", "kept_state", "action", "safeguards")
_VERBATIM: tuple[FieldName, ...] = ("log", "recovery")


def lines(record: ResultRecord, width: int | None = None, indent: str = "") -> list[str]:
    """Return the fields with aligned values, each value on a new line. A command is never wrapped."""
    margin = " " * (len(indent) + LABEL_WIDTH)
    found = []
    for one in record.fields:
        limit = None if one.name == "recovery" else width
        parts = [part for value in one.values for line in value.splitlines() for part in _wrapped(line, limit, margin)]
        first = f"{indent}{one.label}: ".ljust(len(margin))
        found += [f"{margin if number else first}{part}" for number, part in enumerate(parts)]
    return found


def labelled(record: ResultRecord) -> list[str]:
    """Return one line for each value, with its label; for proportional fonts, and where lines are shown apart."""
    return [f"{one.label}: {' '.join(value.splitlines())}" for one in record.fields for value in one.values]


def short(record: ResultRecord, limit: int) -> list[str]:
    """Return the most important labelled lines that fit in ``limit`` characters, in the usual order."""
    ranks: dict[str, int] = {name: rank for rank, name in enumerate(_MOST_IMPORTANT)}
    candidates: list[tuple[tuple[bool, int], int, str]] = []
    for one in record.replacing(recovery=None).fields:  # a part of those commands would be of no use
        for number, value in enumerate(one.values):
            text = " ".join(value.splitlines())
            line = f"{one.label}: {text if one.name in _NEVER_CUT else shortened(text, SHORT_VALUE)}"
            # Each field gets its first value before any field gets a second one.
            is_further = number > 0 and one.name != "data_loss"
            candidates.append(((is_further, ranks.get(one.name, len(ranks))), len(candidates), line))
    kept, room = [], limit + 1
    for _, position, line in sorted(candidates):
        if len(line) < room:
            kept.append((position, line))
            room -= len(line) + 1
    return [line for _, line in sorted(kept)]


def converted(record: ResultRecord, convert: Callable[[str], str]) -> ResultRecord:
    """Return the record with each text converted, for example without control characters."""
    fields = [
        replace(one, values=list(map(_printable if one.name == "recovery" else convert, one.values)))
        for one in record.fields
    ]
    return ResultRecord(headline=convert(record.headline), fields=fields)


def in_zone(record: ResultRecord, zone: tzinfo | None) -> ResultRecord:
    """Return the record with its times in a time zone; a quoted log line and a command stay as they are."""
    fields = [
        one if one.name in _VERBATIM else replace(one, values=[with_local_times(text, zone) for text in one.values])
        for one in record.fields
    ]
    return ResultRecord(headline=with_local_times(record.headline, zone), fields=fields)


def _printable(command: str) -> str:
    return "".join(one if one.isprintable() else "\N{REPLACEMENT CHARACTER}" for one in command)


def _wrapped(line: str, width: int | None, margin: str) -> list[str]:
    if width is None:
        return [line]
    return [part.lstrip() for part in printed_command.wrap(line, width - len(margin) + 2).splitlines()]
