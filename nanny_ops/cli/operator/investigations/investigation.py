"""``nanny-ops investigate`` and ``nanny-ops investigation``: find the cause of a problem, and act on it."""

import json
import uuid
from dataclasses import asdict
from typing import Annotated, get_args

import typer

from nanny_ops.cli.operator.investigations import investigation_view
from nanny_ops.cli.operator.patching.order import follow_order, show_orders, watch_to_end
from nanny_ops.cli.operator.support import name_lookup
from nanny_ops.cli.operator.support.choice import OrderOutcome, choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.name_lookup import Places
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.operator.support.target import AsHost, TargetName, Yes, find_target
from nanny_ops.cli.terminal.prompt import confirm
from nanny_ops.cli.terminal.table import AsJson, Limit, printable, show_one, warn
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound, SettingsError
from nanny_ops.protocol.investigation import (
    IN_PROGRESS,
    MAX_ISSUE,
    MAX_TIMEOUT,
    Investigation,
    Priority,
    as_issue,
    effect,
)
from nanny_ops.protocol.logic.remedy import NO_PROTECTION
from nanny_ops.protocol.operation import GOOD, Status
from nanny_ops.protocol.watch import END

start = Noun()
app = Noun("Read investigations, and approve their actions.")
InvestigationId = Annotated[str, id_argument("INVESTIGATION", "investigations")]
STATUSES = [IN_PROGRESS if status is Status.RUNNING else status for status in Status]
ANYTHING = "Is anything wrong?"


@start.command()
def investigate(
    target: TargetName,
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[QUESTION]", help="The problem, such as 'PostgreSQL is slow'.")
    ] = None,
    host: AsHost = False,
    priority: Annotated[
        str, choice(get_args(Priority), "Priority, shown with the investigation", "--priority")
    ] = "medium",
    timeout: Annotated[int, duration("Time until a partial result; 0 for the server's default.", high=MAX_TIMEOUT)] = 0,
    watch: Annotated[bool, typer.Option("--watch", help="Wait for the diagnosis; exit code 1 if incomplete.")] = False,
    as_json: AsJson = False,
) -> None:
    """Find the cause of a problem of a guest or host."""
    question = " ".join(words or [ANYTHING]).strip()
    if not 0 < len(question) <= MAX_ISSUE:
        raise SettingsError(f"Describe the problem in 1 to {MAX_ISSUE} characters, such as 'PostgreSQL is slow'.")
    issue = as_issue(question)
    with connect() as client:
        address = find_target(client, target, host=host).address
        request = {**address, "issue": issue, "priority": priority, "timeout_seconds": timeout}
        started = client.investigate(request, key=str(uuid.uuid4()))
        if watch:
            watch_diagnosis(client, started, as_json=as_json)
        elif as_json:
            show_one(asdict(started), as_json=True)
        else:
            typer.echo(started.id)


@app.command("list")
def list_investigations(
    agent: Annotated[str, typer.Option(help="Only for this agent: id or host name.")] = "",
    status: Annotated[str, choice(STATUSES, "Only with this status", "--status")] = "",
    outcome: OrderOutcome = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List investigations, newest first."""
    with connect() as client:
        agent_id = name_lookup.find_agent(client, agent)["agent_id"] if agent else ""
        found = client.investigations(limit, agent_id=agent_id, status=status, outcome=outcome)
        show_orders(client, found, as_json=as_json)


@app.command("show")
def show_investigation(investigation: InvestigationId, as_json: AsJson = False) -> None:
    """Show the diagnosis and the proposed actions."""
    with connect() as client:
        found = client.investigation(investigation)
        if as_json:
            show_one(asdict(found), as_json=True)
        else:
            typer.echo(investigation_view.report(found, _where(client, found)))


@app.command("log")
def show_log(investigation: InvestigationId, as_json: AsJson = False) -> None:
    """Show each command and trace with its output."""
    with connect() as client:
        steps = client.investigation_steps(investigation)
    typer.echo(json.dumps([asdict(step) for step in steps]) if as_json else investigation_view.log(steps))


@app.command("approve")
def approve(
    investigation: InvestigationId,
    number: Annotated[int, typer.Argument(metavar="ACTION", min=1, help="The number of a proposed action.")],
    careful: Annotated[
        bool, typer.Option("--careful", help="Patch with the default safeguards, as without this option.")
    ] = False,
    yes: Yes = False,
    watch: Annotated[
        bool, typer.Option("--watch", help="Follow the verification and the task; exit code 1 if one fails.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Run a proposed action, after verifying that the problem still exists."""
    with connect() as client:
        found = client.investigation(investigation)
        if number > len(found.actions):
            raise NotFound(f"There is no action {number}; this investigation proposes {len(found.actions) or 'none'}.")
        if found.actions[number - 1].action == "patch" and found.target == "host":
            typer.echo(NO_PROTECTION, err=True)
        if not (yes or confirm(printable(f"{_where(client, found)}: {effect(found.actions[number - 1])}?"))):
            raise typer.Exit(1)
        action = client.approve_action(found.id, number, careful=careful)
        if watch:
            follow_order(client, client.investigation(action.check_id), as_json=as_json)
            action = client.investigation(found.id).actions[number - 1]
            if not action.order_id:
                raise Conflict(action.reason)
            placed = client.order(action.order_id)
            warn(*placed.warnings)
            watch_to_end(client, placed, as_json=as_json)
        elif as_json:
            show_one(asdict(action), as_json=True)
        else:
            typer.echo(investigation_view.action_line(action))


def watch_diagnosis(client: Client, started: Investigation, *, as_json: bool) -> None:
    """Wait for a diagnosis and print it; the exit code is 1 unless it is complete."""
    follow_order(client, started, as_json=as_json)
    ended = client.investigation(started.id)
    if as_json:
        typer.echo(json.dumps({"event": END, "id": ended.id, "investigation": asdict(ended)}))
    else:
        typer.echo(investigation_view.report(ended, _where(client, ended)))
    if ended.outcome not in GOOD:
        raise typer.Exit(1)


def _where(client: Client, investigation: Investigation) -> str:
    return Places(client, [investigation.target]).with_host(investigation.agent_id, investigation.target)
