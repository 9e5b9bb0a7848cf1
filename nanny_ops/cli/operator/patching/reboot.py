"""``nanny-ops reboot``: order the reboot of a host or a guest, and read whether it happened."""

import json
import uuid
from dataclasses import asdict
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.patching.order import follow_order, show_orders, show_status
from nanny_ops.cli.operator.patching.patch_run import resolve_target
from nanny_ops.cli.operator.support.choice import OrderOutcome, OrderStatus
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun, with_default
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.name_lookup import ALL, Places, find_agent
from nanny_ops.cli.operator.support.short_id import id_argument
from nanny_ops.cli.operator.support.target import AsHost, NoWait, Target, TargetName, Yes, find_target
from nanny_ops.cli.terminal import losses, prompt
from nanny_ops.cli.terminal.table import AsJson, Limit, moment, print_lines, printable, shortened, show_one
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.reboot import DEFAULT_TIMEOUT, MAX_TIMEOUT, MIN_TIMEOUT, Reboot
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.watch import END

app = Noun("Reboot hosts and guests.", cls=with_default("now"))
Order = Annotated[str, id_argument("TASK", "reboots")]
Force = Annotated[
    bool,
    typer.Option(
        "--force",
        help="Kill a container that has not shut down in time; skip the checks of the next boot and of the cluster.",
    ),
]


@app.command("now", cls=WithDryRun)
def now(
    ctx: typer.Context,
    target: TargetName,
    reason: Annotated[str, typer.Option(help="Reason, shown with the task.")] = "",
    force: Force = False,
    host: AsHost = False,
    yes: Yes = False,
    no_wait: NoWait = False,
    as_json: AsJson = False,
) -> None:
    """Reboot one guest or host; 'now' may be left out.

    It asks first, and waits until the target is up again; the exit code is 1 unless that is confirmed.
    """
    yes = yes or losses.IS_DRY_RUN.get()
    if as_json and not yes:
        raise SettingsError("With --json nothing is asked; give --yes.")
    with connect() as client:
        found = find_target(client, target, host=host, ctx=ctx)
        if not (yes or prompt.confirm(_question(client, found))):
            typer.echo("Nothing was changed.", err=True)
            raise typer.Exit(1)
        body: dict[str, Any] = {**found.address, "reason": reason}
        if force:  # a control plane of an earlier release does not know it
            body["force"] = True
        _place(client, body, watch=not no_wait, as_json=as_json, target=found)


@app.command("run")
def run(
    host: Annotated[str, typer.Argument(metavar="[HOST]", help="The agent's id or host name.")] = "",
    agent: Annotated[str, typer.Option(help="The same as HOST.")] = "",
    guest: Annotated[
        str,
        typer.Option(
            "--guest", "--lxc", "--vmid", help="The guest's number or name; without HOST, its node's agent is used."
        ),
    ] = "",
    reason: Annotated[str, typer.Option(help="Reason, shown with the task.")] = "",
    timeout: Annotated[
        int,
        duration(
            "Time until it must be up again; a guest may use all but 60s to shut down.",
            low=MIN_TIMEOUT,
            high=MAX_TIMEOUT,
        ),
    ] = DEFAULT_TIMEOUT,
    force: Force = False,
    expires_at: Annotated[str, typer.Option(help="Expiry time if it has not started (UTC, ISO 8601).")] = "",
    watch: Annotated[bool, typer.Option("--watch", help="Follow it; exit code 1 unless it is confirmed.")] = False,
    as_json: AsJson = False,
) -> None:
    """Reboot a host or one of its guests, without asking for confirmation."""
    if host and agent and host != agent:
        raise SettingsError("HOST and --agent name two agents.")
    with connect() as client:
        agent_id, vmid = resolve_target(client, host or agent, guest)
        body: dict[str, Any] = {
            "agent_id": agent_id,
            "vmid": vmid,
            "reason": reason,
            "timeout_seconds": timeout,
            "expires_at": expires_at,
        }
        if force:  # a control plane of an earlier release does not know it
            body["force"] = True
        _place(client, body, watch=watch, as_json=as_json)


