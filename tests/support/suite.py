"""``./run test``: which commands each of its words stands for. ``./run`` has installed what they need."""

import os
import signal
import sys
import time
from collections.abc import Callable, Sequence
from typing import NoReturn

from nanny_ops.lab.guests import lxc
from tests.spec.rows import RECORD
from tests.support import durations, passes, selection
from tests.support.due.command import Refusal, run_due
from tests.support.durations import UNITS
from tests.support.lanes import Lane, Runner, Step
from tests.support.shards import SHARDS, Shard
from tests.support.tiers import REAL
from tests.support.tree import ROOT

SLOW = ("tests/machines", "tests/e2e", "tests/integration")
FAULTS = "tests/integration/faults"
COLLECTION = "ansible/collections/ansible_collections/nanny/ops"
#: Each test has the mark ``quick``, the mark ``shard``, or neither; ``tiers.py`` sets them.
REST = "not quick and not shard"
ROLES = "shard(name='roles')"
#: Ollama calls its makers' servers if it can, so it gets a network with nothing but loopback.
OFFLINE = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")
#: The exit code of an interrupted program.
INTERRUPTED = 130


def images(*names: str) -> Step:
    """Return the step that makes images, by default the usual ones; outside of pytest, which limits a test's time."""
    return Step(("./run", "images", *names), prepares=True)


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
        # Not ./run images, which installs what whole machines need.
        image = Step((sys.executable, "-m", "tests.support.machines.images", "demo"), prepares=True)
        return [[self.quick_units()], [image, self.pytest("quick", *REAL)]]

    def quick(self) -> list[Lane]:
        steps = [self.quick_units()]
        if mirrors := selection.mirrors(selection.uncommitted()):
            steps.append(self.pytest("not (quick or postgres or process or repeat)", *mirrors))
        return [steps]

    def rest(self) -> list[Lane]:
        # Unit tests compute, and beside machines they would get a tenth of a core, so they come first. Tests of
        # machines and agents wait for half of their time, so two of them share a core.
        units = self.pytest(REST, *UNITS, processes=2)
        return [[units, self.collection(), images(), self.pytest(REST, *SLOW, processes=4)]]

    def unit(self) -> list[Lane]:
        return [[self.pytest("not postgres and not process", *UNITS, processes="auto"), self.collection()]]

    def integration(self) -> list[Lane]:
        units = self.pytest("(postgres or process) and not repeat", *UNITS, processes=3)
        return [[images("demo", "machine-13-demo"), units, self.pytest("not repeat", "tests/integration", processes=3)]]

    def e2e(self) -> list[Lane]:
        return [[images("demo", "managers"), self.pytest("not repeat", "tests/e2e", processes=3)]]

    def machines(self) -> list[Lane]:
        return [[images("--all"), self.pytest(f"not repeat and not {ROLES}", "tests/machines", processes=4)]]

    def repeats(self) -> list[Lane]:
        # The seeds in virtual time share nothing, and most of them are in one file.
        faults = self.pytest("repeat", FAULTS, "--dist=load", processes="auto")
        others = self.pytest("repeat", "tests/e2e", "tests/integration", *UNITS, f"--ignore={FAULTS}", processes=4)
        return [[images("demo", "debian-11-demo", "machine-13-demo"), faults, others]]

    def roles(self) -> list[Lane]:
        tests = self.pytest(ROLES, "tests/machines", "tests/integration/control", processes=2)
        return [[images("machine-12", "machine-13"), tests]]

    def rulebook(self) -> list[Lane]:
        return [[self.pytest("", "tests/rulebook")]]

    def ollama(self) -> list[Lane]:
        before = ("env", "NANNY_TEST_MODEL=.cache/ollama-model", *OFFLINE)
        return [[self.pytest("not postgres", "tests/ollama", before=before)]]

    def whole(self) -> list[Lane]:
        """Most of ``./run test full``."""
        units = self.pytest("", *UNITS, processes=3)
        return [[images("--all"), units, self.collection(), self.pytest(f"not {ROLES}", *SLOW, processes=4)]]

    def paths(self) -> list[Lane]:
        """The files and folders among the options."""
        boots = any(folder in word for word in self.options for folder in SLOW)
        prepare = [images("--all")] if boots else []
        return [[*prepare, self.pytest("not repeat")]]

    def shard(self, shard: Shard) -> list[Lane]:
        steps = [images()]
        if shard.images:
            steps.append(images(*shard.images))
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
    "unit": (Plan.unit,),
    "integration": (Plan.integration,),
    "e2e": (Plan.e2e,),
    "machines": (Plan.machines,),
    "repeats": (Plan.repeats,),
    "roles": (Plan.roles,),
    "rulebook": (Plan.rulebook,),
    "ollama": (Plan.ollama,),
    "full": (Plan.whole, Plan.roles, Plan.rulebook, Plan.ollama),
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


def run_parts(word: str, options: Sequence[str], runner: Runner) -> list[str]:
    """Run what a word stands for, and return the word if that failed."""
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
    return [] if all(passed) else [word or "./run test"]


def run_shards(shards: Sequence[Shard], options: Sequence[str], runner: Runner) -> list[str]:
    """Run shards, note those that have passed as a whole, and return the names of those that failed."""
    os.environ["CI"] = "true"  # a skip is then a failure, so that it cannot count as a pass
    failed = []
    for shard in shards:
        print(f"== shard {shard.name}", flush=True)
        commit, began = passes.commit_under_test(), time.monotonic()
        passed = runner.run(Plan(options).shard(shard))
        if runner.interrupted:
            break
        if not passed:
            failed.append(f"shard {shard.name}")
        elif not options and not runner.dry_run:
            passes.note(shard.name, commit + passes.CACHED, time.monotonic() - began)
    return failed


def exit_code_of_due(names: Sequence[str], runner: Runner) -> int:
    """Run the parts that a release still lacks."""
    try:
        passed = run_due(names, runner)
    except Refusal as refusal:
        refuse(str(refusal))
    if runner.interrupted:
        return INTERRUPTED
    return 0 if passed else 1


def run_turn(options: Sequence[str], runner: Runner) -> list[str]:
    """Run the shards that CI takes for this commit."""
    turns = selection.turns(passes.read())
    return run_shards(selection.in_turn(turns, selection.commit_count()), options, runner)


def run_one_shard(words: list[str], runner: Runner) -> list[str]:
    """Run the shard that the first word names."""
    name = words[0] if words else ""
    shard = selection.named(name)
    if shard is None:
        known = ", ".join(f"{number} {one.name}" for number, one in enumerate(SHARDS, 1))
        refuse(f"there is no shard '{name}'; there are: {known}")
    return run_shards([shard], words[1:], runner)


def main(argv: Sequence[str]) -> int:
    """Run the tests, and return the exit code."""
    runner = Runner(dry_run="--dry-run" in argv)
    words = [word for word in argv if word != "--dry-run"]
    word = words.pop(0) if words and not words[0].startswith("-") else ""
    signal.signal(signal.SIGINT, lambda *_: setattr(runner, "interrupted", True))
    if word == "due":
        return exit_code_of_due(words, runner)
    if word == "turn":
        failed = run_turn(words, runner)
    elif word == "shard":
        failed = run_one_shard(words, runner)
    else:
        failed = run_parts(word, words, runner)
    if runner.interrupted:
        return INTERRUPTED
    if failed:
        print(f"Failed: {', '.join(failed)}", flush=True)
        return 1
    if not runner.tested:
        refuse("these options select no test")
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
