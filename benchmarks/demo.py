"""How long a newcomer waits for the story of ``./run demo``, after its set-up."""

import argparse
import itertools
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from benchmarks._figures import Figure, show
from tests.support import ordinary_user

#: Seconds until the report, and between two lines.
REPORT_BUDGET, SILENCE_BUDGET = 90.0, 30.0


def measure(python: list[str]) -> list[Figure]:
    """Run the demo once with that Python."""
    times, lines = [time.monotonic()], []
    argv = [*python, "-m", "nanny_ops.lab.demo", "--once"]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as demo:
        assert demo.stdout is not None
        for line in demo.stdout:
            times.append(time.monotonic())
            lines.append(line)
    if demo.returncode:
        sys.exit(f"The demo has failed:\n{''.join(lines)}")
    silence = max(later - earlier for earlier, later in itertools.pairwise([*times, time.monotonic()]))
    reported = next(at for at, line in zip(times[1:], lines, strict=True) if line.startswith("PATCHED"))
    return [
        Figure("until the report", reported - times[0], "s", REPORT_BUDGET),
        Figure("the regression and its downgrade", times[-1] - reported, "s"),
        Figure("longest silence", silence, "s", SILENCE_BUDGET),
        Figure("CPU time", os.times().children_user + os.times().children_system, "s"),
    ]


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench demo", description=__doc__)
    parser.add_argument("--root", action="store_true", help="stay root, so that three guests are real containers")
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    if arguments.root:
        if os.geteuid() != 0:
            parser.error("--root needs root")
        return show(measure([sys.executable]), arguments.json)
    with tempfile.TemporaryDirectory(prefix="nanny-bench-") as folder:
        user = ordinary_user.make(Path(folder))
        return show(measure([*user.prefix, user.python]), arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
