"""The pytest plugin that lists failed tests beside the measurements, for the last lines of ``.ci/run``."""

import pytest

#: The lines of an error that are kept, and their length.
LINES, WIDTH = 8, 240


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter, config: pytest.Config) -> None:
    folder = config.getoption("measure")
    failed = [*terminalreporter.getreports("failed"), *terminalreporter.getreports("error")]
    is_worker = hasattr(config, "workerinput")  # of xdist, whose first process has all reports
    if folder is None or not failed or is_worker:
        return
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "failures").open("a") as file:
        for report in failed:
            lines = report.longreprtext.splitlines()
            errors = [line for line in lines if line.startswith("E ")] or lines[-LINES:]
            print(report.nodeid, *(line[:WIDTH] for line in errors[:LINES]), sep="\n    ", file=file)
