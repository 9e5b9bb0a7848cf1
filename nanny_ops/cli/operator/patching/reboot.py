"""``nanny-ops reboot``: order the reboot of a host or a guest, and wait for it."""

import json
import uuid
from dataclasses import asdict
from typing import Annotated

import typer

from nanny_ops.cli.operator.patching.order import follow_order
from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.emergency import Emergency
from nanny_ops.cli.operator.support.name_lookup import ALL
from nanny_ops.cli.operator.support.target import AsHost, NoWait, Target, TargetName, Yes, find_target
from nanny_ops.cli.terminal import losses, prompt
from nanny_ops.cli.terminal.table import AsJson, print_lines, printable, shortened, show_one
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.logic import node_reboot
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.reboot import DEFAULT_TIMEOUT, MAX_TIMEOUT, MIN_TIMEOUT, Reboot
from nanny_ops.protocol.text.plural import counted
from nanny_ops.protocol.watch import END

app = Noun()
Timeout = Annotated[
    int,
    duration(
        "Time until it must be up again; a guest may use all but 60s to shut down.", low=MIN_TIMEOUT, high=MAX_TIMEOUT
    ),
]
Force = Annotated[
    bool,
    typer.Option(
        "--force",
        help="Kill a container that has not shut down in time; do not check jobs, the next boot or the cluster.",
    ),
]


@app.command(cls=WithDryRun)
def reboot(
    target: TargetName,
    reason: Annotated[str, typer.Option(help="Reason, shown with the task.")] = "",
    timeout: Timeout = DEFAULT_TIMEOUT,
    expires_at: Annotated[str, typer.Option(help="Expiry time if it has not started (UTC, ISO 8601).")] = "",
    force: Force = False,
    emergency: Emergency = "",
    host: AsHost = False,
    yes: Yes = False,
    no_wait: NoWait = False,
    as_json: AsJson = False,
) -> None:
    """Reboot a guest or host.

    It asks first, and exits with 1 unless the target is up again afterwards.
    """
    yes = yes or losses.IS_DRY_RUN.get()
    if as_json and not yes:
        raise SettingsError("With --json nothing is asked; give --yes.")
    with connect() as client:
        found = find_target(client, target, host=host)
        if not (yes or prompt.confirm(_question(client, found))):
            typer.echo("Nothing was changed.", err=True)
            raise typer.Exit(1)
        body = {**found.address, "reason": reason, "timeout_seconds": timeout, "expires_at": expires_at, "force": force}
        placed = client.place_reboot(body | {"emergency": emergency}, key=str(uuid.uuid4()))
        if not no_wait:
            _wait(client, placed, found, as_json=as_json)
        elif as_json:
            show_one(asdict(placed), as_json=True)
        else:
            typer.echo(placed.id)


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


def _wait(client: Client, placed: Reboot, target: Target, *, as_json: bool) -> None:
    """Follow a reboot and print its result; the exit code is 1 unless the reboot is confirmed."""
    if not as_json:
        typer.echo("Rebooting.", err=True)
    follow_order(client, placed, as_json=as_json, with_output=as_json)
    ended = client.reboot(placed.id)
    if as_json:
        typer.echo(json.dumps({"event": END, "id": ended.id, "reboot": asdict(ended)}))
    else:
        if target.guest and ended.agent_id != placed.agent_id:
            target = target.on(client.inventory_item("guests", target.guest["id"])["node"])
        _print_result(ended, target.label)
    if ended.outcome not in GOOD:
        raise typer.Exit(1)


def _print_result(ended: Reboot, label: str) -> None:
    if ended.outcome in GOOD:
        typer.echo(f"{label}: rebooted.")
        return
    if ended.outcome in (Outcome.BLOCKED, Outcome.REFUSED):
        print_lines([f"{label}: not rebooted ({ended.outcome})."])
    else:
        print_lines([f"{label}: the reboot failed ({ended.outcome or ended.status})."])
    print_lines([ended.explanation], indent=2)
    print_lines([f"Details: nanny-ops task show {shortened(ended.id)}"])
