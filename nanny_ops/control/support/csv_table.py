"""Tables as CSV that a spreadsheet shows as text."""

import codecs
import csv
import io
import re
from collections.abc import Iterable, Sequence

from nanny_ops.control.support.shown_text import visible

#: Where a spreadsheet would begin a formula: at the start of a cell, or after what another locale splits cells at.
_FORMULA = re.compile('(?:^|(?<=[;\t\r\n]))(?=[ "]*[-=+@\uff1d\uff0b\uff0d\uff20])|^(?=[\t\r\n])')


def write(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> bytes:
    """Return UTF-8 with a BOM, which Excel needs; None is an empty cell."""
    return codecs.BOM_UTF8 + lines([columns]) + lines(rows)


def lines(rows: Iterable[Sequence[object]]) -> bytes:
    """Return further rows of a table that is sent in pieces."""
    text = io.StringIO()
    csv.writer(text).writerows(map(_as_text, row) for row in rows)
    return text.getvalue().encode("utf-8", "replace")


def _as_text(cell: object) -> object:
    return _FORMULA.sub("'", visible(cell)) if isinstance(cell, str) else cell
