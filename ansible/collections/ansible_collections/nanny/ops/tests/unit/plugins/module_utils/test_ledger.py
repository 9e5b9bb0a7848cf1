"""What is begun and done: taken by one at a time, resumed after a kill, never done twice."""

from __future__ import annotations

import os
import subprocess
import sys

import pytest
from ansible_collections.nanny.ops.plugins.module_utils.ledger import RUN, Ledger, LedgerError, is_running, owner_of


@pytest.fixture
def ledger(tmp_path):
    """A ledger that is not there yet."""
    return Ledger(str(tmp_path / "deep" / "done"), "event-1")


@pytest.fixture
def me():
    """This process."""
    return owner_of(os.getpid())


def test_work_is_taken_once_and_done_once(ledger, me):
    assert (ledger.claim(me), ledger.claim(me)) == ("new", "mine")
    assert not ledger.is_done()
    assert (ledger.finish(), ledger.finish()) == (True, False)
    assert ledger.claim(me) == "done"


def test_what_another_does_is_busy_until_it_is_gone(ledger, me):
    other = owner_of(os.getppid())
    assert ledger.claim(other) == "new"
    assert ledger.claim(me) == "busy"
    ledger._write({"state": "begun", "owner": {**other, "start": 1}})  # the number of a process that was
    assert ledger.claim(me) == "resumed"


def test_nothing_of_another_boot_or_namespace_runs(me):
    assert is_running(me)
    assert not is_running({**me, "boot": "another"})
    assert not is_running({**me, "namespace": "pid:[1]"})


def test_a_module_that_outlives_its_playbook_counts(me, tmp_path):
    run = str(tmp_path)
    program = [sys.executable, "-c", "print(flush=True); input()"]
    left = subprocess.Popen(program, env={RUN: run}, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    try:
        left.stdout.readline()  # Popen returns before /proc shows the environment
        assert is_running({**me, "start": 1, "run": run})
        assert not is_running({**me, "start": 1, "run": run + "x"})
    finally:
        left.communicate(b"\n")
    assert not is_running({**me, "start": 1, "run": run})


def test_what_was_done_long_ago_is_forgotten(ledger, me):
    ledger.claim(me)
    ledger.finish()
    ledger.prune(1)
    assert ledger.is_done()
    os.utime(ledger._path, (0, 0))
    ledger.prune(1)
    assert not ledger.is_done()
    ledger.claim(me)
    os.utime(ledger._path, (0, 0))
    ledger.prune(1)
    assert ledger.claim(me) == "mine"


@pytest.mark.parametrize("key", ["", "a/b", "..", "x" * 129, ".hidden"])
def test_a_key_is_the_name_of_a_file(key):
    with pytest.raises(LedgerError, match="is not a valid key"):
        Ledger("/nowhere", key)


def test_nobody_ends_what_nobody_began(ledger, tmp_path):
    with pytest.raises(LedgerError, match="was never started"):
        ledger.finish()
    os.makedirs(str(tmp_path / "deep" / "done"))
    with pytest.raises(LedgerError, match="was never started"):
        ledger.finish()
    (tmp_path / "deep" / "done" / "event-1.json").write_text("{")
    with pytest.raises(LedgerError, match="not a valid ledger file"):
        ledger.is_done()
