"""``./run molecule``: run scenarios of Molecule one after the other, and end with a table of them.

``./run molecule agent -- --destroy never`` passes what follows ``--`` to ``molecule test``. Another command of Molecule
takes the place of ``test`` by ``--command``: ``./run molecule agent --command converge``.
"""

import argparse
import os
import signal
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NoReturn

from nanny_ops.errors import NannyError, SettingsError
from nanny_ops.lab import systemd_machine
from nanny_ops.lab.child_process import show
from tests.support.molecule.testbed_keeper import OWNER, sweep

ROOT = Path(__file__).parents[3]
FOLDER = ROOT / "molecule"
#: Commands that leave the machines up for inspection, until ``destroy``.
KEEP_MACHINES = ("create", "prepare", "converge", "idempotence", "verify", "side-effect", "login", "list", "check")
COMMANDS = ("test", "destroy", "cleanup", "syntax", "reset", *KEEP_MACHINES)
#: Seconds for a scenario, images that have to be built included.
DEADLINE = 3600.0
#: The exit code of an interrupted program.
INTERRUPTED = 130


@dataclass(frozen=True)
class ScenarioResult:
    """How a scenario ended, and the seconds that it took."""

    name: str
    exit_code: int
    seconds: float

    def __str__(self) -> str:
        """Return its line of the table."""
        status = "passed" if self.exit_code == 0 else f"FAILED ({self.exit_code})"
        return f"{self.name:<24} {status:<12} {self.seconds:7.1f} s"


def names(folder: Path = FOLDER) -> list[str]:
    """Return the available scenarios."""
    return sorted(path.parent.name for path in folder.glob("*/molecule.yml"))


def chosen(wanted: Sequence[str], available: Sequence[str]) -> list[str]:
    """Return the scenarios to run, all where none is named. Raises SettingsError."""
    for name in wanted:
        if name not in available:
            raise SettingsError(f"There is no scenario '{name}'; there is: {', '.join(available)}.")
    return list(wanted or available)


def environment(environ: Mapping[str, str], command: str, options: Sequence[str] = ()) -> dict[str, str]:
    """Return Molecule's environment: paths of programs, and the process whose exit ends the machines."""
    path = f"{Path(sys.executable).parent}:{environ.get('PATH', '/usr/bin:/bin')}"
    own = {"PATH": path, "MOLECULE_PROJECT_DIRECTORY": str(ROOT), "LC_ALL": "C.UTF-8"}
    own["MOLECULE_COMMAND_BORDERS"] = "false"  # which break long lines
    if command not in KEEP_MACHINES and "never" not in options:
        own[OWNER] = str(os.getpid())
    return {**environ, **own}


def play(
    scenarios: Sequence[str], run: Callable[[str], int], clock: Callable[[], float] = time.monotonic
) -> list[ScenarioResult]:
    """Run scenarios in turn, also after one that failed."""
    played = []
    for name in scenarios:
        start_time = clock()
        code = run(name)
        played.append(ScenarioResult(name, code, clock() - start_time))
    return played


def make_runner(command: str, options: Sequence[str], environ: Mapping[str, str]) -> Callable[[str], int]:
    """Return a function that runs a Molecule command on a scenario, and destroys the scenario if interrupted."""
    program = str(Path(sys.executable).parent / "molecule")

    def run(name: str) -> int:
        try:
            return show([program, command, "--scenario-name", name, *options], environ, DEADLINE)
        except KeyboardInterrupt:
            if command == "test":
                show([program, "destroy", "--scenario-name", name], environ, DEADLINE)
            raise

    return run


def _interrupt(*_signal: object) -> NoReturn:
    raise KeyboardInterrupt


def main(argv: Sequence[str] | None = None) -> int:
    """Run the scenarios on the command line, print the table and return the exit code."""
    given = list(sys.argv[1:] if argv is None else argv)
    cut = given.index("--") if "--" in given else len(given)
    about = f"Play scenarios of Molecule: {', '.join(names())}; all of them where none is named."
    parser = argparse.ArgumentParser(prog="./run molecule", description=about)
    parser.add_argument("scenario", nargs="*", help="Which to play.")
    parser.add_argument("--command", choices=COMMANDS, default="test", help="What Molecule is to do; by default test.")
    options = parser.parse_args(given[:cut])
    signal.signal(signal.SIGTERM, _interrupt)
    further = given[cut + 1 :]
    try:
        scenarios = chosen(options.scenario, names())
        environ = environment(os.environ, options.command, further)
        played = play(scenarios, make_runner(options.command, further, environ))
    except NannyError as error:
        print(f"./run molecule: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("\n./run molecule: interrupted.", file=sys.stderr)
        return INTERRUPTED
    finally:
        if not systemd_machine.missing():
            sweep()
    print("", *played, sep="\n", flush=True)
    return max((scenario.exit_code for scenario in played), default=0)


if __name__ == "__main__":
    sys.exit(main())
