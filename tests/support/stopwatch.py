"""The pytest plugin that measures tests, for ``tests/support/durations.py``."""

import os
from collections.abc import Generator
from pathlib import Path
from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage
from time import perf_counter

import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--measure", type=Path, metavar="FOLDER", help="write each test's wall and CPU time there")


def cpu_seconds() -> float:
    """Return the CPU time of this process and of the children that it has waited for."""
    return sum(used.ru_utime + used.ru_stime for used in map(getrusage, (RUSAGE_SELF, RUSAGE_CHILDREN)))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Write a test's line as soon as it ends, so that a run that fails or is cut short leaves its figures too."""
    wall, cpu = perf_counter(), cpu_seconds()
    result = yield
    folder = item.config.getoption("measure")
    if folder is not None:
        marks = ",".join(sorted({mark.name for mark in item.iter_markers()}))
        folder.mkdir(parents=True, exist_ok=True)
        with (folder / f"{os.getpid()}.tsv").open("a") as file:
            file.write(f"{item.nodeid}\t{perf_counter() - wall:.3f}\t{cpu_seconds() - cpu:.3f}\t{marks}\n")
    return result
