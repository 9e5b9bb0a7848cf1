"""``nanny-ops patch --careful``: one run with all that a careful schedule does, whose report decides the exit code."""

import uuid
from dataclasses import asdict
from typing import Any

import typer

from nanny_ops.cli.operator.patching import patch_wait
from nanny_ops.cli.operator.support.report_view import show_report
from nanny_ops.cli.terminal import exit_code as exit_codes
from nanny_ops.cli.terminal import prompt
from nanny_ops.cli.terminal.table import print_lines, shortened, show_one, warn
from nanny_ops.client import Client
from nanny_ops.protocol.logic import plan_words
from nanny_ops.protocol.rollout import SETTLED_STATES, Rollout


def start(client: Client, request: dict[str, Any], *, yes: bool, quiet: bool) -> Rollout:
    """Describe the plan, ask unless ``yes``, and start it. The control plane fills in what ``request`` leaves out."""
    request = request | {"careful": True}
    plan = client.plan_rollout(request)
    warn(*plan.unmatched)  # also if quiet: a misspelt tag leaves guests unpatched, and no report names them
    if not quiet:
        lines = [*plan_words.brief(plan), *plan_words.planned_snapshots(plan)]
        print_lines(lines, err=True)
        warn(*plan_words.unsaid(plan.warnings(brief=True), lines))
    if not (yes or prompt.confirm("Patch now?")):
        typer.echo("Nothing was changed.", err=True)
        raise typer.Exit(exit_codes.FAILED)
    return client.start_rollout(request, key=str(uuid.uuid4()))


def finish(client: Client, rollout: Rollout, *, quiet: bool, as_json: bool) -> int:
    """Wait for the end, print the report, and return the exit code."""
    with patch_wait.report_if_interrupted(f"nanny-ops report {shortened(rollout.id)}"):
        for _ in client.watch("orders", rollout.id):
            shown, rollout = rollout.reason, client.rollout(rollout.id)
            if rollout.state in SETTLED_STATES:
                break
            if rollout.reason != shown and not quiet:
                print_lines([rollout.reason], err=True)
        report = client.report(rollout.id)
    if as_json:
        show_one(asdict(report), as_json=True)
    elif report.needs_attention or not quiet:
        show_report(report, client.url)
    return exit_codes.FAILED if report.needs_attention else exit_codes.DONE
