"""A container or a service that is down. The answers of Docker and systemd are synthetic."""

from dataclasses import replace

import pytest

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import Unit
from nanny_ops.machine.procedure.regressions import stops
from nanny_ops.machine.procedure.target_query import QueryResult


def look(state: str, code: int) -> Sample:
    row = f"0||a1|/shop|{state}|9|{code}|2026-01-01T00:00:00|||0|image|no|false|bridge|0||80:80/tcp|"
    return Sample(profile_rows=["end -"], rows=["now\t1800000000\tboot", "engine\t5\t5", f"container\t{row}"])


@pytest.mark.parametrize(("answer", "stopped"), [("true\n", set()), ("false\n", {"container:shop"})])
def test_a_kill_for_lack_of_memory_is_no_stop(monkeypatch: pytest.MonkeyPatch, answer: str, stopped: set) -> None:
    monkeypatch.setattr(target_query, "run_queries", lambda _, asked: [QueryResult(code=0, output=answer)] * len(asked))
    assert stops.on_purpose(None, look("running", 0), look("exited", 137)) == stopped


@pytest.mark.parametrize(("answer", "stopped"), [("false\n", set()), ("false\nstopped\n", {"container:shop"})])
def test_a_program_may_exit_with_an_error_at_a_stop(monkeypatch: pytest.MonkeyPatch, answer: str, stopped: set) -> None:
    monkeypatch.setattr(target_query, "run_queries", lambda _, asked: [QueryResult(code=0, output=answer)] * len(asked))
    assert stops.on_purpose(None, look("running", 0), look("exited", 1)) == stopped


@pytest.mark.parametrize("code", [1, 137])
def test_a_container_is_neither_stopped_nor_failed_if_docker_fails(monkeypatch: pytest.MonkeyPatch, code: int) -> None:
    answer = QueryResult(code=1, output="unread\n")
    monkeypatch.setattr(target_query, "run_queries", lambda _, asked: [answer] * len(asked))
    with pytest.raises(MachineError, match="unknown whether someone stopped it"):
        stops.on_purpose(None, look("running", 0), look("exited", code))


@pytest.mark.parametrize("other", [{"is_daemon": False}, {"exit_status": 1}, {"ended": 1002}, {"active": "failed"}])
def test_only_the_clean_exit_of_a_daemon_that_had_run_is_a_stop(other: dict) -> None:
    running = Unit(name="nginx.service", is_daemon=True, started=1000)
    ended = replace(running, active="inactive", ended=9000)
    assert stops._is_plainly_stopped(running, ended, has_booted=False)
    assert not stops._is_plainly_stopped(running, replace(ended, **other), has_booted=False)
