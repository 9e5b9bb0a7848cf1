"""Start, list, show, follow and cancel tasks of every kind, for ``nanny-ops task`` and other commands."""

import json
import uuid
from collections.abc import Sequence
from dataclasses import asdict
from typing import Annotated, Any, get_args

import typer

from nanny_ops.cli.operator.support import repetition
from nanny_ops.cli.operator.support.choice import OrderStatus, choice
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.live import FollowedOrder, Live, follow
from nanny_ops.cli.operator.support.name_lookup import Places, find_agent
from nanny_ops.cli.operator.support.short_id import id_argument, prefix_callback
from nanny_ops.cli.operator.support.target import resolve_target
from nanny_ops.cli.terminal.table import (
    AsJson,
    Column,
    Limit,
    Note,
    age,
    in_order,
    is_piped,
    moment,
    show,
    show_one,
    warn,
)
from nanny_ops.cli.terminal.value_format import printable
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.investigation import Investigation
from nanny_ops.protocol.logic.progress import Meter
from nanny_ops.protocol.operation import GOOD, AnyKind, Kind, Outcome
from nanny_ops.protocol.order import Order
from nanny_ops.protocol.playbook_run import ALL_OUTCOMES
from nanny_ops.protocol.reboot import Reboot
from nanny_ops.protocol.text.clock import now, parse_stamp
from nanny_ops.protocol.verdict import DOWN
from nanny_ops.protocol.watch import END

COLUMNS: dict[str, Column] = {
    "order": "id",
    "target": "where",
    "host": "host",
    "state": "state",
    "when": ("created_at", age),
    "result": Note("reason"),
}
PIPED = in_order(COLUMNS, "order", "target", "host", "state", "result", "when")
#: A patch run places patches, ``nanny-ops snapshot prune`` places prunes, and a maintenance places drains.
PLACEABLE = [kind for kind in get_args(Kind) if kind not in ("patch", "prune", "drain")]
OrderId = Annotated[str, id_argument("TASK", "orders")]


def run(
    kind: Annotated[str, typer.Argument(metavar="KIND", help=f"One of {', '.join(PLACEABLE)}.")],
    host: Annotated[str, typer.Argument(metavar="[HOST]", help="The agent's id or host name.")] = "",
    guest: Annotated[
        str, typer.Option(help="The guest's number or name; without HOST, its node's agent is used.")
    ] = "",
    fields: Annotated[
        list[str], typer.Option("--set", metavar="FIELD=VALUE", help="A field of the request; repeatable.")
    ] = [],  # noqa: B006
    watch: Annotated[bool, typer.Option("--watch", help="Follow the task; exit code 1 unless it succeeds.")] = False,
    as_json: AsJson = False,
) -> None:
    """Start a task on one host or guest."""
    if kind == "patch":
        raise SettingsError("'task run' starts no patch; use 'nanny-ops patch GUEST'.")
    given = repetition.to_fields("--set", map(read_field, fields))
    for name, argument in {"kind": "KIND", "agent_id": "HOST", **({"vmid": "--guest"} if guest else {})}.items():
        if name in given:
            raise SettingsError(f"Give it as {argument}, not by '--set {name}'.")
    if not (host or guest):
        raise SettingsError("Name the HOST, or a guest with --guest.")
    with connect() as client:
        agent_id, vmid = resolve_target(client, host, guest)
        request = {"agent_id": agent_id, **({"vmid": vmid} if vmid else {}), **given}
        placed = client.place_order(kind, request, key=str(uuid.uuid4()))
        warn(*placed.warnings)
        if watch:
            watch_to_end(client, placed, as_json=as_json)
        elif as_json:
            show_one(asdict(placed), as_json=True)
        else:
            typer.echo(placed.id)


