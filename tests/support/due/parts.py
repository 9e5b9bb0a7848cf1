"""The parts that must pass on the commit of a release, and whether an earlier pass of a part still holds."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from functools import cache, partial
from pathlib import Path, PurePosixPath

from tests.support.passes import CACHED, CHANGED, TABLE, Pass, read
from tests.support.shards import SHARDS, shard_of
from tests.support.tiers import PROMISES
from tests.support.tree import git, git_succeeds

#: Only the linters and the tests of conventions read these pages.
PAGES = ("CONTRIBUTING.md", "docs/limits.md", "docs/development/")
#: In the message of a mend, this names the parts whose result it can change.
TRAILER = "Touches"


@dataclass(frozen=True)
class Part:
    """Commands of ``./run`` that pass or fail together."""

    name: str
    commands: tuple[str, ...]
    #: The part must get along with the packages that it installs, in a promised time, so nothing runs beside it.
    alone: bool = False
    #: The part has the tests below these paths.
    places: tuple[str, ...] = ()


# The README's two commands.
DEMO = Part("demo", ("demo --once",), alone=True)
QUICK = Part("quick", ("test",), alone=True)
LINT = Part("lint", ("lint",))
REST = Part("rest", ("test rest", "coverage-of-spec"))
PARTS = (
    DEMO,
    QUICK,
    REST,
    *(Part(shard.name, (f"test shard {shard.name}",), places=shard.places) for shard in SHARDS),
    LINT,
    Part("ollama", ("test ollama",), places=("tests/ollama/",)),
)


def touched_by_file(path: str, parts: Collection[Part], root: Path) -> set[Part]:
    """Return the parts whose result a change of a file can change. In doubt, it can."""
    if path == TABLE:
        return set()
    if path.startswith(PAGES):
        return {LINT, QUICK, REST} & set(parts)
    if not _has_only_tests(path, root):
        return set(parts)
    return {part for part in parts if _collects(part, path)}


def _collects(part: Part, path: str) -> bool:
    if part in {LINT, QUICK}:
        return True
    if part == REST:
        return shard_of(path, is_repeat=False) is None or any(test.startswith(path) for test in PROMISES.values())
    return path.startswith(part.places)


def _has_only_tests(path: str, root: Path) -> bool:
    """Return whether a file is a module of tests from which no other module imports."""
    file = PurePosixPath(path)
    if file.parts[0] != "tests" or not file.match("test_*.py"):
        return False
    imported = rf"^ *(from|import) .*\b{file.stem}\b"
    return not git_succeeds(root, "grep", "--quiet", "--extended-regexp", imported, "--", "*.py")


def valid_passes(parts: Sequence[Part], root: Path) -> dict[str, Pass]:
    """Return the recorded passes that no later commit has touched, by the names of their parts."""
    recorded = read(root)
    touched_by = cache(partial(_touched_by_commit, parts=parts, root=root))
    valid = {}
    for part in parts:
        last = recorded.get(part.name)
        if last is None or last.commit.endswith((CHANGED, CACHED)):
            continue
        if not git_succeeds(root, "merge-base", "--is-ancestor", last.commit, "HEAD"):
            continue
        if not any(part in touched_by(commit) for commit in git(root, "rev-list", f"{last.commit}..HEAD")):
            valid[part.name] = last
    return valid


def _touched_by_commit(commit: str, parts: Sequence[Part], root: Path) -> set[Part]:
    """Return the parts whose result a commit can change: as its trailer says, or else as its files do.

    A trailer with a name that is not known counts as none, since it may have meant any part.
    """
    trailers = git(root, "show", "--no-patch", f"--format=%(trailers:key={TRAILER},valueonly)", commit)
    named = set(" ".join(trailers).replace(",", " ").split())
    if named and named <= {part.name for part in parts}:
        return {part for part in parts if part in {LINT, QUICK} or part.name in named}
    touched: set[Part] = set()
    for path in git(root, "diff", "--name-only", "--no-renames", f"{commit}^", commit):
        touched |= touched_by_file(path, parts, root)
        if len(touched) == len(parts):
            break
    return touched
