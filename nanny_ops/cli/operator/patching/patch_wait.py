"""The exit codes of a patch of named targets, with one code for each class of outcome."""

from collections.abc import Iterator
from contextlib import contextmanager

import typer

from nanny_ops.cli.operator.support.choice import FAILING
from nanny_ops.cli.terminal.exit_code import DONE, INTERRUPTED
from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.errors import NannyError
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.verdict import TargetVerdict

#: In order of urgency: a run exits with the highest code of its targets.
NOT_STARTED, REFUSED, CANCELLED, PARTIAL, ROLLED_BACK, FAILED, TIMED_OUT, UNKNOWN, DAMAGED = range(10, 19)
#: All outcomes are good, but the run needs attention, or ``--fail-on warning`` has found a warning.
WARNED = 9
_LEVELS = {"degraded": DAMAGED, "unknown": UNKNOWN, "failed": FAILED, "warning": WARNED}
_OUTCOMES = {
    DONE: "ok nothing_to_do",
    NOT_STARTED: "blocked expired unprotected target_stopped target_unknown no_proxmox no_guest_agent not_rehearsed",
    REFUSED: "refused unsupported script_unknown checksum_mismatch interpreter_missing signature_missing "
    "signature_invalid signature_unchecked earlier_failure",
    CANCELLED: "cancelled",
    PARTIAL: "partial",
    ROLLED_BACK: "rolled_back rehearsal_failed",
    TIMED_OUT: "timed_out",
    UNKNOWN: "unknown target_lost",
    DAMAGED: "unhealthy rollback_failed quarantined",
}
#: Every other outcome is FAILED.
CODES = {outcome: code for code, outcomes in _OUTCOMES.items() for outcome in outcomes.split()}


def code_of(ended: PatchOperation) -> int:
    """Return the exit code of an order; one that expired after its start may have changed its target."""
    if has_failed_updates(ended):
        return PARTIAL
    return UNKNOWN if ended.outcome == "expired" and ended.started_at else CODES.get(ended.outcome or "unknown", FAILED)


def has_failed_updates(ended: PatchOperation) -> bool:
    """Return whether an order has a good outcome, although the update of an image or an application has failed."""
    return CODES.get(ended.outcome or "") == DONE and ended.report is not None and bool(ended.report.failed_updates())


def code_by_verdict(verdict: TargetVerdict | None, fail_on: str) -> int:
    """Return the exit code that ``--fail-on`` gives a target; without a verdict it is unknown."""
    if not fail_on:
        return DONE
    if verdict is None:
        return UNKNOWN
    return _LEVELS[verdict.level] if verdict.level in FAILING[fail_on] else DONE


@contextmanager
def report_if_interrupted(command: str) -> Iterator[None]:
    """Report that an order keeps running if the wait for it ends early; ``command`` shows how it goes on."""
    try:
        yield
    except KeyboardInterrupt:
        typer.echo(f"The task keeps running; see '{command}'.", err=True)
        raise typer.Exit(INTERRUPTED) from None
    except NannyError as error:
        typer.echo(f"{printable(error.message)} The result is unknown; see '{command}'.", err=True)
        raise typer.Exit(UNKNOWN) from None
