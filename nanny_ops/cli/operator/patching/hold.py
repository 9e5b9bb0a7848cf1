"""``nanny-ops hold``: packages that are held back, why and until when; the API calls a hold an exception."""

import shlex
import sys
from dataclasses import asdict
from datetime import timedelta
from difflib import get_close_matches
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support import short_id
from nanny_ops.cli.operator.support.command_group import Noun, NounGroup
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.name_lookup import GUEST_NAMES, find_agent, pick
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, moment, printable, show, show_one
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, NotFound, SettingsError
from nanny_ops.protocol.package_exception import PackageException
from nanny_ops.protocol.text.clock import now, stamp


class HoldGroup(NounGroup):
    """The commands of ``hold``; a package in place of one gets a hint."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Parse the command line; a word that resembles no command is taken for a package."""
        word = args[0] if args and not ctx.resilient_parsing else "-"
        if word in {"release", "unhold", "delete", "rm"}:
            ctx.fail(f"To end a hold, write 'nanny-ops hold remove {printable(shlex.join(args[1:2])) or 'PACKAGE'}'.")
        if not (word.startswith("-") or get_close_matches(word, list(self.commands), cutoff=0.75)):
            ctx.fail(f"To hold a package, write: nanny-ops hold add {printable(shlex.quote(word))} --reason REASON")
        return super().parse_args(ctx, args)


def _hold_id(typed: str) -> str:
    """Return the id of the hold of a package, or with a prefix; the hold of a user goes before a schedule's."""
    if typed and not short_id.FULL_ID.fullmatch(typed):
        with connect() as client:
            active = client.exceptions(short_id.MAX_SEARCHED, active="true", suspects="true")
        named = [hold for hold in active if typed in (hold.package, hold.label)]
        if not named and (key := short_id.match(typed, [hold.id for hold in active if hold.version])):
            return key
        if named and all(hold.version for hold in named):
            if len(named) > 1:
                listed = ", ".join(f"{hold.id} ({hold.label})" for hold in named)
                raise Conflict(f"Several versions of '{typed}' are held back; give one of these ids: {listed}.")
            return named[0].id
        there = [hold.package for hold in active if typed in hold.applies_to.replace(",", " ").split()]
        if there and not named:
            raise NotFound(f"There is no hold '{typed}'. Give the name of a package held there: {', '.join(there)}.")
    return str(short_id.prefix_callback("package-exceptions")(typed))


app = Noun("Hold packages back.", cls=HoldGroup)
COLUMNS: dict[str, Column] = {
    "hold": "id",
    "package": "label",
    "where": "where",
    "by": "held_by",
    "ends": "ends",
    "why": "reason",
    "made": Extra(("created_at", age)),
}
PROPOSAL_COLUMNS: dict[str, Column] = {
    "package": "package",
    "version": "version",
    "rolled back on": "rolled_back_on",
    "pending on": "waiting",
    "to hold it": "command",
}
Key = Annotated[str, typer.Argument(metavar="HOLD", help="The package, or the id of its hold.", callback=_hold_id)]


@app.command("add")
def add(
    package: Annotated[str, typer.Argument(help="The package's name, or a quoted pattern such as 'linux-image-*'.")],
    reason: Annotated[str, typer.Option(help="Reason, shown with every order and result.")],
    tag: Annotated[str, typer.Option(help="Only on guests and agents with this tag.")] = "",
    agent: Annotated[str, typer.Option("--agent", "--host", help="Only on this agent's host, not its guests.")] = "",
    guest: Annotated[str, typer.Option("--guest", "--vmid", help="Only on this guest: its number or name.")] = "",
    lifetime: Annotated[
        int,
        duration("Time until it expires; 0 for never.", "--expires-in", "--days", plain="d", high=100 * 366 * 86_400),
    ] = 0,
    expires_at: Annotated[str, typer.Option(help="Expiry time (UTC, ISO 8601).")] = "",
    as_json: AsJson = False,
) -> None:
    """Hold a package in all orders that have not started; by default for the whole team."""
    if sum(map(bool, (tag, agent, guest))) > 1:
        raise SettingsError("Give one of --tag, --agent and --guest.")
    if lifetime and expires_at:
        raise SettingsError("Give one of --expires-in (or --days) and --expires-at.")
    until = stamp(now() + timedelta(seconds=lifetime)) if lifetime else expires_at
    with connect() as client:
        body = {"package": package, "reason": reason, "expires_at": until, **_where(client, tag, agent, guest)}
        created = client.add_exception(body)
    if as_json:
        show_one(asdict(created), as_json=True)
    else:
        typer.echo(created.id)
        where = f"on {agent or guest}" if agent or guest else f"on all with the tag {tag}" if tag else "everywhere"
        end = f"until {moment(created.expires_at)} UTC" if created.expires_at else "until 'nanny-ops hold remove'"
        print(printable(f"{created.package} stays at its version {where}, {end}."), file=sys.stderr)
        print_affected_orders(created, "leaves")
        if created.hint:
            print(created.hint, file=sys.stderr)


