"""``patch run --wait``: wait for the end without live output, with an exit code for each class of outcome."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

import typer

from nanny_ops.cli.operator.patching.patch_batch import display_name, show_batch
from nanny_ops.cli.operator.patching.patch_view import show_order
from nanny_ops.cli.operator.support.choice import FAILING
from nanny_ops.cli.terminal.exit_code import DONE, INTERRUPTED, NOTHING_FITS
from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.client import Client
from nanny_ops.errors import NannyError
from nanny_ops.protocol.patch import PatchOperation
from nanny_ops.protocol.patch_batch import BatchTarget, PatchBatch
from nanny_ops.protocol.verdict import TargetVerdict

#: In order of urgency: a batch exits with the highest code of its targets.
NOT_STARTED, REFUSED, CANCELLED, PARTIAL, ROLLED_BACK, FAILED, TIMED_OUT, UNKNOWN, DAMAGED = range(10, 19)
#: With ``--fail-on``: the code of a target whose outcome is good, by the level of its verdict.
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
#: Targets that were selected and got no order; those that are excluded, stopped, gone or templates do not count.
SKIP_CODES = {
    **dict.fromkeys(("unknown", "no_agent", "unknown_updates"), NOT_STARTED),
    **dict.fromkeys(("no_script", "refused"), REFUSED),
}


@dataclass(frozen=True)
class Waiter:
    """Waits and raises typer.Exit; ``quiet`` prints only a line on stderr for each target that is not simply done."""

    client: Client
    quiet: bool
    as_json: bool
    fail_on: str = ""

    def for_order(self, order_id: str, name: str) -> None:
        """Wait for one order; ``name`` is its target as the user called it."""
        with report_if_interrupted(f"nanny-ops patch watch {order_id}"):
            self.client.wait(order_id)
            ended = self.client.patch(order_id)
        if not self.quiet:
            show_order(ended, as_json=self.as_json)
        code = code_of(ended) or code_by_verdict(ended.verdict, self.fail_on)
        raise typer.Exit(self._report(code, f"{name}: {ended.outcome}: {ended.reason} ({ended.id})", ended))

    def for_batch(self, batch: PatchBatch) -> None:
        """Wait for all orders of a batch."""
        codes = []
        with report_if_interrupted(f"nanny-ops patch watch {batch.id}"):
            if batch.placed:
                for _ in self.client.watch("patch-batches", batch.id):
                    continue
                batch = self.client.batch(batch.id)
            for item in batch.targets:
                outcome, key = item.outcome or "unknown", item.operation_id
                has_left_some = item.verdict and item.verdict.reason("images_left", "application_not_updated")
                needs_order = outcome == "expired" or has_left_some
                code = code_of(self.client.patch(key)) if needs_order else CODES.get(outcome, FAILED)
                code = code or code_by_verdict(item.verdict, self.fail_on)
                codes.append(self._report(code, f"{display_name(item)}: {outcome}: {item.reason} ({key})", item))
        for left in batch.skipped:
            line = f"{display_name(left)}: {left.why}: {left.reason}"
            codes.append(self._report(SKIP_CODES.get(left.why, DONE), line))
        if not batch.placed and not any(codes):
            codes.append(self._report(NOTHING_FITS, "No target matches the selection."))
        if not self.quiet:
            show_batch(batch, as_json=self.as_json)
        raise typer.Exit(max(codes, default=UNKNOWN))

    def _report(self, code: int, line: str, result: PatchOperation | BatchTarget | None = None) -> int:
        marks = result.verdict.marks() if result and result.verdict else []
        if result and result.condition and result.condition.has_fault:
            marks.append(result.condition.words)
        if (code or marks) and self.quiet:
            line += "".join(f"; {mark}" for mark in marks)
            typer.echo(printable(line.replace("\n", " ")), err=True)
        return code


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
