"""The committed table of durations, and ``./run durations``, which writes the last measurements into it.

The table decides which tests are quick, and which files begin first. It has only what is slow.
No test asserts a figure of it.
"""

import re
import sys
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.tree import ROOT

TABLE = ROOT / "tests/durations.tsv"
HEADER = "kind\tname\twall seconds\tCPU seconds"
#: A run leaves its figures here: a file for each process of pytest.
MEASURED = ROOT / ".cache/durations"
#: The folders whose tests can be quick: the others need a server, a container or a machine.
UNITS = ("tests/unit/", "tests/conventions/", "tests/spec/")
#: A test with one of these marks is never quick: it needs more than Python, or waits, or is a test again.
NEVER_QUICK = frozenset({"postgres", "process", "lxc", "machine", "repeat"})
#: A test function is slow if all its cases together take this many seconds of CPU.
SLOW_FUNCTION = 0.25
#: A file is listed if it takes this many seconds by the clock.
LONG_FILE = 30.0


@dataclass(frozen=True)
class Seconds:
    """Time by the clock, and of CPU where that is known."""

    wall: float = 0.0
    cpu: float = 0.0

    def __add__(self, other: "Seconds") -> "Seconds":
        return Seconds(self.wall + other.wall, self.cpu + other.cpu)


@dataclass
class Durations:
    """Files by their path, and test functions by their name alone, so that they may move."""

    files: dict[str, Seconds] = field(default_factory=dict)
    functions: dict[str, Seconds] = field(default_factory=dict)

    def by_kind(self) -> dict[str, dict[str, Seconds]]:
        return {"file": self.files, "function": self.functions}


def function_of(nodeid: str) -> str:
    """Return the name of a test's function."""
    return nodeid.partition("[")[0].rpartition("::")[2]


def file_of(nodeid: str) -> str:
    """Return the path of a test's file."""
    return nodeid.partition("::")[0]


def can_be_quick(nodeid: str, marks: Iterable[str]) -> bool:
    """Return whether only its duration decides if a test is quick; that of a safeguard may start programs."""
    needs = set(marks)
    if "safeguard" in needs:
        needs.discard("process")
    return nodeid.startswith(UNITS) and NEVER_QUICK.isdisjoint(needs)


def read(table: Path = TABLE) -> Durations:
    """Read the table."""
    durations = Durations()
    for line in table.read_text().splitlines()[1:]:
        kind, name, wall, cpu = line.split("\t")
        durations.by_kind()[kind][name] = Seconds(float(wall), float(cpu))
    return durations


def write(durations: Durations, table: Path = TABLE) -> None:
    """Write the table, sorted by names."""
    lines = [HEADER]
    for kind, rows in durations.by_kind().items():
        lines += [f"{kind}\t{name}\t{rows[name].wall:.1f}\t{rows[name].cpu:.2f}" for name in sorted(rows)]
    table.write_text("\n".join(lines) + "\n")


def read_measured(folder: Path) -> Durations:
    """Add up the lines of ``tests/support/stopwatch.py``; of what ran twice, the later time counts."""
    tests: dict[str, tuple[Seconds, list[str]]] = {}
    for file in sorted(folder.glob("*.tsv"), key=lambda path: path.stat().st_mtime):
        for line in file.read_text().splitlines():
            nodeid, wall, cpu, listed = line.rsplit("\t", 3)
            tests[nodeid] = (Seconds(float(wall), float(cpu)), listed.split(","))
    files: dict[str, Seconds] = defaultdict(Seconds)
    functions: dict[str, Seconds] = defaultdict(Seconds)
    for nodeid, (seconds, marks) in tests.items():
        # Repeats run apart from the other tests of their file, whose figure they must not replace.
        if "repeat" not in marks:
            files[file_of(nodeid)] += seconds
        if can_be_quick(nodeid, marks):
            functions[function_of(nodeid)] += seconds
    return Durations(files=dict(files), functions=dict(functions))


def updated(old: Durations, measured: Durations, root: Path = ROOT) -> Durations:
    """Return what is slow and still exists; what was not measured keeps its figure."""
    source = "".join(path.read_text() for folder in UNITS for path in (root / folder).rglob("test_*.py"))
    existing = set(re.findall(r"def (test_\w+)", source))
    new = Durations()
    for name, seconds in (old.files | measured.files).items():
        if seconds.wall >= LONG_FILE and (root / name).exists():
            new.files[name] = seconds
    for name, seconds in (old.functions | measured.functions).items():
        if name in existing and seconds.cpu >= SLOW_FUNCTION:
            new.functions[name] = seconds
    return new


def main() -> int:
    """Write the measurements into the table."""
    measured = read_measured(MEASURED)
    if measured == Durations():
        print("./run durations: nothing has been measured; run .ci/run first.", file=sys.stderr)
        return 2
    new = updated(read(), measured)
    write(new)
    print(f"Wrote {TABLE.relative_to(ROOT)}, with {len(new.functions)} slow functions and {len(new.files)} long files.")
    if quick := [seconds.cpu for name, seconds in measured.functions.items() if name not in new.functions]:
        print(f"The {len(quick)} quick functions took {sum(quick):.0f} s of CPU.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
