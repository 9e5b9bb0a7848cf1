"""The unit tests that mirror changed files, for ``./run test quick``."""

from collections.abc import Iterable
from pathlib import Path

from tests.support.tree import ROOT, git


def mirrors(changed: Iterable[str]) -> list[str]:
    """Return the unit tests that mirror changed files; the folder where a file has no mirror."""
    found = set()
    for path in map(Path, changed):
        if path.parts[0] == "nanny_ops" and path.parts[2:]:
            folder = Path("tests/unit", *path.parts[1:-1])
            mirror = folder / f"test_{path.stem}.py"
            found.add(str(mirror if (ROOT / mirror).exists() else folder))
        elif path.parts[:2] == ("tests", "unit") and path.name.startswith("test_"):
            found.add(str(path))
    existing = {name for name in found if (ROOT / name).exists()}
    return sorted(name for name in existing if existing.isdisjoint(map(str, Path(name).parents)))


def uncommitted() -> list[str]:
    """Return the files that differ from the last commit."""
    return git(ROOT, "diff", "--name-only", "HEAD") + git(ROOT, "ls-files", "--others", "--exclude-standard")
