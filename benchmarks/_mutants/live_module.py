"""Change the functions of an imported module. No file is written, and each importer sees the change."""

import gc
from collections.abc import Callable, Iterable, Iterator
from importlib import import_module
from pathlib import Path
from types import CodeType, FunctionType

from benchmarks._mutants.mutant import Kind, Mutant


class Watcher:
    """Collects the sites that are reached, each with its truth."""

    def __init__(self) -> None:
        """Begin with none."""
        self.seen: set[tuple[str, bool]] = set()

    def value(self, site: str, value: object) -> object:
        """Note the value of an expression, and return it."""
        try:
            self.seen.add((site, bool(value)))
        except TypeError:  # a comparison of SQLAlchemy
            self.seen.update([(site, True), (site, False)])
        return value

    def check(self, site: str, call: Callable[[], object]) -> None:
        """Call a check, and note whether it raises an exception."""
        try:
            call()
        except Exception:
            self.seen.add((site, True))
            raise
        self.seen.add((site, False))


class LiveModule:
    """A module of ``nanny_ops`` with its source."""

    def __init__(self, path: str) -> None:
        """Import the module."""
        self.module = import_module("nanny_ops." + path.removesuffix(".py").replace("/", "."))
        self.file = self.module.__file__
        self.source = Path(self.file).read_text()
        self.functions: list[FunctionType] = []

    def watch(self, mutants: Iterable[Mutant], watcher: Watcher) -> None:
        """Pass each expression that has a mutant through a watcher."""
        self.module.mutant_watcher = watcher
        insertions = set()
        for mutant in mutants:
            call = f"check({mutant.site!r}, lambda: " if mutant.kind == Kind.CHECK else f"value({mutant.site!r}, "
            # Of two expressions with one start, the longer is inserted last, and so opens first.
            insertions.add((mutant.start, -mutant.end, f"mutant_watcher.{call}("))
            insertions.add((mutant.end, mutant.start, "))"))
        source = self.source
        for place, _, text in sorted(insertions, reverse=True):
            source = source[:place] + text + source[place:]
        self._load(source)

    def mutate(self, mutant: Mutant) -> None:
        """Put a mutant in place of its expression."""
        original = self.source[mutant.start : mutant.end]
        # The original stays as dead code, since a function must keep the variables of its closure.
        changed = f"(({mutant.replacement}) if True else ({original}))"
        self._load(self.source[: mutant.start] + changed + self.source[mutant.end :])

    def restore(self) -> None:
        """Give the functions their own code again."""
        self._load(self.source)

    def _load(self, source: str) -> None:
        codes = {code.co_qualname: code for code in _codes(compile(source, self.file, "exec"))}
        for function in self.functions:
            function.__code__ = codes[function.__code__.co_qualname]


def load(paths: Iterable[str]) -> dict[str, LiveModule]:
    """Import modules, and find their functions and methods, also behind decorators."""
    modules = {path: LiveModule(path) for path in paths}
    by_file = {module.file: module for module in modules.values()}
    for found in gc.get_objects():
        if type(found) is FunctionType and found.__code__.co_filename in by_file:
            is_nested = "<" in found.__code__.co_qualname  # its code is part of the outer function's
            if not is_nested:
                by_file[found.__code__.co_filename].functions.append(found)
    return modules


def _codes(code: CodeType) -> Iterator[CodeType]:
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _codes(constant)
