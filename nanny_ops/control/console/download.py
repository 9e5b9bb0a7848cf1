"""Tables as CSV files."""

import csv
import io
import re
from collections.abc import Iterable, Sequence

from fastapi import Response

#: Where a spreadsheet would begin a formula: at the start of a cell, or after what another locale splits cells at.
_FORMULA = re.compile('(?:^|(?<=[;\t\r\n]))(?=[ "]*[-=+@\uff1d\uff0b\uff0d\uff20])|^(?=[\t\r\n])')


def csv_file(name: str, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> Response:
    """Return a download in UTF-8 with a BOM, which Excel needs; None is an empty cell. ``name`` must be ASCII."""
    text = io.StringIO()
    writer = csv.writer(text)
    writer.writerow(columns)
    writer.writerows([_FORMULA.sub("'", cell) if isinstance(cell, str) else cell for cell in row] for row in rows)
    headers = {"Content-Disposition": f'attachment; filename="{name}.csv"'}
    return Response(text.getvalue().encode("utf-8-sig", "replace"), media_type="text/csv", headers=headers)
