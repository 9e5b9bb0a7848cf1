"""``nanny-ops agent-update``: the status of agents' updates; ``nanny-ops agent update`` orders them."""

from collections.abc import Iterable
from dataclasses import asdict
from typing import Annotated

import typer

from nanny_ops.cli.operator.support.choice import OrderOutcome, OrderStatus
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.name_lookup import find_agent
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.terminal.table import AsJson, Column, Limit, Note, age, in_order, show, show_one
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.update import Update

app = Noun("Updates of agents. Those of hosts and guests are in 'nanny-ops updates'.")
COLUMNS: dict[str, Column] = {
    "update": "id",
    "agent": "agent_id",
    "version": "version",
    "state": "state",
    "when": ("created_at", age),
    "result": Note("reason"),
}
PIPED = in_order(COLUMNS, "update", "agent", "version", "state", "result", "when")
Order = Annotated[str, id_argument("UPDATE", "updates")]


@app.command("list")
def list_updates(
    agent: Annotated[str, typer.Option(help="Only for this agent: id or host name.")] = "",
    status: OrderStatus = "",
    outcome: OrderOutcome = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List updates, newest first."""
    with connect() as client:
        agent_id = find_agent(client, agent)["agent_id"] if agent else ""
        found = [asdict(order) for order in client.updates(limit, agent_id=agent_id, status=status, outcome=outcome)]
    for row in () if as_json else found:
        row["state"] = row["outcome"] or row["status"]
    show(found, COLUMNS, as_json=as_json, piped=PIPED)


@app.command("show")
def show_update(order: Order, as_json: AsJson = False) -> None:
    """Show one update."""
    with connect() as client:
        show_one(asdict(client.update(order)), as_json=as_json)


@app.command("cancel")
def cancel(order: Order) -> None:
    """Cancel an update that has not started."""
    with connect() as client:
        found = client.cancel_update(order)
    typer.echo(f"{found.id} is {found.status}.")


def place(names: Iterable[str], release: str, *, force: bool, watch: bool, as_json: bool) -> int:
    """Order updates and return the exit code: 1 when one of those that were watched did not succeed."""
    with connect() as client:
        ids = [find_agent(client, name)["agent_id"] for name in names]
        body = {"release_id": release, "force": force}
        placed = [client.place_update({**body, "agent_id": agent_id}) for agent_id in ids]
        if watch:
            for update in placed:
                client.wait(update.id)
            placed = [client.update(update.id) for update in placed]
    if as_json:
        show([asdict(order) for order in placed], {}, as_json=True)
    for order in () if as_json else placed:
        typer.echo(_format_result(order) if watch else order.id)
    return int(watch and any(order.outcome not in GOOD for order in placed))


def _format_result(update: Update) -> str:
    runs = f", it runs {update.running_version}" if update.running_version else ""
    return f"{update.id}: {update.outcome or update.status}{runs}. {update.reason}".rstrip()
