"""``uses.sh`` on this machine's own dpkg database, which it only reads."""

import os
import subprocess
from pathlib import Path

import pytest

from nanny_ops.machine.procedure.health import uses
from nanny_ops.machine.procedure.target_query import QueryResult
from tests.support.processes import TIME_LIMIT
from tests.support.programs import need_program


def ask(packages: list[str], programs: Path, user: str = "job=/usr/bin/dpkg") -> QueryResult:
    need_program("dpkg-query")
    environment = {"PATH": f"{programs}:{os.environ['PATH']}"}
    argv = uses.query(packages, user).argv
    done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=TIME_LIMIT, check=False)
    return QueryResult(code=done.returncode, output=done.stdout)


def test_it_answers_for_the_given_packages_however_old_their_files_are(tmp_path: Path) -> None:
    answer = ask(["dpkg", "libc6:amd64", "tar-doc"], tmp_path)
    assert (answer.code, {use.package for use in uses.read(answer)}) == (0, {"dpkg", "libc6"})


def test_too_many_names_ask_for_all_packages(tmp_path: Path) -> None:
    answer = ask([f"package{number}" for number in range(3000)], tmp_path)
    assert {"dpkg", "tar"} <= {use.package for use in uses.read(answer)}


@pytest.mark.parametrize("program", ["dpkg-query", "gzip"])
def test_a_failed_reading_is_not_an_empty_one(tmp_path: Path, program: str) -> None:
    (tmp_path / program).symlink_to("/bin/false")
    assert ask(["dpkg"], tmp_path).code != 0


@pytest.mark.parametrize(
    ("program", "text", "is_complete"),
    [
        ("find", "exit 1", True),  # a file has vanished
        ("find", "exec yes /srv/shop/missing.py", True),  # more files than are read
        ("find", "exec sleep 60", False),
        ("timeout", '[ "$2" != awk ] || exit 124', False),
    ],
)
def test_a_search_that_times_out_leaves_the_answer_incomplete(
    tmp_path: Path, program: str, text: str, is_complete: bool
) -> None:
    for name, body in {program: text, "systemctl": "echo ExecStart=/usr/bin/dpkg"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{body}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "grep").write_text(
        f'#!/bin/sh\nif [ "$1" = -R ]; then echo "root /srv/shop;"; else exec {need_program("grep")} "$@"; fi\n'
    )
    (tmp_path / "grep").chmod(0o755)
    answer = ask(["dpkg"], tmp_path, "nginx.service")
    assert (answer.code, uses.is_complete(answer)) == (0, is_complete)
