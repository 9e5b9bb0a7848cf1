"""Installed agent versions: ``PREFIX/versions/NAME`` is an environment, ``PREFIX/current`` the one that starts.

The wheelhouse's installer makes the same layout.
"""

import json
import os
import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from nanny_ops.errors import MachineError, ProgramMissing, ProgramTimeout
from nanny_ops.machine.run import ProcessResult, run
from nanny_ops.machine.system.atomic_file import sync_folder

VERSIONS, CURRENT = "versions", "current"
#: The file that an update writes last into a new version; it identifies the archive.
NOTE = "release.json"
#: Timeout in seconds for querying which package owns a file.
DEADLINE = 20.0
NO_VERSIONS = "This agent was not installed from a wheelhouse, so no second version can be installed."
Run = Callable[..., ProcessResult]


@dataclass(frozen=True)
class Versions:
    """The versions below one prefix."""

    prefix: Path

    def home(self, name: str) -> Path:
        """Return the folder of a version."""
        return self.prefix / VERSIONS / name

    @property
    def current(self) -> str:
        """Return the name of the version that starts next. Raises MachineError."""
        try:
            return Path((self.prefix / CURRENT).readlink()).name
        except OSError as error:
            raise MachineError(f"{self.prefix / CURRENT} names no version: {error.strerror}") from error

    def switch(self, name: str) -> None:
        """Make another version the one that starts next, by one rename.

        Raises MachineError if it is missing, OSError.
        """
        if not (self.home(name) / "bin").is_dir():
            raise MachineError(f"There is no version {name} to switch to.")
        new = self.prefix / f".{CURRENT}.new"
        new.unlink(missing_ok=True)
        new.symlink_to(f"{VERSIONS}/{name}")
        new.rename(self.prefix / CURRENT)
        sync_folder(self.prefix)

    def installed(self) -> dict[str, str]:
        """Map the SHA-256 of each release installed by an update to its version."""
        versions = {}
        for note in sorted((self.prefix / VERSIONS).glob(f"*/{NOTE}")):
            versions[str(read_json(note).get("sha256", ""))] = note.parent.name
        return versions

    def prune(self, keep: set[str]) -> None:
        """Remove every version but these."""
        for path in (self.prefix / VERSIONS).iterdir():
            if path.name not in keep:
                shutil.rmtree(path, ignore_errors=True)


def find(python_prefix: str = sys.prefix) -> Versions | None:
    """Return the versions that this process was started from; None if it was installed another way."""
    home = Path(python_prefix).resolve()
    prefix = home.parent.parent
    return Versions(prefix) if home.parent.name == VERSIONS and (prefix / CURRENT).is_symlink() else None


def running(python_prefix: str = sys.prefix) -> str:
    """Return the name of this process's version."""
    return Path(python_prefix).resolve().name


def replaced(python_prefix: str = sys.prefix) -> bool:
    """Return whether another version than this process's own starts next."""
    versions = find(python_prefix)
    try:
        return versions is not None and versions.current != running(python_prefix)
    except MachineError:  # the link is gone, as while everything is removed
        return False


def update_blocker(python_prefix: str = sys.prefix, run: Run = run) -> str:
    """Return why the agent may not update itself, with the command to use instead; empty if it may."""
    file = Path(python_prefix).resolve() / "pyvenv.cfg"
    if _owns(run, ["dpkg", "-S", str(file)]):
        return (
            "The package nanny-agent owns this installation. Upgrade it with ./run install or a new join command, "
            "or from your own repository: apt install --only-upgrade nanny-agent"
        )
    if _owns(run, ["rpm", "-qf", str(file)]):
        return "The package nanny-agent owns this installation: dnf upgrade nanny-agent"
    return "" if find(python_prefix) is not None else NO_VERSIONS


def read_json(path: Path) -> dict[str, Any]:
    """Return the content of a small JSON file; empty if it is missing or damaged."""
    try:
        content = json.loads(path.read_bytes())
    except (OSError, ValueError):
        return {}
    return content if isinstance(content, dict) else {}


def write(path: Path, content: str) -> None:
    """Write a world-readable file atomically and sync it. Raises OSError."""
    new = path.with_name(f".{path.name}.new")
    with new.open("w") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    new.chmod(0o644)
    new.rename(path)
    sync_folder(path.parent)


def _owns(run: Run, argv: list[str]) -> bool:
    try:
        return run(argv, timeout=DEADLINE).exit_code == 0
    except (ProgramMissing, ProgramTimeout):
        return False
