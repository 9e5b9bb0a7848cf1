"""The project's source as the tests of conventions see it: files, modules and what stands in them."""

import ast
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, cached_property
from pathlib import Path

from tests.support.processes import TIME_LIMIT

ROOT = Path(__file__).parents[2]
PACKAGE = ROOT / "nanny_ops"

Definition = ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef


@dataclass(frozen=True)
class Module:
    """One Python file of the package."""

    path: Path

    @property
    def name(self) -> str:
        """Return the dotted name."""
        parts = self.path.relative_to(ROOT).with_suffix("").parts
        return ".".join(parts[:-1] if parts[-1] == "__init__" else parts)

    @cached_property
    def text(self) -> str:
        """Return the source."""
        return self.path.read_text()

    @cached_property
    def tree(self) -> ast.Module:
        """Return the syntax tree."""
        return ast.parse(self.text)

    @cached_property
    def statements(self) -> list[ast.AST]:
        """Return every statement, nested ones too; ``ast.walk`` also visits expressions, which are ten times more."""
        found: list[ast.AST] = list(self.tree.body)
        for node in found:
            for block in ("body", "orelse", "finalbody", "handlers", "cases"):
                found.extend(getattr(node, block, ()))
        return found

    def functions(self) -> Iterator[ast.FunctionDef | ast.AsyncFunctionDef]:
        """Yield every function and method, nested ones too."""
        return (node for node in self.statements if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef))

    def public(self) -> Iterator[tuple[str, Definition]]:
        """Yield each public class, function and method with its dotted name; special methods are not public."""
        yield from _public(self.tree, self.name)


def _public(parent: ast.AST, prefix: str) -> Iterator[tuple[str, Definition]]:
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.If | ast.Try):
            yield from _public(node, prefix)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef) and not node.name.startswith("_"):
            if any(isinstance(mark, ast.Name) and mark.id == "overload" for mark in node.decorator_list):
                continue  # a signature of the function below it, where ruff forbids a docstring (D418)
            name = f"{prefix}.{node.name}"
            yield name, node
            if isinstance(node, ast.ClassDef):
                yield from _public(node, name)


@cache
def module_at(path: Path) -> Module:
    """Return the module of a file, which is parsed once for all tests."""
    return Module(path)


@cache
def modules() -> list[Module]:
    """Return every module of the package but alembic's revisions, which are generated and named by number."""
    return [
        module_at(path)
        for path in sorted(PACKAGE.rglob("*.py"))
        if "migrations" not in path.relative_to(PACKAGE).parts[:-1]
    ]


def tracked_files() -> list[Path]:
    """Return every file that is, or is about to be, under version control."""
    listing = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    done = subprocess.run(listing, cwd=ROOT, check=True, capture_output=True, timeout=TIME_LIMIT)
    return [path for name in done.stdout.decode().split("\0") if name and (path := ROOT / name).is_file()]


def git(root: Path, *words: str) -> list[str]:
    """Return the lines that git prints in a repository."""
    done = subprocess.run(["git", *words], cwd=root, capture_output=True, text=True, check=True, timeout=TIME_LIMIT)
    return done.stdout.splitlines()


def git_succeeds(root: Path, *words: str) -> bool:
    """Return whether git answers a question with yes."""
    done = subprocess.run(["git", *words], cwd=root, capture_output=True, check=False, timeout=TIME_LIMIT)
    return done.returncode == 0
