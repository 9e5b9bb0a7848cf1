"""CSV files."""

import csv
import io

import pytest

from nanny_ops.control.console.download import csv_file


@pytest.mark.parametrize(
    ("value", "cell"),
    [
        ("=1+1", "'=1+1"),
        (" @SUM(A1)", "' @SUM(A1)"),
        ("-2", "'-2"),
        ("\tx", "'\tx"),
        ("a;=1", "a;'=1"),
        ("libstdc++-6", "libstdc++-6"),
        ('a,"b"\nä', 'a,"b"\nä'),
        ("a\u202egpj.exe\u2066", "a\ufffdgpj.exe\ufffd"),
        ("\x1b[2J\x9b2J\0", "\ufffd[2J\ufffd2J\ufffd"),
        (-2, "-2"),
        (None, ""),
    ],
)
def test_a_cell_is_never_a_formula_and_controls_nothing(value: object, cell: str) -> None:
    text = csv_file("x", ["name"], [[value]]).body.decode("utf-8-sig")
    assert list(csv.reader(io.StringIO(text))) == [["name"], [cell]]
