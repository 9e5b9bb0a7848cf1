"""The code that an interpreter has loaded, with real processes and each awk."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.waiting import until
from tests.unit.patch_scripts.apt_parts import call

pytestmark = pytest.mark.process

#: The first file is the script. It loads all others, except those named "unused".
SOURCES = {
    "python": {
        "a.py": '"""\nimport unused\n"""\nimport b as unused, space.c\nfrom d import (\n    e,\n)\nAPPS = ["d.g.App"]',
        "d/__init__.py": "from . import f",
        **dict.fromkeys(["b.py", "space/c.py", "d/e.py", "d/f.py", "d/g.py", "d/unused.py", "unused.py"], ""),
    },
    "perl": {
        "a": "#!/usr/bin/perl -w\nuse Own::B;\n=head1 USE\n\nuse unused;\n\n=cut\neval { require Own::C };",
        "Own/B.pm": "use parent qw(Own::D);\n__END__\nuse unused;",
        **dict.fromkeys(["Own/C.pm", "Own/D.pm", "unused.pm"], ""),
    },
    "node": {
        "a.js": "require('./b'); require('c')\n// require('./unused')\nimport d from \"./d\"",
        **dict.fromkeys(["b.js", "node_modules/c/package.json", "d/index.js", "unused.js"], ""),
    },
    "ruby": {"a.rb": "require_relative 'lib/b'", "lib/b.rb": "require 'c'", "c.rb": "", "unused.rb": ""},
    "php": {"a.php": "<?php require_once __DIR__ . '/b.php';", "b.php": "", "unused.php": ""},
}


def write(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text + "\n")


def loaded(awk: Path, folder: Path, subject: object, updated: object = "") -> set[str]:
    rows = call(awk, ("loaded_code",), f"printf 'app\\t{subject}\\n' | loaded_code 100 {updated}", folder)
    files = [Path(row.split("\t")[2]) for row in rows]
    return {str(file.relative_to(folder)) for file in files if file.is_relative_to(folder)}


@contextmanager
def running(folder: Path, *argv: str) -> Iterator[int]:
    """Run a program that prints a line and then reads its input."""
    with subprocess.Popen(argv, cwd=folder, env={}, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline()
        yield process.pid


@pytest.mark.safeguard
@pytest.mark.parametrize("language", SOURCES)
def test_imports_are_followed_and_comments_are_not(awk: Path, tmp_path: Path, language: str) -> None:
    files = SOURCES[language]
    write(tmp_path, files)
    assert loaded(awk, tmp_path, tmp_path / next(iter(files))) == {name for name in files if "unused" not in name}


@pytest.mark.safeguard
def test_odd_names_stay_text_and_only_regular_files_are_read(awk: Path, tmp_path: Path) -> None:
    folder = tmp_path / "my $HOME; `app`"
    write(folder, {"a.py": "import pipe, folder, endless, b", "folder.py/x": "", "b.py": "import a"})
    os.mkfifo(folder / "pipe.py")
    (folder / "endless.py").symlink_to("/dev/zero")
    assert loaded(awk, tmp_path, folder / "a.py") == {f"{folder.name}/a.py", f"{folder.name}/b.py"}


@pytest.mark.parametrize("awk", ["mawk"], indirect=True)
def test_application_of_a_python_server_is_found_by_its_argument(awk: Path, tmp_path: Path) -> None:
    write(tmp_path, {"server/__init__.py": "", "server/__main__.py": "print(); open(0).read()", "shop.py": ""})
    with running(tmp_path, sys.executable, "-u", "-m", "server", "-b", ":80", "shop:app") as pid:
        assert loaded(awk, tmp_path, pid) == {"server/__init__.py", "server/__main__.py", "shop.py"}


def test_only_a_file_that_changed_after_the_start_is_newer(awk: Path, tmp_path: Path) -> None:
    write(tmp_path, {"a.pl": 'use Old; use New; $| = 1; print "\\n"; <STDIN>', "m/Old.pm": "1", "m/New.pm": "1"})
    with running(tmp_path, "perl", "-I", "m", "a.pl") as pid:
        now = int(time.time())

        def after_an_update() -> set[str]:
            os.utime(tmp_path / "m/New.pm", (0, 0))  # a package's files keep the time of its build
            return loaded(awk, tmp_path, pid, now + 1000)

        assert loaded(awk, tmp_path, pid, now + 1000) == set()
        assert until(after_an_update, "the changed module") == {"m/New.pm"}
        assert loaded(awk, tmp_path, pid, now - 1000) == set()