def list_orders(
    kind: Annotated[str, choice(get_args(AnyKind), "Only this kind", "--kind")] = "",
    agent: Annotated[str, typer.Option(help="Only for this agent: id or host name.")] = "",
    rollout: Annotated[
        str, typer.Option(help="Only the tasks of this rollout.", callback=prefix_callback("rollouts"))
    ] = "",
    status: OrderStatus = "",
    outcome: Annotated[
        str, choice(ALL_OUTCOMES, "Only with this result, as in docs/reference/outcomes.md", "--outcome")
    ] = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List the tasks of nanny-ops, such as patches and reboots, newest first."""
    with connect() as client:
        filters = {"kind": kind, "parent_id": rollout, "status": status, "outcome": outcome}
        filters["agent_id"] = find_agent(client, agent)["agent_id"] if agent else ""
        show_orders(client, client.orders(limit, **filters), as_json=as_json)


def show_order(order: OrderId, as_json: AsJson = False) -> None:
    """Show a task of nanny-ops."""
    with connect() as client:
        found = client.order(order)
        row = asdict(found) if as_json else summary(found, Places(client, [found.target]))
    show_one(row, as_json=as_json)


def cancel(order: OrderId, as_json: AsJson = False) -> None:
    """Cancel a task of nanny-ops."""
    with connect() as client:
        found = client.cancel_order(order)
    if as_json:
        show_one(asdict(found), as_json=True)
    else:
        typer.echo(f"{found.id} is {found.status}{'' if found.finished_at else ', and is asked to end'}.")


def show_orders(client: Client, orders: Sequence[Order | Investigation], *, as_json: bool) -> None:
    """Print orders as a table, or as JSON."""
    rows = [asdict(order) for order in orders]
    if rows and not as_json:
        places = Places(client, [row["target"] for row in rows])
        rows = [{**row, **places.of(row), "state": row["outcome"] or row["status"]} for row in rows]
        if not is_piped():
            rows = [row | {"reason": f"Dry run: {row['reason']}"} if _is_dry_run(row) else row for row in rows]
            rows = [row | _downgraded(row["spec"], places) if row.get("kind") == "downgrade" else row for row in rows]
    show(rows, COLUMNS, as_json=as_json, piped=PIPED)


def _downgraded(spec: dict[str, Any], places: Places) -> dict[str, str]:
    """Return the cells ``where`` and ``host`` of a downgrade for a terminal; scripts get its released target, fleet."""
    return {"where": spec["name"], "host": places.host(spec["agent_id"])}


def _is_dry_run(row: dict[str, Any]) -> bool:
    spec = row.get("spec", {})
    return "dry-run" in (spec.get("mode"), spec.get("policy", {}).get("mode"))


def follow_order(
    client: Client, order: Order | Reboot | Investigation, *, as_json: bool, with_output: bool = True
) -> None:
    """Show an order's progress on the terminal until it ends."""
    name = Places(client, [order.target]).target(order.agent_id, order.target)
    live = Live(FollowedOrder(name, Meter([])), as_json=as_json, with_output=with_output)
    follow(client, "orders", order.id, live)


def read_field(text: str) -> tuple[str, Any]:
    """Read ``name=value``; a value that is JSON is taken as such, any other as text. Raises SettingsError."""
    name, equals, value = text.partition("=")
    if not (name and equals):
        raise SettingsError(f"--set takes FIELD=VALUE, not '{text}'.")
    try:
        return name, json.loads(value)
    except ValueError:
        return name, value


def summary(order: Order, places: Places) -> dict[str, Any]:
    """Return the main fields of an order; --json has the rest."""
    where = places.with_host(order.agent_id, order.target, order.former_guest_id)
    if order.kind == "downgrade" and not is_piped():
        where = " on ".join(dict.fromkeys(_downgraded(order.spec, places).values()))
    return {
        "order": order.id,
        "kind": order.kind,
        **({"playbook": order.spec["playbook"]} if order.kind == "playbook" else {}),
        **({"version": order.spec["version"]} if order.kind == "update" else {}),
        "where": where,
        "status": order.status,
        "outcome": order.outcome,
        "reason": order.reason,
        "waits": order.waiting_for or None,
        "ordered": f"{moment(order.created_at)} UTC",
        "started": f"{moment(order.started_at)} UTC" if order.started_at else None,
        "ended": f"{moment(order.finished_at)} UTC" if order.finished_at else None,
        "expires": None if order.finished_at or not order.expires_at else f"{moment(order.expires_at)} UTC",
        "target": _reservation(order),
        "batch": order.parent_id or None,
        **{name: value for name, value in (order.result or {}).items() if isinstance(value, str) and name != "receipt"},
    }


def _reservation(order: Order) -> str | None:
    """Return until when an ended order holds its target."""
    if order.finished_at is None or order.holds_until is None or parse_stamp(order.holds_until) <= now():
        return None
    return f"reserved until its agent reports the end, or {moment(order.holds_until)} UTC"


def watch_to_end(client: Client, order: Order, *, as_json: bool, done: str = "") -> None:
    """Follow an order and print how it ended; the exit code is 1 unless it succeeds.

    With ``done``, which is the line for a success, its changes of status are not shown.
    """
    follow_order(client, order, as_json=as_json, with_output=not done)
    show_end(client.order(order.id), done, as_json=as_json)


def show_end(order: Order, done: str, *, as_json: bool) -> None:
    """Print how an order ended, and exit with 1 unless it succeeded."""
    if as_json:
        typer.echo(json.dumps({"event": END, "id": order.id, "order": asdict(order)}))
    elif done and order.outcome == Outcome.OK:
        typer.echo(printable(f"{done} {order.reason}".rstrip()))
    else:
        typer.echo(f"{order.id}: {order.outcome or order.status}. {order.reason}".rstrip())
    if order.outcome not in GOOD or (order.verdict is not None and order.verdict.level in DOWN):
        raise typer.Exit(1)
