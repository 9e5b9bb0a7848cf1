"""The CPU time with which a regression check reads the logs of a guest. Needs root.

A Debian machine gets the recorded logs of many servers, repeated over a week, and a journal with their lines. The
figure is that of the reader with all its programs, as the median of three readings.
"""

import argparse
import gzip
import os
import re
import statistics
import tarfile
import tempfile
import time
from pathlib import Path

from benchmarks._figures import Figure, show
from nanny_ops.lab.images.image import SUITE, cache_dir
from nanny_ops.lab.images.machine_image import machine_image
from nanny_ops.lab.systemd_machine import SystemdMachine
from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.procedure.target_query import QueryResult

RECORDING = Path(__file__).parents[1] / "tests/recorded/logs/debian-12.tar.xz"
#: How often each day has the recording, with the budget in CPU seconds.
SIZES = {3: 1.0, 30: 3.0}
COPIES = ("", ".1", ".2.gz", ".3.gz", ".4.gz", ".5.gz", ".6.gz")


def recorded_files() -> dict[str, tuple[bytes, float]]:
    """Return the content and the time of each log file."""
    with tarfile.open(RECORDING) as archive:
        logs = [one for one in archive if one.isfile() and one.name.endswith("log")]
        return {one.name: (file.read(), one.mtime) for one in logs if (file := archive.extractfile(one))}


def fill_journal(machine: SystemdMachine, syslog: bytes, times: int) -> None:
    """Let three services log the recorded lines, each a third as many as the one before."""
    lines = [line.partition(b": ")[2] for line in syslog.splitlines()] * times
    for number in range(3):
        (machine.rootfs / "lines").write_bytes(b"\n".join(lines[:: 3**number]))
        unit = ["systemd-run", "--wait", f"--unit=app{number}", "--property=LogRateLimitBurst=1000000"]
        machine.must(*unit, "sh", "-c", "cat /lines; journalctl --sync; sleep 1", timeout=300)


def measure(machine: SystemdMachine, times: int) -> Figure:
    """Write logs of one size, and read them."""
    files = recorded_files()
    for name, (content, _) in files.items():
        for suffix in COPIES:
            file = machine.rootfs / f"{name}{suffix}"
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(gzip.compress(content * times, 1) if suffix.endswith(".gz") else content * times)
    syslog, recorded_at = files["./var/log/syslog"]
    fill_journal(machine, syslog, times)
    patch = int(time.time())
    fill_journal(machine, syslog, times)
    # Lines that are too old would be skipped at little cost.
    query = reading.query(patch, patch, has_systemd=True)
    argv = [str(int(recorded_at) - 86400) if word == str(patch - reading.HISTORY) else word for word in query.argv]
    seconds = statistics.median(_cpu_seconds(machine, argv) for _ in range(3))
    megabytes = sum(len(content) for content, _ in files.values()) * times * len(COPIES) / 1e6
    entries = int(machine.must("sh", "-c", "journalctl -q -o cat | wc -l"))
    return Figure(f"{megabytes:.0f} MB of files, {entries:,} entries", seconds, "CPU s", SIZES[times])


def _cpu_seconds(machine: SystemdMachine, argv: list[str]) -> float:
    *rows, _own, children = machine.must("sh", "-c", '"$@"; times', "sh", *argv, timeout=300).splitlines()
    logs = reading.read(QueryResult(code=0, output="\n".join(rows)))
    if logs.unread or not logs.before or not logs.since:
        raise SystemExit(f"The logs were not read: {logs.unread}")
    return sum(60 * int(minutes) + float(rest) for minutes, rest in re.findall(r"(\d+)m([\d.]+)s", children))


def main() -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(prog="./run bench logs", description=__doc__)
    parser.add_argument("--json", action="store_true", help="print JSON")
    arguments = parser.parse_args()
    image = machine_image(cache_dir(dict(os.environ)), SUITE)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, SystemdMachine(image, Path(folder)) as machine:
        return show([measure(machine, times) for times in SIZES], arguments.json)


if __name__ == "__main__":
    raise SystemExit(main())
