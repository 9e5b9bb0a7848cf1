"""What a change selects: the unit tests that mirror its files, and the shards that are due."""

import hashlib
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from tests.support.durations import Durations
from tests.support.shards import SHARDS, Shard
from tests.support.tree import ROOT

PASSED = ROOT / "tests/passed-shards.tsv"
HEADER = "shard\tpassed at\thash of what it covers"
#: Seconds that CI plans for; it is to end within 55 minutes.
CI_TIME = 52 * 60.0
#: Seconds that are assumed until they are measured: for the stages of every run together, and for a shard.
EVERY_RUN = 35 * 60.0
ONE_SHARD = 12 * 60.0


@dataclass(frozen=True)
class Pass:
    """When a shard last passed, in ISO form, and the hash of what it covered then."""

    at: str = ""
    digest: str = ""


def mirrors(changed: Iterable[str]) -> list[str]:
    """Return the unit tests that mirror changed files; the folder where a file has no mirror."""
    found = set()
    for path in map(Path, changed):
        if path.parts[0] == "nanny_ops" and path.parts[2:]:
            folder = Path("tests/unit", *path.parts[1:-1])
            mirror = folder / f"test_{path.stem}.py"
            found.add(str(mirror if (ROOT / mirror).exists() else folder))
        elif path.parts[:2] == ("tests", "unit") and path.name.startswith("test_"):
            found.add(str(path))
    existing = {name for name in found if (ROOT / name).exists()}
    return sorted(name for name in existing if existing.isdisjoint(map(str, Path(name).parents)))


def uncommitted() -> list[str]:
    """Return the files that differ from the last commit."""
    return _git(ROOT, "diff", "--name-only", "HEAD") + _git(ROOT, "ls-files", "--others", "--exclude-standard")


def named(word: str) -> Shard | None:
    """Return a shard by its name or number."""
    return next((shard for number, shard in enumerate(SHARDS, 1) if word in {shard.name, str(number)}), None)


def in_turn() -> Shard:
    """Return the shard whose turn it is, by the number of commits."""
    return SHARDS[int(_git(ROOT, "rev-list", "--count", "HEAD")[0]) % len(SHARDS)]


def digest_of(shard: Shard, root: Path = ROOT) -> str:
    """Return the hash of the files that a shard covers, as they are now, committed or not."""
    digest = hashlib.sha256()
    for name in sorted(set(_git(root, "ls-files", "--cached", "--others", "--exclude-standard", *shard.paths))):
        if (root / name).is_file():
            digest.update(name.encode() + hashlib.sha256((root / name).read_bytes()).digest())
    return digest.hexdigest()[:16]


def read_passes(table: Path = PASSED) -> dict[str, Pass]:
    """Return the last pass of each shard that has one."""
    rows = [line.split("\t") for line in table.read_text().splitlines()[1:]]
    return {name: Pass(at, digest) for name, at, digest in rows}


def note_pass(shard: Shard, digest: str, table: Path = PASSED) -> None:
    """Write down that a shard has passed, with the hash from before it began."""
    passes = read_passes(table)
    passes[shard.name] = Pass(f"{datetime.now(UTC):%Y-%m-%dT%H:%MZ}", digest)
    lines = [f"{name}\t{last.at}\t{last.digest}" for name, last in sorted(passes.items())]
    table.write_text("\n".join([HEADER, *lines]) + "\n")


def due(passes: Mapping[str, Pass], shards: Sequence[Shard] = SHARDS, root: Path = ROOT) -> list[Shard]:
    """Return the shards whose code has changed since they passed; the one that has waited longest is first."""
    last = {shard: passes.get(shard.name, Pass()) for shard in shards}
    changed = [shard for shard in shards if last[shard].digest != digest_of(shard, root)]
    return sorted(changed, key=lambda shard: last[shard].at)


def fitting(shards: Sequence[Shard], durations: Durations) -> list[Shard]:
    """Return those of the shards that fit into a run of CI, and the first in any case, so that none waits for ever.

    Only recorded durations count, and never the clock: a commit gets the same tests on a slow day.
    """
    every_run = [seconds.wall for name, seconds in durations.stages.items() if not name.startswith("shard ")]
    left = CI_TIME - (sum(every_run) or EVERY_RUN)
    chosen: list[Shard] = []
    for shard in shards:
        recorded = durations.stages.get(f"shard {shard.name}")
        seconds = recorded.wall if recorded else ONE_SHARD
        if seconds <= left or not chosen:
            chosen.append(shard)
            left -= seconds
    return chosen


def _git(root: Path, *words: str) -> list[str]:
    return subprocess.run(["git", *words], cwd=root, capture_output=True, text=True, check=True).stdout.splitlines()
