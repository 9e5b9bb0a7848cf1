"""The console's templates can be read without scrolling sideways."""

from tests.support.tree import PACKAGE, ROOT

#: More than for Python, since a tag with its attributes is hard to break.
LONGEST_LINE = 140


def test_no_line_is_too_long() -> None:
    templates = sorted(PACKAGE.glob("control/*/templates/*.html"))
    long = [
        f"{path.relative_to(ROOT)}:{number}"
        for path in templates
        for number, line in enumerate(path.read_text().splitlines(), 1)
        if len(line) > LONGEST_LINE
    ]
    assert templates
    assert not long, "break the line where white space does not show, or move its logic into the page's Python"
