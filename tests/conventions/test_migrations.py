"""A migration does the same in every later release, so it imports nothing of this package, which may change."""

import ast
import sys

from nanny_ops.control.db.schema import MIGRATIONS

LIBRARIES = {"alembic", "sqlalchemy", *sys.stdlib_module_names} - {"importlib"}


def imported(source: str) -> set[str]:
    """Return the top packages that a source imports anywhere; ``.`` for a relative import."""
    found = set()
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            found |= {alias.name.partition(".")[0] for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            found.add("." if node.level else (node.module or "").partition(".")[0])
    return found


def test_migrations_import_only_their_libraries() -> None:
    others = {path.name: imported(path.read_text()) - LIBRARIES for path in MIGRATIONS.glob("versions/[0-9]*.py")}
    assert len(others) > 50
    assert {name: packages for name, packages in others.items() if packages} == {}


def test_imports_in_functions_and_relative_ones_are_seen() -> None:
    assert imported("import a.b\ndef f():\n    from nanny_ops.c import d\n    from . import e") == {
        "a",
        "nanny_ops",
        ".",
    }
