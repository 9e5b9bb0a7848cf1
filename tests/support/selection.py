"""Which tests a run takes: the unit tests that mirror changed files, and the shards of CI."""

import math
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from tests.support.passes import Pass
from tests.support.shards import SHARDS, Shard
from tests.support.tree import ROOT, git

#: Seconds up to which short shards share a turn.
ROOM = 12 * 60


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
    return git(ROOT, "diff", "--name-only", "HEAD") + git(ROOT, "ls-files", "--others", "--exclude-standard")


def named(word: str) -> Shard | None:
    """Return a shard by its name or number."""
    return next((shard for number, shard in enumerate(SHARDS, 1) if word in {shard.name, str(number)}), None)


def turns(passes: Mapping[str, Pass], shards: Sequence[Shard] = SHARDS) -> list[list[Shard]]:
    """Divide the shards into turns. One that is long, or has never passed, is a turn by itself.

    Only recorded durations count, so a commit gets the same tests on a slow day.
    """
    seconds = {shard: passes[shard.name].seconds if shard.name in passes else math.inf for shard in shards}
    found: list[list[Shard]] = []
    for shard in shards:
        for turn in found:
            if sum(seconds[one] for one in (*turn, shard)) <= ROOM:
                turn.append(shard)
                break
        else:
            found.append([shard])
    return found


def in_turn(all_turns: Sequence[list[Shard]], commits: int) -> list[Shard]:
    """Return the turn of a commit. The length of its history decides, since CI can write nothing back."""
    return all_turns[commits % len(all_turns)]


def commit_count() -> int:
    """Return the number of commits up to this one."""
    return int(git(ROOT, "rev-list", "--count", "HEAD")[0])
