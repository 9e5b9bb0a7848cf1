"""The parts that must pass on the commit of a release, and whether an earlier pass of a part still holds."""

from collections.abc import Sequence
from dataclasses import dataclass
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


def touches(path: str, part: Part, root: Path) -> bool:
    """Return whether a change of a file can change the result of a part. In doubt, it can."""
    if path == TABLE:
        return False
    if part in {LINT, QUICK}:
        return True
    if path.startswith(PAGES):
        return part == REST
    if not _has_only_tests(path, root):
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
    touched_since: dict[str, set[Part]] = {}
    valid = {}
    for part in parts:
        last = recorded.get(part.name)
        if last is None or last.commit.endswith((CHANGED, CACHED)):
            continue
        if last.commit not in touched_since:
            touched_since[last.commit] = _touched_since(last.commit, parts, root)
        if part not in touched_since[last.commit]:
            valid[part.name] = last
    return valid


def _touched_since(commit: str, parts: Sequence[Part], root: Path) -> set[Part]:
    if not git_succeeds(root, "merge-base", "--is-ancestor", commit, "HEAD"):
        return set(parts)
    touched: set[Part] = set()
    for later in git(root, "rev-list", f"{commit}..HEAD"):
        touched |= _touched_by(later, set(parts) - touched, {part.name for part in parts}, root)
    return touched


def _touched_by(commit: str, parts: set[Part], known: set[str], root: Path) -> set[Part]:
    """Return the parts whose result a commit can change: as its trailer says, or else as its files do.

    A trailer with a name that is not known counts as none, since it may have meant any part.
    """
    trailers = git(root, "show", "--no-patch", f"--format=%(trailers:key={TRAILER},valueonly)", commit)
    named = set(" ".join(trailers).replace(",", " ").split())
    if named and named <= known:
        return {part for part in parts if part in {LINT, QUICK} or part.name in named}
    changed = git(root, "diff", "--name-only", "--no-renames", f"{commit}^", commit)
    return {part for part in parts if any(touches(path, part, root) for path in changed)}
