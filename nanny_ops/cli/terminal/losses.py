"""The losses of a command on stderr: a person is asked first, and a script is told afterwards."""

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING

from nanny_ops.cli.terminal import caller, exit_code, keyboard
from nanny_ops.cli.terminal.value_format import printable

if TYPE_CHECKING:
    from nanny_ops.protocol.loss import Loss

#: Some scripts cannot be told from a person, and go on after this time.
ANSWER_SECONDS = 30


@dataclass
class Consent:
    """What the caller of the running command has said."""

    #: By ``--yes``, or as the answer to an earlier question.
    is_given: bool = False
    #: By ``--quiet``, which promises cron an empty output.
    is_quiet: bool = False


CONSENT: ContextVar[Consent] = ContextVar("consent")


def agree() -> None:
    """Record a yes, so that the command does not ask twice."""
    CONSENT.get(Consent()).is_given = True


def may_ask() -> bool:
    """Return whether a person is there who has not agreed yet."""
    return not CONSENT.get(Consent()).is_given and caller.is_person() and not keyboard.has_commands()


@contextmanager
def announced(losses: "Sequence[Loss]", *, yes: bool = False) -> Iterator[None]:
    """Surround an act with its losses; unless a person who is asked agrees, the program ends before the act."""
    if any(loss.asks for loss in losses) and not yes and may_ask():
        _ask(losses)
        yield
    else:
        yield
        if not CONSENT.get(Consent()).is_quiet and sys.stderr is not None:  # without one, print takes stdout
            _show(losses)


@contextmanager
def announced_with_copy(describe: "Callable[[bool], Sequence[Loss]]") -> Iterator[None]:
    """Do the same for an act that can be undone. ``describe(True)`` also keeps the copy, and so waits for a yes."""
    shown = describe(False) if may_ask() else []
    if not any(loss.asks for loss in shown):
        with announced(describe(True)):
            yield
        return
    _ask(shown)
    if any(loss.undo for loss in shown) and (kept := describe(True)) != shown:
        print("That has changed meanwhile.", file=sys.stderr)
        _ask(kept)
    yield


def _show(losses: "Sequence[Loss]") -> None:
    from nanny_ops.protocol.logic import losing_acts  # help and lists do without it

    for line in losing_acts.lines(losses):
        print(printable(line), file=sys.stderr)


def _ask(losses: "Sequence[Loss]") -> None:
    _show(losses)
    print(f"If you type nothing for {ANSWER_SECONDS} seconds, it goes on, as for a script.", file=sys.stderr)
    print("Go on? [y/N]: ", end="", file=sys.stderr, flush=True)
    answer = keyboard.read_answer(ANSWER_SECONDS)
    if answer is None:
        print("No answer, so it goes on. In a script, --yes saves this wait.", file=sys.stderr)
    elif answer.strip().lower() not in {"y", "yes"}:
        print("Nothing was changed.", file=sys.stderr)
        raise SystemExit(exit_code.FAILED)
    agree()
