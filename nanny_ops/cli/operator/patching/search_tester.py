"""The two tests of a search that run at the admin's end: a command (``--run``) and a prompt (``--ask``)."""

import sys
from collections.abc import Callable
from dataclasses import dataclass

import typer

from nanny_ops.cli.terminal.table import print_lines
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.downgrade_run import SearchQuestion, TestResult
from nanny_ops.protocol.text import duration as durations

#: Returns the result of one test. Raises StopSearch.
Tester = Callable[[SearchQuestion], TestResult]
#: The exit codes that are special to ``git bisect run``, and those of a shell that cannot start a command.
SKIP, FIRST_FATAL, NOT_EXECUTABLE, NOT_FOUND = 125, 128, 126, 127
#: The number of lines that are shown from the end of each output stream of the command.
SHOWN_LINES = 5
_ANSWERS: dict[str, TestResult] = {
    **dict.fromkeys(("w", "works", "it works"), "works"),
    **dict.fromkeys(("f", "fails", "still fails", "it still fails"), "fails"),
    **dict.fromkeys(("s", "skip"), "unclear"),
}


class StopSearch(Exception):
    """The test cannot continue, so the search must be cancelled. ``is_mistake`` marks an error in the command line."""

    def __init__(self, reason: str, *, is_mistake: bool = False) -> None:
        super().__init__(reason)
        self.reason, self.is_mistake = reason, is_mistake


@dataclass(frozen=True)
class CommandTester:
    """Runs a shell command on this machine, and reads its exit code as ``git bisect run`` does."""

    command: str
    seconds: int

    def __call__(self, question: SearchQuestion) -> TestResult:
        """Run the command once. Raises StopSearch."""
        from nanny_ops.machine.run import run  # only --run needs it, and every patch command would load it

        print_lines([f"Test {question.step}: running the command."], err=True)
        done = run(["/bin/sh", "-c", self.command], timeout=self.seconds)
        for output in (done.stdout, done.stderr):
            print_lines(output.decode(errors="replace").splitlines()[-SHOWN_LINES:], indent=2, err=True)
        if done.timed_out or done.exit_code is None:
            limit = durations.describe(self.seconds)
            advice = "If a hang is the failure, give the command a shorter time limit of its own."
            print_lines([f"The command did not finish within {limit} (--run-timeout). {advice}"], err=True)
            return "unclear"
        result = _result_of(done.exit_code, is_first=question.step == 1)
        print_lines([f"The command exited with {done.exit_code}."], err=True)
        return result


def _result_of(code: int, *, is_first: bool) -> TestResult:
    if code < 0:
        raise StopSearch(f"The command was ended by signal {-code}.")
    if code >= FIRST_FATAL:
        raise StopSearch(f"The command exited with {code}; an exit code of {FIRST_FATAL} or more cancels the search.")
    # The first test is expected to fail, so a misspelt command would otherwise pass for the failure.
    if is_first and code in (NOT_EXECUTABLE, NOT_FOUND):
        problem = "was not found" if code == NOT_FOUND else "is not executable"
        reason = f"The command of --run {problem} (exit code {code}). It runs on this machine, not in the guest."
        raise StopSearch(reason, is_mistake=True)
    return "works" if code == 0 else "unclear" if code == SKIP else "fails"


def ask_admin(question: SearchQuestion) -> TestResult:
    """Ask for the result at the terminal until the answer is valid. Raises StopSearch at the end of the input."""
    print_lines([f"Test {question.step}: {question.text}"], err=True)
    while True:
        typer.echo("[w]orks, still [f]ails, or [s]kip? ", nl=False, err=True)
        if not (line := sys.stdin.readline()):
            typer.echo(err=True)
            raise StopSearch("The input ended without an answer.")
        if result := _ANSWERS.get(line.strip().lower()):
            return result
        typer.echo("Type w, f or s. Ctrl-C cancels the search.", err=True)


def has_terminal() -> bool:
    """Return whether a person can answer."""
    return sys.stdin is not None and sys.stdin.isatty()


def choose(*, search: bool, has_probes: bool, command: str | None, seconds: int, ask: bool) -> Tester | None:
    """Return the test that the options select; None if the control plane tests. Raises SettingsError."""
    if command is None and not ask:
        return None
    given = [
        name for name, is_set in (("--run", command is not None), ("--ask", ask), ("--probe", has_probes)) if is_set
    ]
    if not search:
        raise SettingsError(f"{given[0]} is the test of a search; add --search.")
    if len(given) > 1:
        raise SettingsError(f"A search uses one kind of test; give either {given[0]} or {given[1]}.")
    if command is None:
        return ask_admin
    if not command.strip():  # the shell would exit with 0, as for a script whose variable is empty
        raise SettingsError("--run needs a command, such as --run './test-shop.sh'.")
    return CommandTester(command, seconds)