@app.command("list")
def list_reboots(
    agent: Annotated[str, typer.Option(help="Only for this agent: id or host name.")] = "",
    status: OrderStatus = "",
    outcome: OrderOutcome = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List reboots, newest first."""
    with connect() as client:
        agent_id = find_agent(client, agent)["agent_id"] if agent else ""
        found = client.reboots(limit, agent_id=agent_id, status=status, outcome=outcome)
        show_orders(client, found, as_json=as_json)


@app.command("show")
def show_reboot(order: Order, as_json: AsJson = False) -> None:
    """Show a reboot."""
    with connect() as client:
        found = client.reboot(order)
        message = (
            asdict(found)
            if as_json
            else summary(found, Places(client, [found.target]).with_host(found.agent_id, found.target))
        )
    show_one(message, as_json=as_json)


@app.command("watch")
def watch_reboot(order: Order, as_json: AsJson = False) -> None:
    """Follow a reboot; exit code 1 unless it is confirmed."""
    with connect() as client:
        _print_result(_follow(client, client.reboot(order), as_json=as_json), as_json=as_json)


@app.command("cancel")
def cancel(order: Order, as_json: AsJson = False) -> None:
    """Cancel a reboot that its agent has not acknowledged."""
    with connect() as client:
        show_status(client.cancel_reboot(order), as_json=as_json)


def _question(client: Client, target: Target) -> str:
    guests = [] if target.guest else client.inventory("guests", ALL, status="running")
    sentences = []
    if running := [guest for guest in guests if guest["agent_id"] == target.agent_id]:
        stops = counted(len(running), "running guest stops", "running guests stop")
        sentences.append(f"{stops} with it; 'nanny-ops node patch' would move guests away first.")
    reported = [client.inventory_item("guests", guest["id"])["reported"] | guest for guest in running]
    if warning := node_reboot.stay_off_warning(reported):
        sentences.append(printable(warning))
    return " ".join([*sentences, f"Reboot {target.label} now?"])


def _place(client: Client, body: dict[str, Any], *, watch: bool, as_json: bool, target: Target | None = None) -> None:
    """Order a reboot; with its ``target``, only the result is printed, under that name."""
    placed = client.place_reboot(body, key=str(uuid.uuid4()))
    if watch and target and not as_json:
        typer.echo("Rebooting.", err=True)
        follow_order(client, placed, "reboot", "reboots", as_json=False, with_output=False)
        ended = client.reboot(placed.id)
        if target.guest and ended.agent_id != placed.agent_id:
            target = target.on(client.inventory_item("guests", target.guest["id"])["node"])
        _print_brief(ended, target.label)
    elif watch:
        _print_result(_follow(client, placed, as_json=as_json), as_json=as_json)
    elif as_json:
        show_one(asdict(placed), as_json=True)
    else:
        typer.echo(placed.id)


def _follow(client: Client, placed: Reboot, *, as_json: bool) -> Reboot:
    follow_order(client, placed, "reboot", "reboots", as_json=as_json)
    return client.reboot(placed.id)


def _print_brief(ended: Reboot, label: str) -> None:
    if ended.outcome in GOOD:
        typer.echo(f"{label}: rebooted.")
        return
    if ended.outcome in (Outcome.BLOCKED, Outcome.REFUSED):
        print_lines([f"{label}: not rebooted ({ended.outcome})."])
    else:
        print_lines([f"{label}: the reboot failed ({ended.outcome or ended.status})."])
    print_lines([ended.explanation], indent=2)
    print_lines([f"Details: nanny-ops reboot show {shortened(ended.id)}"])
    raise typer.Exit(1)


def _print_result(ended: Reboot, *, as_json: bool) -> None:
    if as_json:
        typer.echo(json.dumps({"event": END, "id": ended.id, "reboot": asdict(ended)}))
    else:
        typer.echo(f"{ended.id}: {ended.outcome or ended.status}. {ended.explanation}")
    if ended.outcome not in GOOD:
        raise typer.Exit(1)


def summary(reboot: Reboot, where: str) -> dict[str, Any]:
    """Return the main fields of a reboot, whose target is ``where``; --json has the rest."""
    begun, ended = reboot.acknowledged_at, reboot.finished_at
    return {
        "order": reboot.id,
        "where": where,
        "why": reboot.reason,
        "status": reboot.status,
        "outcome": reboot.outcome,
        "known": reboot.explanation,
        "ordered": f"{moment(reboot.created_at)} UTC",
        "acknowledged": f"{moment(begun)} UTC" if begun else None,
        "ended": f"{moment(ended)} UTC" if ended else None,
        "was": reboot.before or None,
        "is": reboot.after or None,
        "lapses": f"{moment(reboot.expires_at)} UTC" if ended is None else None,
    }
