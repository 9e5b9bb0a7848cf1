"""``./run test``: which commands each of its words stands for. ``./run`` has installed what they need."""

import os
import signal
import sys
from collections.abc import Callable, Sequence
from typing import NoReturn

from nanny_ops.lab.guests import lxc
from tests.spec.rows import RECORD
from tests.support import durations
from tests.support.due.command import Refusal, run_due
from tests.support.durations import UNITS
from tests.support.lanes import Lane, Runner, Step
from tests.support.mirrors import mirrors, uncommitted
from tests.support.shards import SHARDS, Shard
from tests.support.tiers import REAL
from tests.support.tree import ROOT

SLOW = ("tests/machines", "tests/e2e", "tests/integration")
COLLECTION = "ansible/collections/ansible_collections/nanny/ops"
#: Each test has the mark ``quick``, the mark ``shard``, or neither; ``tiers.py`` sets them.
REST = "not quick and not shard"
ROLES = "shard(name='roles')"
#: Ollama calls its makers' servers if it can, so it gets a network with nothing but loopback.
OFFLINE = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
#: The exit code of an interrupted program.
INTERRUPTED = 130


class Plan:
    """The lanes of each part, with the user's options for pytest."""

    def __init__(self, options: Sequence[str] = ()) -> None:
        self.options = tuple(options)

    def pytest(self, marks: str, *words: str, processes: int | str = 0, before: Sequence[str] = ()) -> Step:
        """Return a call of pytest. A whole run under CI's rules is measured."""
        argv = [*before, sys.executable, "-m", "pytest", "-m", marks, *words]
        if processes:
            argv += ["-n", str(processes)]
        if not self.options and os.environ.get("CI") == "true":
            argv.append(f"--measure={durations.MEASURED}")
        return Step((*argv, *self.options))

    def collection(self) -> Step:
        """Return the collection's own unit tests; from another root, their modules' names would hide Ansible."""
        words = ("--rootdir", COLLECTION, f"{COLLECTION}/tests/unit")
        return Step((sys.executable, "-m", "pytest", *words, *self.options))

    def quick_units(self) -> Step:
        # Each process collects all tests, so more of them gain little.
        return self.pytest("quick", *UNITS, "--maxprocesses=4", processes="auto")

    def first(self) -> list[Lane]:
        """``./run test`` alone."""
        if lxc.missing():
            return [[self.quick_units()]]
        return [[self.quick_units()], [self.pytest("quick", *REAL)]]

    def quick(self) -> list[Lane]:
        steps = [self.quick_units()]
        if paths := mirrors(uncommitted()):
            steps.append(self.pytest("not (quick or postgres or process or repeat)", *paths))
        return [steps]

    def rest(self) -> list[Lane]:
        # Tests of machines and agents wait for half of their time, so two of them share a core. Unit tests only
        # compute, and fill the gaps. With a still lower priority, the programs that they start would time out.
        units = self.pytest(REST, *UNITS, processes=2, before=("nice", "-n", "5"))
        return [[self.pytest(REST, *SLOW, processes=4)], [self.collection(), units]]

    def rulebook(self) -> list[Lane]:
        return [[self.pytest("", "tests/rulebook")]]

    def ollama(self) -> list[Lane]:
        before = ("env", "NANNY_TEST_MODEL=.cache/ollama-model", *OFFLINE)
        return [[self.pytest("not postgres", "tests/ollama", before=before)]]

    def whole(self) -> list[Lane]:
        """Most of ``./run test full``."""
        units = self.pytest("", *UNITS, processes=3)
        slow = self.pytest(f"not {ROLES}", *SLOW, processes=4)
        return [[units, self.collection(), slow, self.pytest(ROLES, *SLOW, processes=2)]]

    def paths(self) -> list[Lane]:
        """The files and folders among the options."""
        return [[self.pytest("not repeat")]]

    def shard(self, shard: Shard) -> list[Lane]:
        steps = []
        if paths := shard.files + shard.repeats:
            steps.append(self.pytest(f"shard(name='{shard.name}')", *paths, processes=shard.processes))
        steps += [Step(("./run", *command.split())) for command in shard.commands]
        return [steps]


#: The word after ``./run test`` -> the parts that it runs, one after the other.
WORDS: dict[str, tuple[Callable[[Plan], list[Lane]], ...]] = {
    "": (Plan.first,),
    "quick": (Plan.quick,),
    "rest": (Plan.rest,),
    "all": (Plan.first, Plan.rest),
    "rulebook": (Plan.rulebook,),
    "ollama": (Plan.ollama,),
    "full": (Plan.whole, Plan.rulebook, Plan.ollama),
}


def refuse(why: str) -> NoReturn:
    print(f"./run test: {why}", file=sys.stderr)
    sys.exit(2)


def left_out() -> str:
    """Return the last lines of ``./run test``."""
    lines = ["Left out:"]
    if missing := lxc.missing():
        lines.append(f"- A real patch and a real rollback: ./run test, as root. {' '.join(missing)}")
    lines.append("- Slow unit tests, and tests with servers, containers or machines: ./run test rest, as root.")
    lines.append("- The shards, such as Molecule, other distributions and Debian 13: ./run test due, as root.")
    return "\n".join(lines)


def run_parts(word: str, options: Sequence[str], runner: Runner) -> bool:
    """Run what a word stands for, and return whether that has passed."""
    if word in WORDS:
        parts = WORDS[word]
    elif (ROOT / durations.file_of(word)).exists():
        parts, options = (Plan.paths,), [word, *options]
    else:
        refuse(f"there is no path or tier '{word}'; './run help' lists the tiers")
    if word == "full":
        os.environ["NANNY_TEST_FULL"] = "true"
    if word in {"", "all", "full"} and not runner.dry_run:
        RECORD.unlink(missing_ok=True)
    passed = [runner.run(part(Plan(options))) for part in parts]
    if word in {"", "quick"}:
        print(f"\n{left_out()}")
    return all(passed)


def run_shard(words: Sequence[str], runner: Runner) -> bool:
    """Run the shard that the first word names, and return whether it has passed."""
    name = words[0] if words else ""
    shards = {shard.name: shard for shard in SHARDS}
    if name not in shards:
        refuse(f"there is no shard '{name}'; there are: {', '.join(shards)}")
    os.environ["CI"] = "true"  # a skip is then a failure, so that it cannot count as a pass
    return runner.run(Plan(words[1:]).shard(shards[name]))


def exit_code_of_due(names: Sequence[str], runner: Runner) -> int:
    """Run the parts that a release still lacks."""
    try:
        passed = run_due(names, runner)
    except Refusal as refusal:
        refuse(str(refusal))
    if runner.interrupted:
        return INTERRUPTED
    return 0 if passed else 1


def main(argv: Sequence[str]) -> int:
    """Run the tests, and return the exit code."""
    runner = Runner(dry_run="--dry-run" in argv)
    words = [word for word in argv if word != "--dry-run"]
    word = words.pop(0) if words and not words[0].startswith("-") else ""
    signal.signal(signal.SIGINT, lambda *_: setattr(runner, "interrupted", True))
    if word == "due":
        return exit_code_of_due(words, runner)
    passed = run_shard(words, runner) if word == "shard" else run_parts(word, words, runner)
    if runner.interrupted:
        return INTERRUPTED
    if not passed:
        print("Failed: ./run test", *argv, flush=True)
        return 1
    if not runner.tested:
        refuse("these options select no test")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
