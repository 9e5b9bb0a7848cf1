"""The clone in which the parts run: new and with empty caches at first, and kept while the run goes on."""

import os
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from tests.support.tree import git

#: A link in the working tree to the folder of the clone. Other users than root must be able to reach that folder.
LINK = ".cache/due"
#: The lab's overlays need a disk.
PARENT = Path("/var/tmp")


@dataclass(frozen=True)
class Clone:
    """A folder with the clone itself, its caches, and a log for each part."""

    folder: Path

    @property
    def tree(self) -> Path:
        return self.folder / "tree"

    def log(self, name: str) -> Path:
        return self.folder / f"{name}.log"

    def remove_packages(self) -> None:
        """Remove the Python packages that earlier parts have installed."""
        packages = self.tree / ".venv"
        if packages.exists():
            shutil.rmtree(packages)

    def succeeds(self, command: str, output: IO[str]) -> bool:
        """Run a command of ``./run``. With ``CI``, a skip is a failure, so that it cannot count as a pass."""
        variables = os.environ | {"CI": "true", "XDG_CACHE_HOME": str(self.folder / "cache")}
        argv = ["./run", *command.split()]
        code = subprocess.call(
            argv, cwd=self.tree, env=variables, stdin=subprocess.DEVNULL, stdout=output, stderr=output
        )
        return code == 0


def open_clone(root: Path, commit: str, *, fresh: bool) -> Clone:
    """Return a clone at a commit; the one of the last run, unless that is gone or a fresh one is wanted."""
    link = root / LINK
    if fresh or not (link / "tree/.git").exists():
        remove_clone(root)
        folder = Path(tempfile.mkdtemp(prefix="nanny-due.", dir=PARENT))
        folder.chmod(0o755)
        link.parent.mkdir(exist_ok=True)
        link.symlink_to(folder)
        git(folder, "clone", "--quiet", "--no-checkout", str(root), "tree")
    clone = Clone(link.resolve())
    git(clone.tree, "fetch", "--quiet", str(root), "HEAD")
    git(clone.tree, "checkout", "--quiet", "--force", "--detach", commit)
    return clone


def remove_clone(root: Path) -> None:
    """Remove the clone of the last run, with its caches and logs."""
    link = root / LINK
    if link.is_symlink():
        # A run that was killed may have left a mount there.
        subprocess.run(["rm", "-rf", "--one-file-system", link.resolve()], check=True)
        link.unlink()
