"""Progress of an order: its steps, and packages counted from the script's output."""

import re
from collections.abc import Mapping
from typing import Any

#: Lines in which apt announces its plan and each finished package.
_APT_ALL = re.compile(r"(\d+) upgraded, (\d+) newly installed")
_APT_ONE = re.compile(r"Setting up \S+ \(")
#: How zypper, pacman, apk and dnf 5 count at the beginning of a line, and yum and dnf at its end.
_COUNT_PREFIX = re.compile(r"\s*[\[(]\s*(\d+)/(\d+)[\])]\s")
_COUNT_SUFFIX = re.compile(r"\s*(?:Upgrading|Updating|Installing|Reinstalling|Downgrading)\s*:.*\s(\d+)/(\d+)\s*$")
SCRIPT, RUNNING = "script", "running"
#: The step in which all services are back and only have to stay up.
WATCH = "watch"
#: The step that runs the updaters of applications.
UPDATERS = "updaters"
#: The steps in which a patch takes its changes back: the two rounds of an automatic downgrade, and the rollback.
DOWNGRADE, DOWNGRADE_OTHERS, ROLLBACK = "downgrade", "downgrade-others", "rollback"
#: The steps of a rehearsal, which come before the snapshot.
CLONE_SCRIPT = "clone-script"
REHEARSAL_STEPS = (
    "clone-check",
    "download",
    "clone",
    "clone-boot",
    CLONE_SCRIPT,
    "clone-reboot",
    "clone-probe",
    "clone-remove",
)
#: Characters of a line that are searched for a package count.
MAX_LINE = 4096
#: The last line of an output that was cut.
TRUNCATION_MARK = "[nanny-ops: output cut here]"
#: Prefixes of the machine-readable lines that scripts print: notes, and the package list.
FOR_PROGRAMS = ("nanny-note {", '[{"name":', "[]")


class Meter:
    """Counts completed steps and packages against the expected ones."""

    def __init__(self, planned: list[str]) -> None:
        """Store the names of the expected steps."""
        self._ahead = list(planned)
        self._done: set[str] = set()
        self.step = ""
        self.packages = self.all_packages = 0

    def record_step(self, step: Mapping[str, Any]) -> None:
        """Record that a step has started or ended."""
        name = step["name"]
        if name not in self._ahead:
            self._ahead.append(name)
        if step["outcome"] == RUNNING:
            self.step = name
        else:
            self._done.add(name)

    def read(self, line: str) -> None:
        """Update the package counts from a line of output."""
        line = line[:MAX_LINE]
        if match := _APT_ALL.match(line):
            self.all_packages, self.packages = int(match[1]) + int(match[2]), 0
        elif match := _COUNT_PREFIX.match(line) or _COUNT_SUFFIX.match(line):
            self.packages, self.all_packages = int(match[1]), int(match[2])
        elif _APT_ONE.match(line):
            self.packages = min(self.packages + 1, self.all_packages or self.packages + 1)

    @property
    def share(self) -> float:
        """Return how much is done, from 0 to 1; a script counts by its packages."""
        part = self.packages / self.all_packages if self.all_packages and SCRIPT not in self._done else 0.0
        return min(1.0, (len(self._done) + part) / max(1, len(self._ahead)))

    @property
    def words(self) -> str:
        """Describe the current activity: ``script, package 3 of 12``."""
        if self.all_packages and self.step in ("", SCRIPT):
            return f"{self.step or SCRIPT}, package {self.packages} of {self.all_packages}"
        return self.step


def planned(order: Any) -> list[str]:
    """Return the expected steps of a patch; a dry run has only its script."""
    if order.mode == "dry-run":
        return ["preflight", "protect", "start", "space", SCRIPT, "restore"] if order.start_stopped else [SCRIPT]
    hooks = [f"hook-{number + 1}" for number in range(len(order.hooks))]
    looks = ["baseline", "probe"] if order.probes else []
    bake = ["bake"] if order.probes and order.bake_seconds else []
    rehearsal = REHEARSAL_STEPS if order.rehearse else ()
    if getattr(order, "release_upgrade", None):
        before = ["preflight", "space", "readiness", "download", *rehearsal, "protect", *hooks, "baseline"]
        return [*before, SCRIPT, "reboot", "probe", "restore"]
    updaters = [UPDATERS] if getattr(order, "run_updaters", False) else []
    return ["preflight", "space", *rehearsal, "protect", *hooks, *looks, SCRIPT, *updaters, *bake, "restore"]
