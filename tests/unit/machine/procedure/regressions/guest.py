"""A guest whose answers are synthetic; ``tests/machines/test_regression_check.py`` has a real one."""

import time
from collections.abc import Sequence
from pathlib import Path

from nanny_ops.machine.procedure.health.logs import reading
from nanny_ops.machine.procedure.health.logs.counts import Counts, Events
from nanny_ops.machine.run import ProcessResult
from tests.unit.machine.procedure.regressions.week import Week
from tests.unit.machine.procedure.stage import ended

APP, JOB, HOUR, DAY = "app.service", "export.service", 3600, 86_400


class Guest(Week):
    """A guest with a service of the package ``app``, and a job that calls ``tool``."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.versions = {"app": "1", "tool": "1", "other": "1"}
        self.state, self.file_state, self.last_words, self.system = "active", "enabled", "", "a"
        self.back_at = float("inf")
        self.runs: list[tuple[int, bool]] = []
        #: The subject that those runs are logged for.
        self.logged = ("job", JOB, "", JOB)
        self.edits: list[str] = []
        #: The rows that further scripts print, and the start of the service's process.
        self.rows: dict[str, list[str]] = {}
        self.started = 0
        #: How and when the service's process has ended, and the error that the logs have for the failed runs.
        self.result, self.exit_status, self.ended, self.quote = "success", 0, 0, ""
        self.timeouts: set[str] = set()
        self.scripts: list[str] = []
        self._usual, self.play.target.one = self.play.target.one, self._answer

    def now(self) -> int:
        return int(self.play.time.now)

    def after(self, seconds: int) -> "Guest":
        self.play.time.now += seconds
        return self

    def patch(self, action: str = "upgrade", **versions: str) -> None:
        self.after(HOUR).versions |= versions
        self.run_patch(lambda: [{"name": name, "version": new, "action": action} for name, new in versions.items()])
        self.after(HOUR)

    def run_job(self, *, works: bool) -> None:
        self.runs.append((self.after(HOUR).now(), works))

    def end_service(self, result: str, exit_status: int, line: str = "") -> None:
        self.state, self.result, self.exit_status, self.ended = "failed", result, exit_status, self.now()
        self.rows["evidence"] = ["", "--", line, f"{APP}: Failed with result '{result}'."]

    def read_logs(self, began: int) -> reading.Reading:
        def counted(runs: list[tuple[int, bool]]) -> list[Events]:
            good, bad = ([time for time, works in runs if works is result] for result in (True, False))
            last_good, last_bad = max(good, default=0), max(bad, default=0)
            streak = [time for time in bad if time > last_good]
            times = {"first_bad": min(bad, default=0), "streak_began": min(streak, default=0)}
            counts = Counts(len(good), len(bad), len(bad), len(streak), last_good=last_good, last_bad=last_bad, **times)
            return [Events(*self.logged, counts, self.quote)] if runs else []

        before = [run for run in self.runs if run[0] < began]
        return reading.Reading(counted(before), counted(self.runs[len(before) :]), time=self.now())

    def _answer(self, argv: Sequence[str]) -> ProcessResult:
        state = "active" if self.now() >= self.back_at else self.state
        sub = {"active": "running", "failed": "failed", "inactive": "dead"}[state]
        service = "" if state == "inactive" else f"service {APP} {sub} app {APP}\n"
        self.play.target.serving = f"{service}end {self.system}\n"
        times = [time.strftime("%a %F %T UTC", time.gmtime(at)) if at else "" for at in (self.started, self.ended)]
        unit = [APP, APP, "simple", state, sub, self.result, self.file_state, "loaded", "0", "7", *times]
        unit += [str(self.exit_status), *[""] * 8]
        uses = [f"{APP} unit app 0", f"{JOB} called tool 0"]
        packages = [f"package {name} {version}" for name, version in self.versions.items()]
        rows = {
            "units": [f"now\t{self.now()}\tboot", "\t".join(["unit", *unit]), "end"],
            "changes": [f"now {self.now()}", *packages, *self.edits, "end"],
            "uses": [row for row in uses if {"--all", row.split()[0]} & set(argv)],
            "last_words": [self.last_words],
            "own_files": ["owner app"] if f"unit={APP}" in argv else [],
            "sources": argv[5:6],
            **self.rows,
        }
        self.scripts += argv[3:4]
        if self.timeouts.intersection(argv[3:4]):
            return ended(124)
        return ended(0, "\n".join(rows[argv[3]]).encode()) if argv[3:] and argv[3] in rows else self._usual(argv)
