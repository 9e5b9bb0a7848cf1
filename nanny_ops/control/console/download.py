"""Tables as CSV files."""

from collections.abc import Iterable, Sequence

from fastapi import Response

from nanny_ops.control.support import csv_table


def csv_file(name: str, columns: Sequence[str], rows: Iterable[Sequence[object]]) -> Response:
    """Return a download; ``name`` must be ASCII."""
    headers = {"Content-Disposition": f'attachment; filename="{name}.csv"'}
    return Response(csv_table.write(columns, rows), media_type="text/csv", headers=headers)
