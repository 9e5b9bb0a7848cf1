"""The losses of a command on stderr: a person is asked first, and a script is told afterwards."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING

from nanny_ops.cli.terminal import caller, exit_code
from nanny_ops.cli.terminal.value_format import printable

if TYPE_CHECKING:
    from nanny_ops.protocol.loss import Loss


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
    return not CONSENT.get(Consent()).is_given and caller.is_person()


@contextmanager
def announced(losses: "Sequence[Loss]", *, yes: bool = False) -> Iterator[None]:
    """Surround an act with its losses; unless a person who is asked agrees, the program ends before the act."""
    if any(loss.asks for loss in losses) and not yes and may_ask():
        _show(losses)
        _ask()
        yield
    else:
        yield
        if not CONSENT.get(Consent()).is_quiet and sys.stderr is not None:  # without one, print takes stdout
            _show(losses)


def _show(losses: "Sequence[Loss]") -> None:
    from nanny_ops.protocol.logic import losing_acts  # help and lists do without it

    for line in losing_acts.lines(losses):
        print(printable(line), file=sys.stderr)


def _ask() -> None:
    print("Go on? [y/N]: ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() not in {"y", "yes"}:
        print("Nothing was changed.", file=sys.stderr)
        raise SystemExit(exit_code.FAILED)
    agree()
