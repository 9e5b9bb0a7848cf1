"""The committed table of the last pass of each shard: its commit, its date and its duration."""

from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from tests.support.tree import ROOT, git

TABLE = "tests/passed-shards.tsv"
HEADER = "shard\tcommit\tdate\tseconds"
#: Follows the commit of a run in a tree with uncommitted changes, which proves nothing about that commit.
CHANGED = "+changes"


@dataclass(frozen=True)
class Pass:
    """A run in which a whole shard passed."""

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
    """Return the last pass of each shard that has one, by the shard's name."""
    found = {}
    for line in (root / TABLE).read_text().splitlines()[1:]:
        name, commit, date, seconds = line.split("\t")
        found[name] = Pass(commit, date, int(seconds))
    return found


def note(name: str, commit: str, seconds: float, root: Path = ROOT) -> None:
    """Write down that a shard has passed today."""
    passes = read(root)
    passes[name] = Pass(commit, f"{datetime.now(UTC):%Y-%m-%d}", round(seconds))
    lines = [f"{shard}\t{last.commit}\t{last.date}\t{last.seconds}" for shard, last in sorted(passes.items())]
    (root / TABLE).write_text("\n".join([HEADER, *lines]) + "\n")
