"""Run several programs inside a target in one call, since each ``pct`` call costs a second of CPU.

A POSIX sh script runs them in turn, each with its own time limit and maximum output. A random mark delimits each
output, so that no program can forge one. If the arguments or outputs are too large for one call, several are made.
"""

import os
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import ClassVar, Literal, Protocol

from nanny_ops.errors import MachineError
from nanny_ops.machine.run import ProcessResult
from nanny_ops.protocol.text.redaction import MAX_LINE, masked

#: Arguments: the mark, then for each program its time limit in seconds, maximum output in bytes, stream to return (1 or
#: 2), number of arguments, and the arguments. Excess output is read and discarded, so that the program does not get
#: SIGPIPE; a child that keeps the output open gets 4 s more than the program. After the time limit, the process group
#: of ``timeout`` is killed, since a child that ignores SIGTERM can outlive it.
SCRIPT = """
mark=$1 number=0
shift
exec 3>&1
while [ $# -gt 3 ]; do
    seconds=$1 max_output=$2 stream=$3 count=$4 words= at=0
    shift 4
    while [ "$at" -lt "$count" ]; do
        at=$((at + 1))
        words="$words \\"\\${$at}\\""
    done
    if [ "$stream" = 1 ]; then words="$words 2>/dev/null"; else words="$words 2>&1 >/dev/null"; fi
    printf '\\n%s %s\\n' "$mark" "$number"
    code=$({ {
        eval "exec timeout -k 2 $seconds $words" 3>&- 4>&- </dev/null &
        wait "$!" 2>/dev/null
        code=$?
        case $code in 124 | 137) kill -9 "-$!" 2>/dev/null ;; esac
        echo "$code" >&4
    } | {
        timeout "$((seconds + 4))" head -c "$max_output"
        timeout "$((seconds + 4))" cat >/dev/null
    } >&3 4>&-; } 4>&1)
    printf '\\n%s %s %s\\n' "$mark" "$number" "$code"
    shift "$count"
    number=$((number + 1))
done
"""
#: Default maximum output of a program in bytes.
MAX_OUTPUT = 4096
#: Extra seconds for each program, to end it after its time limit.
MARGIN = 6
#: Maximum size of the outputs of a call in bytes; see :data:`nanny_ops.machine.targets.target.COMMAND_CAP`.
MAX_RESULTS = 1072 * 1024
#: Exit code of ``timeout`` when the time limit was reached.
_TIMEOUT_EXIT = 124


class Commands(Protocol):
    """As much of a ``Target`` as queries need."""

    max_arguments: ClassVar[int]

    def command(self, argv: Sequence[str], seconds: float, /) -> ProcessResult:
        """Run a short command in the target. Raises MachineError."""


@dataclass(frozen=True, kw_only=True)
class Query:
    """A program to run in the target, its time limit, the stream to return, and its maximum size in bytes."""

    argv: Sequence[str]
    seconds: int
    stream: Literal["stdout", "stderr"] = "stdout"
    max_output: int = MAX_OUTPUT


@dataclass(frozen=True, kw_only=True)
class QueryResult:
    """Output and exit code of a program; if the code is None, ``output`` is the reason."""

    code: int | None
    output: str
    timed_out: bool = False
    complete: bool = True


def run_queries(target: Commands, queries: Sequence[Query], mark: Callable[[], str] | None = None) -> list[QueryResult]:
    """Run all queries and return their results in the same order."""
    results: list[QueryResult] = []
    for some in _batches(queries, target.max_arguments):
        results += _run_batch(target, some, mark() if mark else f"nanny-{os.urandom(8).hex()}")
    return results


def _batches(queries: Sequence[Query], max_arguments: int) -> Iterator[Sequence[Query]]:
    """Divide queries into calls of limited size."""
    some, words, answers = list[Query](), 0, 0
    for query in queries:
        length = sum(len(argument.encode()) + 1 for argument in query.argv)
        if some and (words + length > max_arguments or answers + query.max_output > MAX_RESULTS):
            yield some
            some, words, answers = [], 0, 0
        some.append(query)
        words, answers = words + length, answers + query.max_output
    if some:
        yield some


def _run_batch(target: Commands, queries: Sequence[Query], mark: str) -> list[QueryResult]:
    words = [mark]
    for query in queries:
        stream = "1" if query.stream == "stdout" else "2"
        words += [str(query.seconds), str(query.max_output), stream, str(len(query.argv)), *query.argv]
    seconds = sum(query.seconds + MARGIN for query in queries)
    try:
        result = target.command(["sh", "-c", SCRIPT, "sh", *words], seconds)
    except MachineError as error:
        return [QueryResult(code=None, output=error.message) for _ in queries]
    reason = masked(result.stderr[:MAX_LINE]).decode("utf-8", "replace").strip()[:200]
    return [_parse_result(result.stdout, mark, number, query, reason) for number, query in enumerate(queries)]


def _parse_result(stdout: bytes, mark: str, number: int, query: Query, reason: str) -> QueryResult:
    head, tail = f"\n{mark} {number}\n".encode(), f"\n{mark} {number} ".encode()
    _, marker, rest = stdout.partition(head)
    output, ended, code = rest.partition(tail)
    code = code.partition(b"\n")[0]
    if not ended or not code.isdigit():
        return QueryResult(code=None, output=reason or "No answer was received.", timed_out=bool(marker))
    text, complete = output.decode("utf-8", "replace"), len(output) < query.max_output
    return QueryResult(code=int(code), output=text, timed_out=int(code) == _TIMEOUT_EXIT, complete=complete)
