"""Benchmarks are not run by the tests, so a rename in the product could break one unnoticed."""

from importlib import import_module

import pytest

from benchmarks._mutants import scope
from tests.support.tree import ROOT


def test_every_benchmark_can_be_imported() -> None:
    pytest.importorskip("playwright", reason="some benchmarks need Playwright, which ./run setup installs")
    names = [path.stem for path in (ROOT / "benchmarks").glob("[!_]*.py")]
    assert len(names) > 20
    assert all(callable(import_module(f"benchmarks.{name}").main) for name in names)


def test_the_list_of_safeguards_names_functions_and_tests_that_exist() -> None:
    assert scope.missing(ROOT) == []
