"""Pack readings into few bytes: named columns of numbers, one row per object or five minutes; unknown is NaN.

A reading of 1,000 guests is about 20 KB. Pure functions, no I/O.
"""

import json
import math
import sys
import zlib
from array import array
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import repeat
from typing import Literal

NAN = math.nan
#: Bytes of a header's length.
_HEAD = 4
#: The names of some columns, and a value of each; unknown is NaN.
Row = tuple[tuple[str, ...], tuple[float, ...]]


@dataclass(frozen=True)
class Series:
    """Columns of equal length. ``keys`` name the rows, unless they are only numbered."""

    keys: Sequence[str]
    columns: Mapping[str, "array[float]"]

    def at(self, place: int) -> dict[str, float | None]:
        """Return the values of one row; unknown is None."""
        return {name: known(column[place]) for name, column in self.columns.items()}

    @cached_property
    def _rows(self) -> dict[str, Row]:
        rows = zip(*self.columns.values(), strict=True) if self.columns else [()] * len(self.keys)
        return dict(zip(self.keys, zip(repeat(tuple(self.columns)), rows), strict=True))

    def row(self, key: str) -> Row | None:
        """Return the names and values of a row; None if there is no such row."""
        return self._rows.get(key)


def known(value: float) -> float | None:
    """Return a number, or None for NaN."""
    return None if value != value else value


def pack(series: Series, kind: Literal["d", "f"] = "d") -> bytes:
    """Pack a series; ``f`` keeps seven digits, ``d`` integers up to 2^53. Columns with only NaN are omitted."""
    columns = {name: column for name, column in series.columns.items() if any(value == value for value in column)}
    head = json.dumps(
        {"keys": list(series.keys), "columns": list(columns), "kind": kind}, separators=(",", ":")
    ).encode()
    parts = [len(head).to_bytes(_HEAD, "little"), head]
    for column in columns.values():
        numbers = array(kind, column)
        if sys.byteorder == "big":
            numbers.byteswap()
        parts.append(numbers.tobytes())
    return zlib.compress(b"".join(parts), 1)


def unpack(body: bytes) -> Series:
    """Unpack the result of :func:`pack`, without columns that had only unknown values."""
    raw = zlib.decompress(body)
    start = _HEAD + int.from_bytes(raw[:_HEAD], "little")
    head = json.loads(raw[_HEAD:start])
    names, kind = head["columns"], head["kind"]
    size = (len(raw) - start) // len(names) if names else 0
    columns: dict[str, array[float]] = {}
    for number, name in enumerate(names):
        column: array[float] = array(kind)
        column.frombytes(raw[start + number * size : start + (number + 1) * size])
        if sys.byteorder == "big":
            column.byteswap()
        columns[name] = column
    return Series(head["keys"], columns)


def of_rows(rows: Iterable[tuple[str, Mapping[str, float | None]]], names: Sequence[str]) -> Series:
    """Convert rows to columns; the last row of a repeated key counts."""
    by_key = dict(rows)
    columns = {
        name: array("d", (NAN if (value := row.get(name)) is None else value for row in by_key.values()))
        for name in names
    }
    return Series(list(by_key), columns)


def merged(first: Series, second: Series) -> Series:
    """Merge two series; known values of the second one take precedence."""
    names = [*first.columns, *(name for name in second.columns if name not in first.columns)]
    rows: dict[str, dict[str, float | None]] = {}
    for item in (first, second):
        for place, key in enumerate(item.keys):
            present = {name: value for name, value in item.at(place).items() if value is not None}
            rows.setdefault(key, {}).update(present)
    return of_rows(rows.items(), names)
