"""Answer the questions of a search until it ends, and cancel the search if this program can no longer answer."""

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from types import FrameType

import typer

from nanny_ops.cli.operator.patching import patch_wait
from nanny_ops.cli.operator.patching.search_tester import StopSearch, Tester
from nanny_ops.cli.terminal.exit_code import INTERRUPTED, USAGE
from nanny_ops.cli.terminal.table import print_lines
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NannyError, RateLimited, Unavailable, Unreachable
from nanny_ops.protocol.downgrade_run import DowngradeRun, SearchQuestion

#: Seconds between two requests for the state. Polling is used because a test may block for longer than a stream waits.
POLL_SECONDS = 2.0
#: Seconds between attempts to reach the control plane, and their number; together they outlast its restart.
RETRY_SECONDS, RETRIES = 10.0, 30
_STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


@dataclass
class _Interrupts:
    """Turns one stop signal into KeyboardInterrupt, and drops further signals until they are allowed again.

    A closing terminal sends SIGHUP twice, and people press Ctrl-C twice. Neither may interrupt the cancellation.
    """

    are_allowed: bool = True

    def handle(self, _number: int, _frame: FrameType | None) -> None:
        """Handle one signal."""
        if self.are_allowed:
            self.are_allowed = False
            raise KeyboardInterrupt


@dataclass
class Session:
    """Follows one search that was started with ``ask``."""

    client: Client
    order_id: str
    tester: Tester
    _last_reason: str = ""

    def run(self) -> tuple[DowngradeRun, int]:
        """Return the finished search, and the exit code that replaces its own; 0 for none. Raises typer.Exit."""
        with _handled_signals() as interrupts:
            try:
                try:
                    return self._follow(is_answering=True), 0
                finally:  # a closing terminal may end the input first, and send its signal a moment later
                    interrupts.are_allowed = False
            except KeyboardInterrupt:
                reason, code = "Interrupted.", INTERRUPTED
            except StopSearch as error:
                reason, code = error.reason, USAGE if error.is_mistake else 0
            except NannyError as error:
                reason, code = error.message, 0
            except OSError as error:  # the terminal or the pipe was closed
                reason, code = f"{error.strerror}.", INTERRUPTED
            return self._cancel(reason, interrupts), code

    def _follow(self, *, is_answering: bool) -> DowngradeRun:
        while (run := _retried(lambda: self.client.downgrade(self.order_id))).finished_at is None:
            if run.question is not None and is_answering:
                self._last_reason = run.reason
                self._answer(run.question)
                continue
            if run.reason != self._last_reason:
                self._last_reason = run.reason
                _say(run.reason)
            time.sleep(POLL_SECONDS)
        return run

    def _answer(self, question: SearchQuestion) -> None:
        result = self.tester(question)
        try:
            _retried(lambda: self.client.answer_search(self.order_id, question.step, result))
        except Conflict as error:  # the question expired, or somebody answered it in the console
            _say(f"The answer was not used. {error.message}")

    def _cancel(self, reason: str, interrupts: _Interrupts) -> DowngradeRun:
        """Cancel the search, and wait until it has installed the updates again. Raises typer.Exit."""
        _say(f"{reason} Cancelling the search.")
        try:
            self.client.cancel_order(self.order_id)
        except Conflict:
            _say("The search had already ended.")
        except NannyError:
            _say(
                "The search could not be cancelled, so updates may still be downgraded. "
                "It installs them again by itself when its question expires.",
                f"To install them sooner, run 'nanny-ops task cancel {self.order_id}'.",
            )
            raise typer.Exit(patch_wait.UNKNOWN) from None
        else:
            _say("Waiting until all updates are installed again.")
        interrupts.are_allowed = True
        with patch_wait.report_if_interrupted(f"nanny-ops task show {self.order_id}"):
            return self._follow(is_answering=False)


def _retried(request: Callable[[], DowngradeRun]) -> DowngradeRun:
    """Send an idempotent request, and repeat it while the control plane is unavailable. Raises NannyError."""
    for attempt in range(RETRIES):
        try:
            return request()
        except (Unreachable, Unavailable, RateLimited) as error:
            if attempt == 0:
                _say(f"{error.message} Trying again for {RETRIES * RETRY_SECONDS / 60:g} minutes.")
            time.sleep(RETRY_SECONDS)
    return request()


def _say(*lines: str) -> None:
    with suppress(OSError):  # a closed terminal must not prevent the cancellation
        print_lines(lines, err=True)


@contextmanager
def _handled_signals() -> Iterator[_Interrupts]:
    """Handle the stop signals inside the block. A signal that is ignored, as under nohup, stays ignored."""
    interrupts = _Interrupts()
    handled = [number for number in _STOP_SIGNALS if signal.getsignal(number) != signal.SIG_IGN]
    previous = {number: signal.signal(number, interrupts.handle) for number in handled}
    try:
        yield interrupts
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)
