"""Run this checkout as a user without privileges, also if the tests are root's and lie in root's home."""

import compileall
import os
import shutil
import stat
import subprocess
import sys
import sysconfig
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.lab.guests.simulated import NOBODY
from tests.support.tree import ROOT


@dataclass(frozen=True)
class OrdinaryUser:
    """The words that make a call this user's, the user's Python, and an empty folder for temporary files."""

    prefix: list[str]
    python: str
    tmp: Path


def make(folder: Path) -> OrdinaryUser:
    """Return the present user, or nobody in root's place, with a new home; all may enter the parent of ``folder``."""
    home, tmp = folder / "home", folder / "tmp"
    home.mkdir()
    tmp.mkdir()
    clean = ["env", "-i", "-C", str(home), "PATH=/usr/bin:/bin", "LANG=C.UTF-8", f"HOME={home}", f"TMPDIR={tmp}"]
    if os.geteuid() != 0:
        return OrdinaryUser(clean, sys.executable, tmp)
    for own in (folder, home, tmp):
        os.chown(own, NOBODY, NOBODY)
    compileall.compile_dir(ROOT / "nanny_ops", quiet=1)  # nobody cannot store bytecode there, as an owner would
    drop = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
    return OrdinaryUser([*drop, *clean], str(_environment(folder)), tmp)


def _environment(folder: Path) -> Path:
    """Make a virtual environment with the packages of this one; what only root can reach is copied."""
    base = Path(sys.executable).resolve()
    if not _is_public(base):
        base = Path(f"/usr/bin/python{sysconfig.get_python_version()}")
        assert base.exists(), f"only root can run {sys.executable}; install {base}, or make .venv with Debian's Python"
    subprocess.run([base, "-m", "venv", "--without-pip", folder / "venv"], check=True)
    packages, source = Path(sysconfig.get_path("purelib")), ROOT
    if not _is_public(packages):
        packages = shutil.copytree(packages, folder / "packages", copy_function=_link_or_copy)
    if not _is_public(source):
        source = folder / "source"
        for name in ("nanny_ops", "ansible", "playbooks"):
            shutil.copytree(ROOT / name, source / name, symlinks=True, copy_function=_link_or_copy)
    (own,) = folder.glob("venv/lib/*/site-packages")
    (own / "checkout.pth").write_text(f"{source}\n{packages}\n")
    python, command = folder / "venv/bin/python", folder / "venv/bin/nanny-ops"
    command.write_text(f"#!{python}\n{Path(sys.executable).with_name(command.name).read_text()}")
    command.chmod(0o755)
    return python


def _is_public(path: Path) -> bool:
    return all(part.stat().st_mode & stat.S_IXOTH for part in (path, *path.parents))


def _link_or_copy(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:  # another file system
        shutil.copy2(source, target)
