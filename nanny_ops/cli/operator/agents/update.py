"""``nanny-ops agent update``: order the updates of agents, and wait for them."""

from collections.abc import Iterable
from dataclasses import asdict

import typer

from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.name_lookup import find_agent
from nanny_ops.cli.terminal.table import show
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.update import Update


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
