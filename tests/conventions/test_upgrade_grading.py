"""The benchmark of release upgrades counts a guest only if the product has asked for each step of its admin."""

import io
from dataclasses import dataclass, field
from pathlib import Path
from subprocess import CompletedProcess
from typing import cast

import pytest

from benchmarks._verdicts.figures import figures
from benchmarks._verdicts.scenario import UPGRADE_SETS, load, load_all
from benchmarks._verdicts.site import Site
from benchmarks._verdicts.trial import Guest, Trial
from benchmarks._verdicts.upgrade import Admin, StuckError

GUEST = """labels healthy packages=bind9
asked before edit_zone 'no longer exists'
edit_zone() { :; }
asked prepared convert 'a new format'
convert() { :; }
"""
LAST_LINE = "To upgrade it without resolving these: nanny-ops release-upgrade run 101 --override format"


@dataclass
class Recorder:
    """A site whose checks print given texts, and whose guest notes what is called in it."""

    checks: list[str]
    calls: list[str] = field(default_factory=list)

    def command(self, *words: str) -> CompletedProcess[str]:
        return CompletedProcess(words, 0, f"{self.checks.pop(0)}\n{LAST_LINE}\n", "")

    def run(self, *argv: str, stdin: str) -> CompletedProcess[str]:
        self.calls.append(stdin.splitlines()[-1].removesuffix(" </dev/null"))
        return CompletedProcess(argv, 0, "", "")


def admin_at(site: Recorder, folder: Path) -> Admin:
    (folder / "a.sh").write_text(GUEST)
    scenario = load(folder / "a.sh")
    return Admin(Guest(cast(Site, site), 101, scenario, io.StringIO()), Trial(scenario, answer={"outcome": "ok"}))


def test_the_admin_takes_the_printed_steps_and_types_the_printed_command(tmp_path: Path) -> None:
    site = Recorder(["The option no longer\n  exists.", "It has a new format. Use /etc/nanny-ops/repairs.d."])
    admin = admin_at(site, tmp_path)
    assert admin.prepare() == ["release-upgrade", "run", "101", "--override", "format"]
    assert site.calls == ["edit_zone", "prepare /etc/nanny-ops/repairs.d convert"]
    admin.check()


def test_a_step_that_was_not_asked_for_is_not_taken_and_fails_the_guest(tmp_path: Path) -> None:
    site = Recorder(["No known obstacle."])
    admin = admin_at(site, tmp_path)
    admin.prepare()
    assert site.calls == []
    with pytest.raises(StuckError, match="never printed 'no longer exists'"):
        admin.check()


def test_a_repair_is_not_prepared_unless_its_folder_is_named(tmp_path: Path) -> None:
    with pytest.raises(StuckError, match="repairs"):
        admin_at(Recorder(["It has a new format."]), tmp_path).prepare()


@pytest.mark.parametrize("line", ["soon convert words", "before missing words", "before convert ''", "before convert"])
def test_wrong_steps_are_refused(tmp_path: Path, line: str) -> None:
    (tmp_path / "a.sh").write_text(f"{GUEST}asked {line}\n")
    with pytest.raises(ValueError, match=r"a\.sh"):
        _ = load(tmp_path / "a.sh").steps


def test_a_guest_that_does_not_arrive_misses_the_budget_of_its_set() -> None:
    guests = [one for one in load_all() if one.set in UPGRADE_SETS]
    assert all(one.packages for one in guests)
    assert sum(len(one.steps) for one in guests) > 0
    answer = {"outcome": "ok"}
    trials = [Trial(one, "not upgraded" if one.name == "mail" else "upgraded", answer=answer) for one in guests]
    found = {figure.name: (figure.value, figure.within) for figure in figures(trials)}
    assert found["upgrades: serve on Debian 13"] == (4, False)
    assert found["upgrades-unseen: serve on Debian 13"] == (3, True)
