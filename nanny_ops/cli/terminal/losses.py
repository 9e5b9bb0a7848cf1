"""The losses of a command, on stderr after the act. It asks nothing, since released scripts would wait for ever."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING

from nanny_ops.cli.terminal import exit_code
from nanny_ops.cli.terminal.value_format import printable

if TYPE_CHECKING:
    from nanny_ops.protocol.loss import Loss

#: Set by ``--quiet``, which promises cron an empty output.
IS_QUIET: ContextVar[bool] = ContextVar("is_quiet", default=False)
#: Set by the ``--dry-run`` of a command that only names its losses.
IS_DRY_RUN: ContextVar[bool] = ContextVar("is_dry_run", default=False)


@contextmanager
def announced(losses: "Sequence[Loss]") -> Iterator[None]:
    """Surround an act, and print its losses if it succeeds. A dry run prints them and ends before the act."""
    if IS_DRY_RUN.get():
        from nanny_ops.protocol.loss import UNKNOWN  # help and lists do without it

        _show(losses)
        print("This was a dry run; nothing was changed.", file=sys.stderr)
        raise SystemExit(exit_code.FAILED if any(loss.code == UNKNOWN for loss in losses) else exit_code.DONE)
    yield
    if not IS_QUIET.get() and sys.stderr is not None:  # without one, print takes stdout
        _show(losses)


def _show(losses: "Sequence[Loss]") -> None:
    from nanny_ops.protocol.logic import losing_acts  # help and lists do without it

    for line in losing_acts.lines(losses):
        print(printable(line), file=sys.stderr)
