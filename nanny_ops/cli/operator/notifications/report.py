"""``nanny-ops report``: what the last patch run has done."""

from dataclasses import asdict
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.report_view import show_report
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, age, printable, show, show_one
from nanny_ops.client import Client
from nanny_ops.errors import NotFound
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.report import last_night, newest

app = Noun()
COLUMNS: dict[str, Column] = {"started": ("started_at", age), "name": "name", "id": "id"}
#: Reports among which a name or the beginning of an ID is looked for.
SEARCHED = 500


@app.command()
def report(
    which: Annotated[str, typer.Argument(help="Name or ID of a run; default: the newest report.")] = "",
    last_run: Annotated[bool, typer.Option("--last-run", help="Skip the reports of single patches.")] = False,
    full: Annotated[bool, typer.Option("--full", help="List each guest and host with its packages.")] = False,
    listing: Annotated[bool, typer.Option("--list", help="List the reports instead.")] = False,
    limit: Limit = 50,
    as_json: AsJson = False,
) -> None:
    """Show the report of the last patch run, rollout or node maintenance."""
    with connect() as client:
        if listing:
            rows = [asdict(item) for item in client.reports(SEARCHED if which else limit) if which in {"", item.name}]
            show(rows[:limit], COLUMNS, as_json=as_json)
            return
        found = client.report(_find(client, which, last_run=last_run))
    if as_json:
        show_one(asdict(found), as_json=True)
    else:
        show_report(found, client.url, full=full)


def _find(client: Client, which: str, *, last_run: bool) -> str:
    """Return the ID of the newest report that fits; the control plane also knows those of a schedule's rollouts."""
    listed = client.reports(SEARCHED)
    if which:
        fits = (
            one
            for one in listed
            if which == one.name or which in {one.id[: len(which)], one.id.partition("-")[2][: len(which)]}
        )
        return next((one.id for one in fits), which)
    if (run := last_night(listed)) is None:
        raise NotFound(
            Advice.of(
                "There is no report yet. Each run of a schedule creates a report; see ", Action.LIST_SCHEDULES(), "."
            )
        )
    if last_run:
        return run.id
    latest = newest(listed) or run
    if run.id != latest.id:
        typer.echo(
            printable(f"This report is about a single patch; --last-run shows the report of {run.name}."), err=True
        )
    return latest.id
