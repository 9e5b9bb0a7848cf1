"""A job survives an upgrade of its agent: the journals that released commits have written are read and continued.

The files in ``released_journals`` were written by those commits in their own unit tests. One that is named after a
commit is of a patch that was rolled back; ``each_fact.ndjson`` has one value for each name that those tests stored.
"""

import json
import shutil
from pathlib import Path
from typing import Any

import msgspec
import pytest

from nanny_ops.machine.interface.plan import Plan
from nanny_ops.machine.procedure.journal import NAME, Journal
from nanny_ops.machine.targets.script_run import RunResult
from nanny_ops.protocol.operation import Outcome
from tests.unit.machine.procedure.stage import UNIT, Play

RECORDED = Path(__file__).with_name("released_journals")
COMMITS = ("ad1c663", "c9bab7e4", "7ce17330", "4420c80f")
OF_A_LATER_RELEASE = '{"event": "fact", "facts": {"of_a_later_release": [1]}}\n{"event": "of_a_later_release"}\n'
TORN = '{"event": "fact", "facts": {"rolled_back": tr'


class Killed(BaseException):
    """The end of a supervisor."""


def interrupted(tmp_path: Path, commit: str, after: str) -> Play:
    """Return a job that has changed its guest, with a commit's journal up to the line that stores a fact."""
    play = Play(tmp_path, Plan(protect="require-snapshot", probes=[UNIT]))

    def script() -> RunResult:
        play.node.disk["app"] = "2"
        raise Killed

    play.script = script
    with pytest.raises(Killed):
        play.workflow().run()
    lines = (RECORDED / f"{commit}.ndjson").read_text().splitlines(keepends=True)
    facts = [json.loads(line).get("facts", {}) for line in lines]
    last = next(number for number, stored in enumerate(facts) if after in stored)
    recorded_name = next(stored["snapshot"] for stored in facts if "snapshot" in stored)
    (name,) = play.node.snapshots
    text = "".join(lines[: last + 1]).replace(recorded_name, name)
    (play.job_dir / NAME).write_text(text + OF_A_LATER_RELEASE + TORN)
    return play


@pytest.mark.parametrize("commit", COMMITS)
def test_a_guest_that_the_script_of_a_released_commit_broke_is_rolled_back(tmp_path: Path, commit: str) -> None:
    play = interrupted(tmp_path, commit, after="verdict")
    play.target.works_with = ("1",)
    assert play.workflow().resume().outcome is Outcome.ROLLED_BACK
    assert play.node.disk == {"app": "1"}
    assert play.scripts_run == 1


@pytest.mark.parametrize("commit", COMMITS)
def test_a_healthy_guest_keeps_what_the_script_of_a_released_commit_installed(tmp_path: Path, commit: str) -> None:
    play = interrupted(tmp_path, commit, after="verdict")
    assert play.workflow().resume().outcome is Outcome.OK
    assert play.node.disk == {"app": "2"}


@pytest.mark.parametrize("commit", COMMITS)
def test_a_rollback_that_a_released_commit_decided_is_carried_out(tmp_path: Path, commit: str) -> None:
    play = interrupted(tmp_path, commit, after="found_ill")
    result = play.workflow().resume()
    assert result.outcome is Outcome.ROLLED_BACK
    assert "app.service is failed" in result.reason
    assert play.node.disk == {"app": "1"}


def contains(today: Any, released: Any) -> bool:
    """Return whether a JSON value has all of a released one; a record may have more fields today."""
    if isinstance(released, dict):
        return all(name in today and contains(today[name], value) for name, value in released.items())
    if isinstance(released, list):
        return len(today) == len(released) and all(map(contains, today, released))
    return bool(today == released)


def test_each_released_fact_is_read_and_written_again_without_loss(tmp_path: Path) -> None:
    shutil.copy(RECORDED / "each_fact.ndjson", tmp_path / NAME)
    released = [json.loads(line)["facts"] for line in (tmp_path / NAME).read_text().splitlines()]
    journal = Journal(tmp_path)
    today = json.loads(msgspec.json.encode(journal.facts))
    assert len(released) > 50
    assert not journal.unreadable
    assert [stored for stored in released if not contains(today, stored)] == []
