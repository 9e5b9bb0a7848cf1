"""A typed command is told from a script, by real shells on a terminal that has all three streams."""

import os
import pty
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from nanny_ops.cli.terminal import caller

pytestmark = pytest.mark.process
PROGRAM = f"""#!{sys.executable} -S
import runpy, sys
assert sys.stderr.isatty()
found = runpy.run_path({caller.__file__!r})["is_person"]()
with open(sys.argv[0] + ".log", "a") as log:
    print(found, file=log)
"""
PYTHON = shlex.quote(sys.executable)
#: Whether each line counts as typed by a person.
LINES = {
    "ask": True,
    "TEAM=shop ask": True,
    "true && ask | cat": True,
    "admin": True,
    "ask < /dev/null": False,
    "ask & wait": False,
    "answer=$(ask)": False,
    "sh script": False,
    "bash script": False,
    "bash -m script": False,
    "./script": False,
    "./replaced": False,
    "bash replaced": False,
    "sh -c ask": False,
    "bash -c ask": False,
    "bash -c admin": False,
    "bash -c 'cd / && ask'": False,
    "bash -c 'ls; ask'": False,
    "xargs -a /dev/null ask": False,
    "timeout 60 ask": False,
    f"{PYTHON} -Sc 'import subprocess; subprocess.run([\"ask\"])'": False,
    "setsid --wait ask": False,
}


def answers(folder: Path, *argv: str, typed: str = "") -> list[bool]:
    """Start a program as a terminal or sshd does, type into it, and return what each ``ask`` has found."""
    admin = f"#!/bin/sh\n{PYTHON} -IS {caller.__file__} && export {caller.VARIABLE}=1\nsetsid --wait ask\n"
    files = {"ask": PROGRAM, "script": "#!/bin/sh\nask\n", "replaced": "#!/bin/sh\nexec ask\n", "admin": admin}
    for name, text in files.items():
        (folder / name).write_text(text)
        (folder / name).chmod(0o700)
    keyboard, terminal = pty.openpty()
    try:
        os.write(keyboard, typed.encode())
        environ = {"PATH": f"{folder}:{os.defpath}", "HOME": str(folder), "TERM": "dumb", "PS1": ""}
        streams = dict.fromkeys(("stdin", "stdout", "stderr"), terminal)
        subprocess.run(["setsid", "--ctty", *argv], env=environ, cwd=folder, timeout=120, check=True, **streams)
    finally:
        os.close(keyboard)
        os.close(terminal)
    return [word == "True" for word in (folder / "ask.log").read_text().split()]


def test_only_a_command_at_the_prompt_is_a_person(tmp_path: Path) -> None:
    found = answers(tmp_path, "bash", "--norc", "--noediting", typed="\n".join(["true", *LINES, "exit\n"]))
    assert dict(zip(LINES, found, strict=True)) == LINES


def test_a_file_that_the_shell_is_still_reading_is_a_script(tmp_path: Path) -> None:
    assert answers(tmp_path, "dash", typed="ask\n. ./script\nask\nexit\n") == [True, False, True]


def test_a_command_with_a_terminal_of_its_own_is_no_person(tmp_path: Path) -> None:
    assert answers(tmp_path, "ask") == [False]
