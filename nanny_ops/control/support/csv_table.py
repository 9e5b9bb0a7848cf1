"""Tables as CSV that a spreadsheet shows as text."""

import csv
import io
import re
from collections.abc import Iterable, Sequence

#: Where a spreadsheet would begin a formula: at the start of a cell, or after what another locale splits cells at.
_FORMULA = re.compile('(?:^|(?<=[;\t\r\n]))(?=[ "]*[-=+@\uff1d\uff0b\uff0d\uff20])|^(?=[\t\r\n])')


def write(columns: Sequence[str], rows: Iterable[Sequence[object]]) -> bytes:
    """Return UTF-8 with a BOM, which Excel needs; None is an empty cell."""
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(columns)
    writer.writerows([_FORMULA.sub("'", cell) if isinstance(cell, str) else cell for cell in row] for row in rows)
    return text.getvalue().encode("utf-8-sig", "replace")
