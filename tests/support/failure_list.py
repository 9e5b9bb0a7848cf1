"""The pytest plugin that keeps the errors of failed tests, which ``.ci/run`` prints at its end."""

from pathlib import Path

import pytest

#: The lines that are kept of each end of an error, and their length. A program's output ends with its complaint.
LINES, WIDTH = 6, 240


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
            if len(errors) > 2 * LINES:
                errors = [*errors[:LINES], "...", *errors[-LINES:]]
            print(report.nodeid, *(line[:WIDTH] for line in errors), sep="\n    ", file=file)
