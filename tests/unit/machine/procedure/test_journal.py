"""A journal is read back as it was written, torn lines and all."""

import errno
import json
import os
from datetime import UTC, datetime
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.job_facts import ONLY_REPORTED, JobFacts
from nanny_ops.machine.procedure.journal import CAP, NAME, Journal
from nanny_ops.protocol.patch_report import Step

AT = datetime(2026, 1, 2, 3, 4, 5, tzinfo=UTC)


def test_reopened_journal_restores_facts_and_steps(tmp_path: Path) -> None:
    first = Journal(tmp_path, lambda: AT)
    assert not first.has_entries
    first.begin("protect")
    first.note(snapshot="nanny-1", state_before="stopped")
    first.end(Step(name="protect", reason="made", started_at="x", duration_ms=3))
    first.begin("script")
    second = Journal(tmp_path)
    assert second.facts == JobFacts(snapshot="nanny-1", state_before="stopped")
    assert second.ended("protect") == Step(name="protect", reason="made", started_at="x", duration_ms=3)
    assert (second.begun("script"), second.ended("script")) == (True, None)
    assert [(step.name, step.outcome) for step in second.steps] == [("protect", "ok"), ("script", "unknown")]
    assert [(step.name, step.outcome) for step in second.current_steps] == [("protect", "ok"), ("script", "running")]
    assert (tmp_path / NAME).stat().st_mode & 0o777 == 0o600


def test_torn_journal_line_does_not_affect_other_entries(tmp_path: Path) -> None:
    Journal(tmp_path).begin("a")
    with (tmp_path / NAME).open("a") as file:
        file.write('{"event": "end", "na')
    torn = Journal(tmp_path)
    assert torn.ended("a") is None
    torn.begin("b")
    assert [step.name for step in Journal(tmp_path).steps] == ["a", "b"]


def test_every_journal_line_is_synced(tmp_path: Path) -> None:
    synced: list[int] = []
    journal = Journal(tmp_path, sync=synced.append)
    journal.begin("a")
    journal.note(ready=True)
    assert len(synced) == 3  # two lines, and the folder when the file was new


def store(directory: Path, *facts: dict[str, object]) -> Journal:
    (directory / NAME).write_text("".join(json.dumps({"event": "fact", "facts": one}) + "\n" for one in facts))
    return Journal(directory)


def test_facts_are_written_under_their_stored_names(tmp_path: Path) -> None:
    Journal(tmp_path).note(state_before="stopped", unhealthy_before=["tcp 80"])
    assert json.loads((tmp_path / NAME).read_text())["facts"] == {"found": "stopped", "ill": ["tcp 80"]}


def test_a_fact_of_another_release_is_skipped_but_shows_that_the_job_has_begun(tmp_path: Path) -> None:
    journal = store(tmp_path, {"of_a_later_release": 1})
    assert journal.has_entries
    assert journal.facts == JobFacts()
    assert not journal.problem


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("script_begun", "yes"),
        ("found", "paused"),
        ("found_ill", {"outcome": "of_a_later_release", "reason": ""}),
        ("protection", {"kind": "snapshot", "name": 7}),
        ("ill", None),
    ],
)
def test_an_unreadable_fact_that_decides_is_a_problem(tmp_path: Path, name: str, value: object) -> None:
    journal = store(tmp_path, {name: value, "ready": True})
    assert journal.problem == f"The job's journal has values that cannot be read: {name}."
    assert journal.facts.ready


def test_only_the_last_value_of_a_fact_counts(tmp_path: Path) -> None:
    assert not store(tmp_path, {"script_begun": "yes"}, {"script_begun": True}).problem
    assert store(tmp_path, {"script_begun": False}, {"script_begun": "yes"}).problem


def test_an_unreadable_fact_that_is_only_reported_is_no_problem(tmp_path: Path) -> None:
    journal = store(tmp_path, {"strays": ["nanny-1"]}, {"strays": 1})
    assert not journal.problem
    assert journal.unreadable == {"strays"}
    assert journal.facts.strays == []


def test_the_facts_that_are_only_reported_exist() -> None:
    assert set(JobFacts.__struct_fields__) >= ONLY_REPORTED


def test_a_journal_whose_end_is_not_read_is_a_problem(tmp_path: Path) -> None:
    assert "is longer than" in store(tmp_path, {"node": "x" * CAP}, {"script_begun": True}).problem


def test_a_line_that_a_full_disk_cuts_short_is_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    journal, write, room = Journal(tmp_path), os.write, [10]

    def fill(descriptor: int, data: bytes) -> int:
        if not room:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
        return write(descriptor, data[: room.pop()])

    with monkeypatch.context() as patch:
        patch.setattr(os, "write", fill)
        with pytest.raises(OSError, match="No space"):
            journal.note(ready=True)
    journal.note(script_begun=True)
    assert Journal(tmp_path).facts == JobFacts(script_begun=True)