@app.command("list")
def list_exceptions(
    every: Annotated[bool, typer.Option("--all", help="Include ended holds.")] = False,
    suspects: Annotated[
        bool, typer.Option("--suspects", help="With --json, include what schedules hold back, as the table does.")
    ] = False,
    as_json: AsJson = False,
    limit: Limit = 500,
) -> None:
    """List what you and the schedules hold back."""
    with connect() as client:
        # A program that lists the holds and removes each has never released a suspect.
        wanted = "true" if suspects or not as_json else ""
        found = client.exceptions(limit, active="" if every else "true", suspects=wanted)
    show([_json_row(hold) if as_json else _row(hold) for hold in found], COLUMNS, as_json=as_json)
    if not as_json and any(hold.active for hold in found):
        typer.echo("'nanny-ops hold remove PACKAGE' releases one.", err=True)


@app.command()
def proposals(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List the versions that are suspected of a rollback, and not held yet."""
    with connect() as client:
        # A program that adds each proposed hold also gets those that a schedule keeps for itself.
        found = client.proposed_holds(limit, suspects="" if as_json else "false")
    show([asdict(proposal) for proposal in found], PROPOSAL_COLUMNS, as_json=as_json)


@app.command("show")
def show_exception(exception: Key, as_json: AsJson = False) -> None:
    """Show one hold."""
    with connect() as client:
        found = client.exception(exception)
    show_one(asdict(found) if as_json else _row(found), as_json=as_json)


@app.command("remove")
def remove(exception: Key) -> None:
    """Release a hold, also one of a schedule; running orders keep it."""
    with connect() as client:
        ended = client.remove_exception(exception)
        active = client.exceptions(short_id.MAX_SEARCHED, active="true", suspects="true")
    others = [hold for hold in active if hold.package == ended.package]
    if ended.version:
        following = "" if others else f" The next run installs it on {ended.applies_to}."
        typer.echo(printable(f"{ended.label} is released.{following}"))
    else:
        typer.echo(f"{ended.package} is no longer held back by {ended.id}.")
    print_affected_orders(ended, "no longer leaves")
    for hold in others:
        still = f"{hold.label} is still held for {hold.applies_to} by {hold.held_by}"
        typer.echo(printable(f"{still}; '{hold.release_command}' releases it."), err=True)


def print_affected_orders(changed: PackageException, effect: str) -> None:
    """Print to stderr which orders a change affects: waiting ones, but not those that have started."""
    if changed.reaches:
        number = "1 order that waits" if changed.reaches == 1 else f"each of {changed.reaches} orders that wait"
        print(f"It counts at once: {number} {effect} {changed.package}.", file=sys.stderr)
    for order in changed.unreached:
        label = "an apply" if order.mode == "apply" else "a dry run"
        print(f"Too late for {order.operation_id}, {label} on {order.target} that is already running.", file=sys.stderr)


def _where(client: Client, tag: str, agent: str, guest: str) -> dict[str, str]:
    if tag:
        return {"scope": "group", "tag": tag}
    if agent:
        return {"scope": "host", "agent_id": find_agent(client, agent)["agent_id"]}
    if guest:
        found = pick(client.inventory("guests", 100_000), guest, GUEST_NAMES, "guest")
        return {"scope": "guest", "guest_id": found["id"]}
    return {"scope": "fleet"}


def _json_row(hold: PackageException) -> dict[str, Any]:
    named = hold.tag or hold.agent_id or hold.guest_id
    ended = "removed" if hold.removed_at else "" if hold.active else "expired"
    lasting = f"when {hold.ends_with}" if hold.version else "when removed"
    return {**asdict(hold), "where": f"{hold.scope} {named}".strip(), "ends": ended or age(hold.expires_at) or lasting}


def _row(hold: PackageException) -> dict[str, Any]:
    """Return a hold for people; an older control plane does not name what it applies to."""
    row = _json_row(hold)
    return row | {"label": hold.label, "where": hold.applies_to or row["where"]}
