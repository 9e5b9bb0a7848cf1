"""``nanny-ops play``: results of plays that ran elsewhere, as the collection's callback plugin has reported."""

from dataclasses import asdict
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.short_id import BY_PLAYBOOK, id_argument
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, age, moment, printable, show, show_one
from nanny_ops.protocol.play_report import PlayOutcome, PlayReportDetail

app = Noun("Reports of Ansible plays that ran on other machines.")
COLUMNS: dict[str, Column] = {
    "report": "id",
    "playbook": "playbook",
    "check": "check",
    "outcome": "outcome",
    "hosts": "hosts",
    "changed": "changed",
    "failed": "failed",
    "unreachable": "unreachable",
    "when": ("ended_at", age),
}
RECAP = ("ok", "changed", "failures", "unreachable", "skipped", "rescued", "ignored", "seconds")
TASKS: dict[str, Column] = {"host": "host", "state": "state", "task": "task", "seconds": "seconds", "why": "message"}


@app.command("list")
def list_reports(
    playbook: Annotated[str, typer.Option(help="Only for this playbook.")] = "",
    outcome: Annotated[str, choice(PlayOutcome, "Only with this result")] = "",
    drift: Annotated[bool, typer.Option("--drift", help="Only dry runs that would change something.")] = False,
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List reports, newest first."""
    filters = {"outcome": "changed", "check": "true"} if drift else {"outcome": outcome}
    with connect() as client:
        show(client.play_reports(limit, playbook=playbook, **filters), COLUMNS, as_json=as_json)


@app.command("show")
def show_report(
    report: Annotated[str, id_argument("REPORT", "play-reports", text=BY_PLAYBOOK)], as_json: AsJson = False
) -> None:
    """Show a report, with its diffs if the play sent any."""
    with connect() as client:
        found = client.play_report(report)
    if as_json:
        show_one(asdict(found), as_json=True)
        return
    show_one(_summary(found), as_json=False)
    recap = [{"host": host, **asdict(counts)} for host, counts in sorted(found.recap.items())]
    show(recap, {"host": "host", **{name: name for name in RECAP}}, as_json=False, title="Hosts")
    if found.tasks:
        show([asdict(task) for task in found.tasks], TASKS, as_json=False, title="Tasks")
    for task in found.tasks:
        if task.diff:
            typer.echo(printable(f"\n{task.host}: {task.task}\n{task.diff}"))


def _summary(found: PlayReportDetail) -> dict[str, Any]:
    return {
        "report": found.id,
        "playbook": found.playbook,
        "check": found.check,
        "outcome": found.outcome,
        "began": f"{moment(found.started_at)} UTC",
        "ended": f"{moment(found.ended_at)} UTC",
        "by": found.created_by,
        "ansible": found.ansible_version,
        "left out": found.left_out or None,
    }
