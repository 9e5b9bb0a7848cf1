"""The pytest plugin that keeps the errors of failed tests, which ``.ci/run`` prints at its end."""

from pathlib import Path

import pytest

#: The lines of an error that are kept, and their length.
LINES, WIDTH = 8, 240


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    failed = [*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")]
    is_worker = hasattr(config, "workerinput")  # of xdist, whose first process has all reports
    if not failed or is_worker:
        return
    if folder := config.getoption("measure"):
        _write_errors(folder, failed)


def _write_errors(folder: Path, failed: list[pytest.TestReport]) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "failures").open("a") as file:
        for report in failed:
            lines = report.longreprtext.splitlines()
            errors = [line for line in lines if line.startswith("E ")] or lines[-LINES:]
            print(report.nodeid, *(line[:WIDTH] for line in errors[:LINES]), sep="\n    ", file=file)
