"""A change of this machine: all are shown before the first is made.

Steps are planned from the present state, so a command that is repeated makes only those that are still missing.
"""

import os
import re
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from nanny_ops.cli.terminal import text_input
from nanny_ops.errors import MachineError, NannyError, SettingsError
from nanny_ops.machine.run import run
from nanny_ops.machine.system import atomic_file
from nanny_ops.protocol.agents.join_script import TOKEN_VARIABLE
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text import text_file

#: Seconds for a program; apt may wait two minutes for its lock.
DEADLINE = 600.0
#: Lines of a failed program's output that are shown.
TAIL = 8
#: A shell that ``su`` or ssh has started may lack them.
ADMIN_PATH = "/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"


@dataclass(frozen=True)
class Step:
    """A change, and its description in the imperative."""

    text: str
    make: Callable[[], object]


def environment() -> dict[str, str]:
    """Return the environment for programs, which must not get the line's token."""
    kept = {name: value for name, value in os.environ.items() if name != TOKEN_VARIABLE}
    return kept | {"PATH": f"{kept.get('PATH', os.defpath)}:{ADMIN_PATH}", "LC_ALL": "C.UTF-8"}


def must(*argv: str, more: Mapping[str, str] | None = None) -> str:
    """Run a program with ``more`` variables and return its output. Raises MachineError."""
    done = run(argv, timeout=DEADLINE, env=environment() | dict(more or {}), cwd="/")
    if done.exit_code != 0:
        said = "It timed out." if done.timed_out else tail(done.stderr or done.stdout)
        raise MachineError(f"{Path(argv[0]).name} failed: {said}")
    return done.stdout.decode(errors="replace")


def output_of(*argv: str) -> str:
    """Run a program that answers a question; empty if it fails."""
    try:
        return must(*argv).strip()
    except MachineError:
        return ""


def tail(output: bytes) -> str:
    """Return the last lines of a program's output, without repetitions and control characters."""
    lines = dict.fromkeys(plain(line) for line in output.decode(errors="replace").splitlines() if line.strip())
    return "\n".join(list(lines)[-TAIL:])


def write(path: Path, text: str, mode: int) -> None:
    """Replace a file at once; a new folder may be read by whoever may read the file."""
    path.parent.mkdir(mode=0o755 if mode & 0o004 else 0o700, parents=True, exist_ok=True)
    atomic_file.replace(path, text.encode())
    path.chmod(mode)


def read(path: Path) -> str:
    """Return the text of a file; empty if there is none. Raises SettingsError."""
    content = text_input.read_bytes(path) if path.exists() else b""
    return text_file.plain(content.decode(errors="replace"))


def ask(question: str, alternative: str) -> str:
    """Return the answer to a question. Raises SettingsError without a terminal, naming the option to give."""
    try:
        if sys.stdin.isatty():
            return input(question).strip().lower()
    except EOFError:
        print()
    raise SettingsError(f"There is no terminal to ask on; give {alternative}. Nothing was changed.")


def is_confirmed() -> bool:
    """Ask whether to make the changes. Raises SettingsError."""
    if ask("Make these changes? [y/N]: ", "--yes") in {"y", "yes"}:
        return True
    print("Nothing was changed.")
    return False


def show(heading: str, steps: Sequence[Step]) -> None:
    """List steps below a heading."""
    print(heading, *(f"  - {step.text}" for step in steps), sep="\n", flush=True)


def make(steps: Sequence[Step], advice: str) -> None:
    """Make the steps in order. Raises MachineError at the first that fails, with ``advice`` on how to go on."""
    for number, step in enumerate(steps):
        try:
            step.make()
        except (NannyError, OSError) as error:
            reason = error.message if isinstance(error, NannyError) else f"{error.filename}: {error.strerror}."
            state = f"The steps before it are done ({number} of {len(steps)})." if number else "It was the first step."
            raise MachineError(f"This step failed: {step.text}\n{reason}\n{state} {advice}") from error
        except KeyboardInterrupt:
            print(f"\nStopped at this step: {step.text}\n{advice}", file=sys.stderr)
            raise
        summary = re.split(r";|:\s", step.text, maxsplit=1)[0]
        print(f"[{number + 1}/{len(steps)}] {summary}", flush=True)
