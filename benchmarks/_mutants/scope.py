"""Read ``safeguards.toml``."""

import ast
import tomllib
from collections.abc import Iterator
from pathlib import Path

_TABLE = tomllib.loads(Path(__file__).with_name("safeguards.toml").read_text())


def tests(tree: Path) -> list[str]:
    """Return the tests that mutants are tried on, as far as a commit has them."""
    return [f"tests/unit/{path}" for path in _TABLE["tests"] if (tree / "tests/unit" / path).exists()]


def functions(tree: Path) -> dict[str, set[str]]:
    """Return the functions to mutate by their file, as far as a commit has them."""
    found: dict[str, set[str]] = {}
    for path, names in _TABLE["functions"].items():
        defined = _defined(tree, path)
        if chosen := defined if names == "*" else defined & set(names.split()):
            found[path] = chosen
    return found


def missing(tree: Path) -> list[str]:
    """Return the entries that name no test or function of a tree, except those of an earlier release."""
    return [entry for entry in _absent(tree) if entry not in _TABLE["earlier"]]


def _absent(tree: Path) -> Iterator[str]:
    yield from (path for path in _TABLE["tests"] if not (tree / "tests/unit" / path).exists())
    for path, names in _TABLE["functions"].items():
        if defined := _defined(tree, path):
            yield from (f"{path}: {name}" for name in names.split() if name not in {*defined, "*"})
        else:
            yield path


def _defined(tree: Path, path: str) -> set[str]:
    file = tree / "nanny_ops" / path
    if not file.exists():
        return set()
    nodes = ast.walk(ast.parse(file.read_text()))
    return {node.name for node in nodes if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)}
