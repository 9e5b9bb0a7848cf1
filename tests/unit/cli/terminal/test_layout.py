"""Columns in a window: what is folded, what is left out, and what never is."""

import pytest

from nanny_ops.cli.terminal.layout import fit_widths, fold, lines, natural, unfolded

TABLE = [["id", "text", "more"], ["x" * 30, "a word " * 20, "m" * 10]]


def test_long_texts_are_folded_before_a_column_is_left_out() -> None:
    assert natural(TABLE) == [30, 140, 10]
    assert fit_widths(TABLE, 200) == [30, 140, 10]
    folded = fit_widths(TABLE, 80)
    assert (folded[0], folded[2], sum(folded) + 4) == (30, 10, 80)
    assert fit_widths(TABLE, 60) == [30, 16, 10]
    assert fit_widths(TABLE, 50) == [30, 18]
    assert fit_widths(TABLE, 20) == [30]


def test_a_row_has_as_many_lines_as_its_tallest_cell() -> None:
    assert lines(["a", "one two", ""], [2, 3, 4]) == ["a   one", "    two"]


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("one two", ["one", "two"]),
        ("averylongword", ["averylongword"]),
        ("a=1,b=2,c=3", ["a=1,", "b=2,", "c=3"]),
        ("", [""]),
        ("\N{CJK UNIFIED IDEOGRAPH-4E2D}" * 2, ["\N{CJK UNIFIED IDEOGRAPH-4E2D}" * 2]),
    ],
)
def test_fold_does_not_break_words(text: str, told: list[str]) -> None:
    assert fold(text, 5) == told


def test_one_long_cell_pads_no_other_row() -> None:
    long = "word " * 80
    assert unfolded([["detail", "page"], ["short", "/a"], [long.strip(), "/b"]]) == [
        "detail  page",
        "short   /a",
        f"{long} /b",
    ]
