"""The pytest plugin that measures tests, for ``tests/support/durations.py``."""

import contextlib
import os
from collections.abc import Generator
from pathlib import Path
from resource import RUSAGE_CHILDREN, RUSAGE_SELF, getrusage
from time import perf_counter

import psutil
import pytest


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--measure", type=Path, metavar="FOLDER", help="write each test's wall and CPU time there")


def cpu_seconds(item: pytest.Item) -> float:
    """Return the CPU time of this process and of its descendants, whether they still run or have been waited for.

    A forked program is a child of the fork server, which outlives the test. The search for descendants takes
    milliseconds, which is too long for thousands of quick tests. A daemon that has left its parent is not counted.
    """
    seconds = sum(used.ru_utime + used.ru_stime for used in map(getrusage, (RUSAGE_SELF, RUSAGE_CHILDREN)))
    if not item.get_closest_marker("quick"):
        for process in psutil.Process().children(recursive=True):
            with contextlib.suppress(psutil.NoSuchProcess):
                used = process.cpu_times()
                seconds += used.user + used.system + used.children_user + used.children_system
    return seconds


@pytest.hookimpl(wrapper=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Write a test's line as soon as it ends, so that a run that fails or is cut short leaves its figures too."""
    folder = item.config.getoption("measure")
    if folder is None:
        return (yield)
    wall, cpu = perf_counter(), cpu_seconds(item)
    result = yield
    marks = ",".join(sorted({mark.name for mark in item.iter_markers()}))
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / f"{os.getpid()}.tsv").open("a") as file:
        file.write(f"{item.nodeid}\t{perf_counter() - wall:.3f}\t{cpu_seconds(item) - cpu:.3f}\t{marks}\n")
    return result
