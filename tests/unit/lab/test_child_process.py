"""Children say what they said, end when told, and are missed when they end by themselves."""

import os
import sys
from pathlib import Path

import pytest

from nanny_ops.errors import MachineError, ProgramTimeout
from nanny_ops.lab.child_process import nursery, show

pytestmark = pytest.mark.process
PYTHON = [sys.executable, "-uc"]


def test_a_child_is_awaited_and_ended(tmp_path: Path) -> None:
    with nursery(tmp_path) as children:
        child = children.start("one", [*PYTHON, "import time; print('it is ready'); time.sleep(60)"], os.environ)
        assert child.await_line("ready", 60) == "it is ready"
        children.check()
    assert not child.running


def test_a_child_that_ignores_the_request_is_killed(tmp_path: Path) -> None:
    stubborn = "import signal,time; signal.signal(15, signal.SIG_IGN); print('up'); time.sleep(60)"
    with nursery(tmp_path) as children:
        child = children.start("one", [*PYTHON, stubborn], os.environ)
        child.await_line("up", 60)
        child.end(grace=0.2)
        assert not child.running


def test_failures_name_the_program_and_what_it_said(tmp_path: Path) -> None:
    with nursery(tmp_path) as children:
        failing = children.start("bad", [*PYTHON, "import sys; print('no such thing'); sys.exit(3)"], os.environ)
        with pytest.raises(MachineError, match=r"bad failed.*\nno such thing"):
            failing.await_end(60)
        with pytest.raises(MachineError, match="bad ended early"):
            failing.await_line("never", 60)
        with pytest.raises(MachineError, match=r"bad has ended.*\nno such thing"):
            children.check()
        children.forget(failing)
        slow = children.start("slow", [*PYTHON, "import time; print('still loading'); time.sleep(60)"], os.environ)
        slow.await_line("loading", 60)
        # The log itself is gone by the time that somebody reads the error.
        with pytest.raises(ProgramTimeout, match=r"slow did not get ready.*\nstill loading$"):
            slow.await_line("never", 0.2)
        with pytest.raises(ProgramTimeout, match=r"slow did not end.*\nstill loading$"):
            slow.await_end(0.2)
        assert children.last_words().endswith("slow still runs. The end of its output:\nstill loading")
    with pytest.raises(ProgramTimeout, match="did not end"):
        show([*PYTHON, "import time; time.sleep(60)"], os.environ, 0.2)


def test_input_comes_from_a_file(tmp_path: Path) -> None:
    (tmp_path / "in").write_text("secret\n")
    with nursery(tmp_path) as children:
        child = children.start("reads", [*PYTHON, "print(input()[::-1])"], os.environ, tmp_path / "in")
        assert child.await_line("terces", 60)
    assert show([*PYTHON, "raise SystemExit(4)"], os.environ, 10) == 4
