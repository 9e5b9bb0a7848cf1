"""Run the parts that are due, several at a time, note each pass at once, and end with the table of all parts."""

import math
import os
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from tests.support.due import passes
from tests.support.due.clone import Clone, open_clone
from tests.support.due.parts import PARTS, Part
from tests.support.lanes import Runner
from tests.support.tree import ROOT, git

#: Many parts use one core, or wait for machines, so one more runs than there are cores.
SIDE_BY_SIDE = (os.cpu_count() or 1) + 1
#: Installs all packages first, so that their time counts for no part.
SETUP = Part("setup", ("setup", "images demo"))


class Refusal(Exception):
    """The run cannot begin; the message says what to do."""


@dataclass
class Run:
    """One call of ``./run test due``."""

    root: Path
    clone: Clone
    commit: str
    runner: Runner
    failed: list[str] = field(default_factory=list)

    def play(self, parts: Sequence[Part]) -> None:
        """Run parts; a failure of one stops no other."""
        for part in parts:
            if part.alone:
                self.clone.remove_packages()
                self._play_and_note(part)
        others = longest_first([part for part in parts if not part.alone], passes.read(self.root))
        if others and self._passes(SETUP):
            with ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
                list(pool.map(self._play_and_note, others))

    def _play_and_note(self, part: Part) -> None:
        began = time.monotonic()
        if self._passes(part):
            passes.note(part.name, self.commit, time.monotonic() - began, self.root)

    def _passes(self, part: Part) -> bool:
        if self.runner.interrupted:
            return False
        log = self.clone.log(part.name)
        _say(f"{part.name} begins; its log is {log}")
        with log.open("w") as output:
            passed = all(self.clone.succeeds(command, output) for command in part.commands)
        # The demo ends with 0 after Ctrl-C.
        if self.runner.interrupted:
            return False
        if passed:
            _say(f"{part.name} has passed")
        else:
            _say(f"{part.name} has FAILED; see {log}")
            self.failed.append(part.name)
            passes.forget(part.name, self.root)
        return passed


def longest_first(parts: Sequence[Part], last: dict[str, passes.Pass]) -> list[Part]:
    """Sort parts by their last pass, so that no core is idle while the last one ends; a new part comes first."""
    return sorted(parts, key=lambda part: -last[part.name].seconds if part.name in last else -math.inf)


def _say(text: str) -> None:
    print(f"{time.strftime('%H:%M')} {text}", flush=True)


def _passed(parts: Sequence[Part], root: Path) -> dict[str, passes.Pass]:
    names = {part.name for part in parts}
    return {name: last for name, last in passes.read(root).items() if name in names and last.counts(root)}


def table(parts: Sequence[Part], failed: Sequence[str], root: Path) -> str:
    """Return a line for each part, and the sum."""
    passed = _passed(parts, root)
    lines = [f"{'part':<20}{'result':<8}{'commit':<10}{'date':<12}minutes  since then"]
    for part in parts:
        if last := passed.get(part.name):
            when = f"{last.commit:<10}{last.date:<12}{last.seconds / 60:7.1f}"
            lines.append(f"{part.name:<20}{'passed':<8}{when}  {last.changes(root)}")
        else:
            lines.append(f"{part.name:<20}{'FAILED' if part.name in failed else 'due'}")
    minutes = sum(last.seconds for last in passed.values()) / 60
    lines.append(f"{len(passed)} of {len(parts)} parts have passed. Their times add up to {minutes:.0f} minutes.")
    return "\n".join(lines)


def run_due(names: Sequence[str], runner: Runner, root: Path = ROOT, parts: Sequence[Part] = PARTS) -> bool:
    """Run the named parts, or else those without a pass, and return whether they have passed. Raises Refusal."""
    by_name = {part.name: part for part in parts}
    if unknown := [name for name in names if name not in by_name]:
        raise Refusal(f"there is no part '{unknown[0]}'; there are: {', '.join(by_name)}")
    if git(root, "status", "--porcelain", *passes.ALL_BUT_TABLE):
        raise Refusal("'due' tests a commit, and 'git status' shows changes; commit them first")
    passed = _passed(parts, root)
    wanted = set(names) or by_name.keys() - passed.keys()
    failed: list[str] = []
    if wanted and not runner.dry_run:
        commit = git(root, "rev-parse", "HEAD")[0][:8]
        run = Run(root, open_clone(root, commit, fresh=not passed), commit, runner)
        run.play([part for part in parts if part.name in wanted])
        failed = run.failed
    print(f"\n{table(parts, failed, root)}")
    return not failed and wanted <= _passed(parts, root).keys()
