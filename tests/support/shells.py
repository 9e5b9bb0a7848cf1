"""The shells and awks that a guest may have. A shell only starts awk, so three pairs cover all of both."""

import atexit
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import pytest

SHELLS = [["busybox", "ash"], ["dash"], ["bash"]]
#: Debian has mawk, Alpine BusyBox's; gawk comes with the Red Hat family, and on Debian with MariaDB and others.
AWK_OF = {"busybox": "busybox", "dash": "mawk", "bash": "gawk"}


@cache
def awk_folder(awk: str) -> Path:
    """Return a folder in which ``awk`` is this program; the test is skipped where that is not installed."""
    program = shutil.which(awk)
    if program is None:
        pytest.skip(f"{awk} is not installed")
    folder = Path(tempfile.mkdtemp(prefix="nanny-awk-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    (folder / "awk").symlink_to(program)
    return folder


def path_for(shell: Sequence[str]) -> str:
    """Return a PATH of the system's programs, with the awk that goes with a shell."""
    return f"{awk_folder(AWK_OF[Path(shell[0]).name])}:/usr/bin:/bin"


@contextmanager
def lent(rootfs: Path, shell: Sequence[str]) -> Iterator[None]:
    """Make a shell and its awk those that a container finds first; they are this machine's, with their libraries."""
    first = rootfs / "usr/local/sbin"
    programs = {"sh": shell[0], "awk": AWK_OF[shell[0]]}
    for name, program in programs.items():
        (first / name).write_text(f'#!/bin/dash\nexec {_copied(rootfs, program, name)} "$@"\n')
        (first / name).chmod(0o755)
    try:
        yield
    finally:
        for name in programs:
            (first / name).unlink()


def _copied(rootfs: Path, program: str, name: str) -> str:
    """Copy a program under a name, which tells BusyBox and bash what to be, and return the words that start it."""
    inside, source = Path("/opt/lent", program), shutil.which(program)
    if source is None:
        pytest.skip(f"{program} is not installed")
    folder = rootfs / inside.relative_to("/")
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(source, folder / name)
    listed = subprocess.run(["ldd", source], capture_output=True, text=True, check=False).stdout
    libraries = [Path(path) for path in re.findall(r"(/\S+) \(0x", listed)]
    for library in libraries:
        shutil.copy(library, folder)
    loader = [f"{inside / one.name} --library-path {inside}" for one in libraries if one.name.startswith("ld-")]
    return " ".join([*loader, str(inside / name)])
