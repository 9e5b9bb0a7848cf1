"""What probes see of a machine: the results of past steps, and a way to request more.

A probe is ordinary sequential code that runs again from its beginning after every step. ``Survey.run`` returns at once;
reading an output that has not arrived raises ``Pending``, and everything requested up to then becomes the next step.
"""

import contextlib
import functools
import hashlib
import json
import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypeVar, cast

from nanny_ops.protocol.diagnosis import CommandResult, DiagnosticCommand, Scope, StepResults, TimelineEntry

Place = Literal["target", "node"]
T = TypeVar("T")
#: Ends a step that has the first reading of a counter, so that the second is some seconds later.
PAUSE = "sleep 2"
MAX_QUESTION = 2000
#: Exit status of a shell for a program that it cannot find.
NOT_FOUND = 127
#: Exceptions that parsing raises for unexpected output; a machine can send anything.
MALFORMED = (ValueError, LookupError, TypeError, AttributeError, ArithmeticError, RecursionError)
UNEXPECTED = "a command gave unexpected output; the steps of this investigation show it"


class Pending(Exception):
    """An output is needed that the next step will deliver."""


class Unchecked(Exception):
    """A probe cannot measure; the message gives the reason."""


class _Files(dict[str, str]):
    """The text of files by their path; a probe that needs an absent one ends as unchecked."""

    def __missing__(self, path: str) -> str:
        raise Unchecked(f"{path} is missing or cannot be read")


@dataclass(frozen=True)
class Output:
    """The result of a command, now or after the next step; every property raises Pending until then."""

    command: str
    received: CommandResult | None

    @property
    def result(self) -> CommandResult:
        """Return the agent's record."""
        if self.received is None:
            raise Pending
        return self.received

    @property
    def missing(self) -> bool:
        """Return whether the program is not installed."""
        return self.result.status == "missing" or self.result.exit_code == NOT_FOUND

    @property
    def timed_out(self) -> bool:
        """Return whether the command was killed at its time limit."""
        return self.result.status == "timeout"

    @property
    def ran(self) -> bool:
        """Return whether the command ran to its end, with any exit status."""
        return self.result.status == "exited" and not self.missing

    @property
    def ok(self) -> bool:
        """Return whether the command succeeded; one that was stopped for too much output did."""
        return self.ran and (self.result.exit_code == 0 or self.result.truncated)

    @property
    def whole(self) -> bool:
        """Return whether all of the output is there; only then does it show that something is absent."""
        return self.missing or (self.ran and not self.result.truncated)

    @property
    def text(self) -> str:
        """Return the output, without a last line that was cut off."""
        return self.result.output.rpartition("\n")[0] if self.result.truncated else self.result.output

    @property
    def lines(self) -> list[str]:
        """Return the lines of the output that are not empty."""
        return [line for line in self.text.split("\n") if line]

    @property
    def failure(self) -> str:
        """Return why the output is unusable."""
        program = _program(self.command)
        if self.missing:
            return self.result.error.rstrip(".") or f"{program} is not installed"
        if self.timed_out:
            return f"{program} timed out"
        if self.result.truncated:
            return f"{program} printed too much to read it all"
        return self.result.error or next(reversed(self.lines), f"{program} printed nothing")

    def require(self, *, any_status: bool = False) -> "Output":
        """Return this output. Raises Unchecked if the command failed."""
        if not (self.ran if any_status else self.ok):
            raise Unchecked(self.failure)
        return self

    def require_whole(self) -> "Output":
        """Return this output, with any exit status. Raises Unchecked if a part of it may be lacking."""
        if not self.whole:
            raise Unchecked(self.failure)
        return self

    def findall(self, expression: str) -> list[Any]:
        """Return all matches of a regular expression in which ``^`` and ``$`` match at each line."""
        return re.findall(expression, self.text, re.MULTILINE)

    def files(self) -> dict[str, str]:
        """Return the output of ``grep -H`` by file name; indexing it with another name raises Unchecked."""
        lines: dict[str, list[str]] = {}
        for path, line in self.findall(r"^(/[^:\n]*):(.*)$"):
            lines.setdefault(path, []).append(line)
        return _Files({path: "\n".join(content) for path, content in lines.items()})

    def json(self) -> Any:
        """Return the JSON value that the output begins with. Raises Unchecked."""
        try:
            return json.JSONDecoder().raw_decode(self.require().text.lstrip())[0]
        except (ValueError, RecursionError):
            raise Unchecked(f"{_program(self.command)} did not print complete JSON") from None


