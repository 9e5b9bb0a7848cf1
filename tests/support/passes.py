"""The committed table of the last pass of each part of the tests, such as a shard: commit, date and duration."""

import fcntl
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from tests.support.tree import ROOT, git

TABLE = "tests/passes.tsv"
HEADER = "part\tcommit\tdate\tseconds"
#: Follows the commit of a run in a tree with uncommitted changes, which proves nothing about that commit.
CHANGED = "+changes"
#: Follows the commit of a shard that ran by itself. Cached images would hide that one can no longer be made.
CACHED = "+cache"


@dataclass(frozen=True)
class Pass:
    """A run in which a whole part passed."""

    commit: str
    date: str
    seconds: int


def commit_under_test(root: Path = ROOT) -> str:
    """Return the commit that a run in this tree tests. A new line in the table of passes is no change."""
    commit = git(root, "rev-parse", "HEAD")[0][:8]
    if git(root, "status", "--porcelain", "--", ".", f":!{TABLE}"):
        return commit + CHANGED
    return commit


def read(root: Path = ROOT) -> dict[str, Pass]:
    """Return the last pass of each part that has one, by the part's name."""
    found = {}
    for line in (root / TABLE).read_text().splitlines()[1:]:
        name, commit, date, seconds = line.split("\t")
        found[name] = Pass(commit, date, int(seconds))
    return found


def note(name: str, commit: str, seconds: float, root: Path = ROOT) -> None:
    """Write down that a part has passed today. Parts run side by side, and a run may be killed at any moment."""
    (root / ".cache").mkdir(exist_ok=True)
    with (root / ".cache/passes.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        passes = read(root)
        passes[name] = Pass(commit, f"{datetime.now(UTC):%Y-%m-%d}", round(seconds))
        lines = [f"{part}\t{last.commit}\t{last.date}\t{last.seconds}" for part, last in sorted(passes.items())]
        new = root / ".cache/passes.new"
        new.write_text("\n".join([HEADER, *lines]) + "\n")
        new.replace(root / TABLE)
