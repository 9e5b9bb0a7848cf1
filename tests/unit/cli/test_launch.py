"""The installed programs name a missing extra, and end quietly when nobody reads their output."""

import os
import subprocess
import sys

import pytest

from tests.unit.cli.test_missing_extra import hidden, run


@pytest.mark.parametrize(("program", "extra"), [("operator", "cli"), ("node", "agent"), ("helper", "agent")])
def test_a_program_without_its_extra_names_it(program: str, extra: str) -> None:
    done = run(hidden("annotated-types"), program, "--help")
    assert done.returncode == 2
    assert f"pip install 'nanny-ops[{extra}]'" in done.stderr


@pytest.mark.parametrize(("size", "exit_code"), [(1, 0), (100_000, 1)])
@pytest.mark.parametrize(("program", "work"), [("operator", "app"), ("node", "_run")])
def test_a_closed_pipe_prints_no_error(program: str, work: str, size: int, exit_code: int) -> None:
    code = f"""
from nanny_ops.cli import launch
from nanny_ops.cli.{program} import main
main.{work} = lambda *_: print("x" * {size})
launch.{program}()
"""
    reading, writing = os.pipe()
    os.close(reading)
    with os.fdopen(writing, "w") as closed:
        done = subprocess.run(
            [sys.executable, "-E", "-c", code], stdout=closed, stderr=subprocess.PIPE, check=False, timeout=60
        )
    assert (done.returncode, done.stderr) == (exit_code, b"")