def _program(command: str) -> str:
    return command.split()[2 if command.startswith("timeout ") else 0]


def _lost_in(step: StepResults) -> list[CommandResult]:
    """Return the results that time or load has cost; where no command ran at all, the probes look for the reason."""
    # The agent itself answers for the kept profiles, also of a guest that is stopped.
    reached = {
        one.on for one in step.command_results if one.status == "exited" and not one.command.startswith("profile ")
    }
    return [
        result
        for result in step.command_results
        if result.status == "timeout" or (result.status == "failed" and result.on in reached)
    ]


class Survey:
    """One pass of the probes over the history; in a ``final`` pass nothing is pending, and what is absent failed."""

    def __init__(self, question: str, scope: Scope, history: Sequence[StepResults], *, final: bool = False) -> None:
        #: The question as it was written, since case matters in the path of a URL.
        self.wording = question[:MAX_QUESTION]
        self.question = self.wording.lower().replace("\u2019", "'")
        self.scope = scope
        self.final = final
        self.requests: dict[str, DiagnosticCommand] = {}
        self.needs_pause = False
        #: The subject of the probe that is running.
        self.subject = ""
        #: What could not be checked, as pairs of subject and reason.
        self.gaps: list[tuple[str, str]] = []
        #: Changes that probes have seen, for the timeline; their texts are made printable later.
        self.timeline: list[TimelineEntry] = []
        self.cache: dict[object, object] = {}
        self._results = {result.id: result for step in history for result in step.command_results}
        self._lost = {result.id for step in history for result in _lost_in(step)}
        self._lacked: dict[str, tuple[str, Output]] = {}
        self._excused: set[str] = set()

    def run(self, command: str, on: Place = "target", *, reading: int = 1) -> Output:
        """Request a command, once however many probes need it."""
        on = "target" if self.scope.type == "node" else on
        digest = hashlib.sha256(f"{on} {reading} {command}".encode(errors="replace")).hexdigest()
        key = f"{_program(command)}-{digest[:8]}"
        result = self._results.get(key)
        if result is None and self.final:
            result = CommandResult(id=key, command=command, status="failed", error="the investigation ended first")
        if result is None:
            self.requests.setdefault(key, DiagnosticCommand(id=key, command=command, description=self.subject, on=on))
        if key in self._lost:
            self._lacked.setdefault(key, (self.subject, Output(command, result)))
        return Output(command, result)

    def is_lost(self, output: Output) -> bool:
        """Return whether time or load has cost an output, so that asking for less may succeed."""
        return output.result.id in self._lost

    def excuse(self, output: Output) -> None:
        """Record that a command may well time out: that is its answer, or another one has read the same."""
        self._excused.add(output.result.id)

    @property
    def lacked(self) -> list[tuple[str, Output]]:
        """Return the readings that were lost without an excuse, each with the subject that first needed it."""
        return [entry for key, entry in self._lacked.items() if key not in self._excused]

    def twice(self, command: str, on: Place = "target") -> tuple[Output, Output]:
        """Request a command in two successive steps with a pause between them."""
        first = self.run(command, on)
        if first.received is None:
            self.needs_pause = True
        return first, self.run(command, on, reading=2) if first.received and first.ran else first

    def skip(self, reason: str) -> None:
        """Record that a part of the current subject could not be checked."""
        self.gaps.append((self.subject, reason))

    @contextlib.contextmanager
    def part(self) -> Iterator[None]:
        """Enclose a part of a check: if it cannot be read, that is recorded, and what else was measured remains."""
        try:
            yield
        except Unchecked as error:
            self.skip(str(error))
        except MALFORMED:
            self.skip(UNEXPECTED)

    def mentions(self, words: Iterable[str]) -> int:
        """Return how many of the words begin a word of the question."""
        contained = [word for word in map(str.lower, words) if word and word in self.question]  # cheaper than a search
        return sum(bool(re.search(rf"(?<!\w){re.escape(word)}", self.question)) for word in contained)


def shared(read: Callable[[Survey], T]) -> Callable[[Survey], T]:
    """Cache a function of the survey for one pass."""

    @functools.wraps(read)
    def cached(survey: Survey) -> T:
        if read not in survey.cache:
            survey.cache[read] = read(survey)
        return cast("T", survey.cache[read])

    return cached


def optional(read: Callable[[Survey], T], survey: Survey) -> T | None:
    """Return supporting data, or None where it cannot be read."""
    try:
        return read(survey)
    except (Unchecked, *MALFORMED):
        return None
