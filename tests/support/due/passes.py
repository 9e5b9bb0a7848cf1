"""The committed table of the last pass of each part of the tests."""

import threading
from dataclasses import astuple, dataclass
from datetime import UTC, datetime
from pathlib import Path

import nanny_ops
from tests.support.tree import git, git_succeeds

TABLE = "tests/passes.tsv"
HEADER = "part\tversion\tcommit\tdate\tseconds"
#: For git: a new line in the table is no change of the tree.
ALL_BUT_TABLE = ("--", ".", f":!{TABLE}")
_WRITING = threading.Lock()


@dataclass(frozen=True)
class Pass:
    """A run in which a whole part passed."""

    version: str
    commit: str
    date: str
    seconds: int

    def counts(self, root: Path) -> bool:
        """Return whether the run has tested this version, at this commit or an earlier one."""
        if self.version != nanny_ops.__version__:
            return False
        return git_succeeds(root, "merge-base", "--is-ancestor", self.commit, "HEAD")

    def changes(self, root: Path) -> str:
        """Return how much has changed since the run, in git's words."""
        return "".join(git(root, "diff", "--shortstat", self.commit, "HEAD", *ALL_BUT_TABLE)).strip() or "no change"


def read(root: Path) -> dict[str, Pass]:
    """Return the last pass of each part that has one, by the part's name."""
    found = {}
    for line in (root / TABLE).read_text().splitlines()[1:]:
        name, version, commit, date, seconds = line.split("\t")
        found[name] = Pass(version, commit, date, int(seconds))
    return found


def note(name: str, commit: str, seconds: float, root: Path) -> None:
    """Write down that a part has passed today."""
    _replace(name, Pass(nanny_ops.__version__, commit, f"{datetime.now(UTC):%Y-%m-%d}", round(seconds)), root)


def forget(name: str, root: Path) -> None:
    """Remove the pass of a part that has failed since."""
    _replace(name, None, root)


def _replace(name: str, new: Pass | None, root: Path) -> None:
    """Parts run side by side, and a run may be killed at any moment."""
    with _WRITING:
        rows = [(part, *astuple(last)) for part, last in {**read(root), name: new}.items() if last]
        draft = root / ".cache/passes.new"
        draft.parent.mkdir(exist_ok=True)
        draft.write_text("\n".join([HEADER, *("\t".join(map(str, row)) for row in sorted(rows))]) + "\n")
        draft.replace(root / TABLE)
