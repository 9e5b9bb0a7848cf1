"""Column layout: full width for programs, fitted to the terminal for users, without breaking words."""

import re
from collections.abc import Sequence
from itertools import zip_longest

from rich.cells import cell_len

from nanny_ops.protocol.text import printed_command

#: The column separator; a cell never contains two spaces in a row, so it is unambiguous.
GAP = "  "
#: Columns up to the first width are never folded: an age stays on one line. Wider ones are folded down to the second.
MAX_UNFOLDED_WIDTH, MIN_WIDTH = 24, 16
#: Where rows are not folded, a longer cell moves the rest of its own row, instead of padding all other rows.
MAX_ALIGNED_WIDTH = 60


def natural(table: Sequence[Sequence[str]]) -> list[int]:
    """Return how wide each column is with every cell on one line."""
    return [max(map(cell_len, column)) for column in zip(*table, strict=True)]


def width_of(table: Sequence[Sequence[str]]) -> int:
    """Return how wide a table is with every cell on one line."""
    return _total(natural(table))


def unfolded(table: Sequence[Sequence[str]]) -> list[str]:
    """Return one line for each row."""
    widths = natural([[cell if cell_len(cell) <= MAX_ALIGNED_WIDTH else "" for cell in row] for row in table])
    return [GAP.join(map(_padded, row, widths)).rstrip() for row in table]


def fit_widths(table: Sequence[Sequence[str]], room: int) -> list[int]:
    """Return the widths of the columns that fit into a window, from the left; the first is always included.

    Long texts are folded before a column is left out, and the first column never is.
    """
    wide = natural(table)
    least = [wide[0], *(_least(column, width) for column, width in zip(_rest(table), wide[1:], strict=True))]
    while len(least) > 1 and _total(least) > room:
        least.pop()
    wide = wide[: len(least)]
    while (over := _total(wide) - room) > 0 and (
        foldable := [at for at, width in enumerate(wide) if width > least[at]]
    ):
        widest = max(foldable, key=lambda at: wide[at])
        wide[widest] -= min(over, wide[widest] - least[widest], 1 + wide[widest] // 8)
    return wide


def lines(row: Sequence[str], widths: Sequence[int]) -> list[str]:
    """Return the lines of a row."""
    folded = [fold(cell, width) for cell, width in zip(row, widths, strict=False)]
    return [GAP.join(map(_padded, line, widths)).rstrip() for line in zip_longest(*folded, fillvalue="")]


def fold(text: str, width: int) -> list[str]:
    """Wrap a text between words; a long token such as ``a=1,b=2`` is broken after its punctuation."""
    if cell_len(text) <= width:
        return [text]
    found = [""]
    for word in printed_command.split(text):
        stays_whole = cell_len(word) <= width or " " in word  # a broken command cannot be copied
        pieces = [word] if stays_whole else re.findall(r"[^,:;&]+[,:;&]*|[,:;&]+", word)
        for at, piece in enumerate(pieces):
            longer = f"{found[-1]}{'' if at or not found[-1] else ' '}{piece}"
            if cell_len(longer) <= width or not found[-1]:
                found[-1] = longer
            else:
                found.append(piece)
    return found


def _rest(table: Sequence[Sequence[str]]) -> list[tuple[str, ...]]:
    return list(zip(*table, strict=True))[1:]


def _least(column: Sequence[str], width: int) -> int:
    longest = max((cell_len(word) for cell in column for word in cell.split()), default=0)
    return width if width <= MAX_UNFOLDED_WIDTH else max(longest, MIN_WIDTH)


def _total(widths: Sequence[int]) -> int:
    return sum(widths) + len(GAP) * (len(widths) - 1)


def _padded(text: str, width: int) -> str:
    return text + " " * (width - cell_len(text))
