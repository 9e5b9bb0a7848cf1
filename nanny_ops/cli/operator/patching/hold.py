"""``nanny-ops hold``: packages that are held back, why and until when; the API calls a hold an exception."""

import shlex
import sys
from collections import Counter
from contextlib import suppress
from dataclasses import asdict
from datetime import timedelta
from operator import attrgetter
from typing import Annotated, Any, NamedTuple

import typer

from nanny_ops.cli.operator.support import guest_as_package, short_id
from nanny_ops.cli.operator.support.command_group import Noun, NounGroup
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.hints import command_hint
from nanny_ops.cli.operator.support.name_lookup import ALL, GUEST_NAMES, find_agent, pick, suggestion
from nanny_ops.cli.terminal.table import (
    AsJson,
    Column,
    Extra,
    Limit,
    Note,
    age,
    in_order,
    moment,
    printable,
    show,
    show_one,
)
from nanny_ops.client import Client
from nanny_ops.errors import Conflict, Forbidden, NotFound, SettingsError
from nanny_ops.protocol.hold import PackageException
from nanny_ops.protocol.text.clock import now, stamp

#: Holds that agree in these differ only in their reason or their end.
SUBJECT = attrgetter("team_id", "package", "version", "scope", "tag", "agent_id", "guest_id")
PLACE = attrgetter("scope", "tag", "agent_id", "guest_id")
BEING_PINNED = (
    "It is being pinned, so that updates outside nanny-ops obey it too; 'nanny-ops hold list' shows the progress."
)


class HoldGroup(NounGroup):
    """The commands of ``hold``; a package in place of one gets a hint."""

    def check_command(self, ctx: Any, args: list[str]) -> None:
        """Take a word that resembles no command for a package."""
        word = args[0]
        if not (word.startswith("-") or word in self.commands or command_hint.for_verb(ctx, args)):
            ctx.fail(command_hint.for_package(ctx, args))
        super().check_command(ctx, args)


class Place(NamedTuple):
    """The scope that an option names, and the tag, host or guest as it was typed."""

    scope: str
    name: str


def _hold_ids(client: Client, typed: str, where: Place | None) -> list[str]:
    """Return the ids for a name or the prefix of an id, newest first; the hold of a user goes before a suspect's.

    There are several if a name is held twice for the same place. Raises NotFound, Conflict.
    """
    if short_id.FULL_ID.fullmatch(typed):
        return [typed]
    active = client.exceptions(short_id.MAX_SEARCHED, active="true", suspects="true")
    named = [hold for hold in active if typed in (hold.package, hold.label) or hold.is_namesake(typed)]
    if not named:
        return [_unnamed(typed, active)]
    there = _held_for(client, named, where) if where else named
    if where and not there:
        raise NotFound(f"'{typed}' has no hold just for {where.name}. {_choices(named)}.")
    exact = [hold for hold in there if typed in (hold.package, hold.label)] or there
    chosen = [hold for hold in exact if not hold.version] or exact
    if len(set(map(SUBJECT, chosen))) > 1:
        raise Conflict(f"'{typed}' has {len(chosen)} holds. {_choices(chosen)}")
    return [hold.id for hold in chosen]


def _outlasting(client: Client, new: PackageException) -> list[PackageException]:
    """Return the holds of users, for the same place or the whole team, that keep a package after a new hold's end."""
    if not new.expires_at:
        return []
    try:
        active = client.exceptions(short_id.MAX_SEARCHED, active="true")
    except Forbidden:  # a token may add holds without the right to read them
        return []
    longer = [hold for hold in active if not hold.expires_at or hold.expires_at > new.expires_at]
    covering = [hold for hold in longer if hold.team_id == new.team_id and hold.covers(new.package)]
    return [hold for hold in covering if hold.scope == "fleet" or PLACE(hold) == PLACE(new)]


def _held_for(client: Client, holds: list[PackageException], where: Place) -> list[PackageException]:
    """Return the holds for a place, by each of the names that ``hold add`` takes; a tag may have a guest's name."""
    of_several = [hold for hold in holds if hold.version and hold.scope == "fleet" and where.scope != "group"]
    holds = [hold for hold in holds if hold.scope == where.scope] + of_several
    if found := [hold for hold in holds if where.name in _places(hold) or where.name.lower() == hold.tag]:
        return found
    with suppress(NotFound):
        if where.scope == "guest":
            guest = pick(client.inventory("guests", ALL), where.name, GUEST_NAMES, "guest")
            # A suspect that is held on several guests has only the first names, as in "a, b and 3 more".
            found = [hold for hold in holds if hold.guest_id == guest["id"]]
            return found + [hold for hold in of_several if {guest["name"], "more"} & set(_places(hold))]
        if where.scope == "host":
            agent_id = find_agent(client, where.name)["agent_id"]
            return [hold for hold in holds if hold.agent_id == agent_id]
    return []


def _unnamed(typed: str, active: list[PackageException]) -> str:
    """Return the id for a word that is no held package: a prefix of an id, or the package of an ended hold."""
    if key := short_id.match(typed, [hold.id for hold in active if hold.version]):
        return key
    if there := [hold.package for hold in active if typed in _places(hold)]:
        raise NotFound(f"There is no hold '{typed}'. Give the name of a package held there: {', '.join(there)}.")
    key = str(short_id.prefix_callback("package-exceptions")(typed))
    if key == typed and (near := suggestion(typed, (hold.package for hold in active))):
        raise NotFound(f"There is no hold '{typed}'.{near}")
    return key


def _places(hold: PackageException) -> list[str]:
    """Return the words by which an option finds a hold: its guests, host or tag; none for the whole team."""
    if hold.tag:
        return [hold.tag]
    if hold.scope == "fleet" and not hold.version:
        return []
    return hold.applies_to.replace(",", " ").split()


def _choices(holds: list[PackageException]) -> str:
    """Return how to name each of several holds; only those that nothing else tells apart need their ids."""
    holds = list({SUBJECT(hold): hold for hold in holds}.values())
    names = [_exact_name(hold, holds) for hold in holds]
    told = [f"{name} ({hold.reason})" if name == hold.id else name for name, hold in zip(names, holds, strict=True)]
    if len(holds) == 1:
        return f"For its hold on {holds[0].applies_to}, give {told[0]}"
    return f"Give one of these: {'; '.join(told)}"


def _exact_name(hold: PackageException, among: list[PackageException]) -> str:
    """Return the arguments that mean this hold, and no other."""
    rivals = [other for other in among if other.label == hold.label and SUBJECT(other) != SUBJECT(hold)]
    if hold.version and hold.scope == "fleet":  # with one of its targets it would end only there
        return hold.id if rivals else shlex.quote(hold.label)
    place = _places(hold)[:1]
    if not place or any(place[0] in _places(other) for other in rivals if other.scope in {hold.scope, "fleet"}):
        return hold.id
    return shlex.join([hold.label, PLACE_OPTIONS[hold.scope], *place])


def _how_to_release(holds: list[PackageException]) -> str:
    """Return the hint below the list, with an example if a package alone does not tell its holds apart."""
    counts = Counter(hold.package for hold in holds)
    for hold in holds:
        if counts[hold.package] > 1:
            # A name and a place would release its twins too.
            has_twin = any(other.id != hold.id and SUBJECT(other) == SUBJECT(hold) for other in holds)
            command = f"nanny-ops hold remove {hold.id if has_twin else _exact_name(hold, holds)}"
            return f"{hold.package} has several holds. To release the first of them, run: {command}"
    return "'nanny-ops hold remove PACKAGE' releases one."


app = Noun("Hold packages at their installed version.", cls=HoldGroup)
COLUMNS: dict[str, Column] = {
    "package": "label",
    "held for": "where",
    "held by": "held_by",
    "ends": "ends",
    "reason": Note("reason"),
    "created": Extra(("created_at", age)),
    "id": Extra("id"),
    "binds": "binds",
}
PIPED = in_order(COLUMNS, "id")
PROPOSAL_COLUMNS: dict[str, Column] = {
    "package": "package",
    "version": "version",
    "rolled back on": "rolled_back_on",
    "pending on": "waiting",
    "to hold it": "command",
}
Key = Annotated[str, typer.Argument(metavar="HOLD", help="The package, or the id of its hold.")]
Keys = Annotated[list[str], typer.Argument(metavar="HOLD...", help="The packages, or the ids of their holds.")]
PLACE_OPTIONS = {"guest": "--guest", "host": "--host", "group": "--tag"}
OnGuest = Annotated[str, typer.Option(help="Only the hold for this guest.")]
OnHost = Annotated[str, typer.Option(help="Only the hold for this host.")]
OnTag = Annotated[str, typer.Option(help="Only the hold for this tag.")]


@app.command("add")
def add(
    package: Annotated[str, typer.Argument(help="A package, application or image, or a pattern such as 'php*'.")],
    reason: Annotated[str, typer.Option(help="Reason, shown with every task and result.")],
    tag: Annotated[str, typer.Option(help="Only on guests and agents with this tag.")] = "",
    agent: Annotated[str, typer.Option("--host", help="Only on this host, not its guests.")] = "",
    guest: Annotated[str, typer.Option(help="Only on this guest: its number or name.")] = "",
    lifetime: Annotated[
        int,
        duration("Time until it expires; 0 for never.", "--days", plain="d", high=100 * 366 * 86_400),
    ] = 0,
    expires_at: Annotated[str, typer.Option(help="Expiry time (UTC, ISO 8601).")] = "",
    as_json: AsJson = False,
) -> None:
    """Hold a package at its installed version; by default for the whole team. Running tasks are not affected."""
    _one_place(tag, agent, guest)
    if lifetime and expires_at:
        raise SettingsError("Give one of --days and --expires-at.")
    until = stamp(now() + timedelta(seconds=lifetime)) if lifetime else expires_at
    with connect() as client:
        body = {"package": package, "reason": reason, "expires_at": until, **_where(client, tag, agent, guest)}
        guest_as_package.check(client, [package], is_quiet=bool(guest), is_hold=True)
        created = client.add_exception(body)
        longer = [] if as_json else _outlasting(client, created)
    if as_json:
        show_one(asdict(created), as_json=True)
    else:
        typer.echo(created.id)
        where = (
            f"on {agent or guest}" if agent or guest else f"on all with the tag {tag}" if tag else "in the whole team"
        )
        end = f"until {moment(created.expires_at)} UTC" if created.expires_at else "until 'nanny-ops hold remove'"
        print(printable(f"{created.package} stays at its version {where}, {end}."), file=sys.stderr)
        if created.pin_pending:
            typer.echo(BEING_PINNED, err=True)
        for hold in longer:
            still = f"After that, another hold of {hold.package} still keeps it ({hold.reason})"
            typer.echo(printable(f"{still}; to release that, run: nanny-ops hold remove {hold.id}"), err=True)
        print_affected_orders(created, "skips")
        if created.hint:
            print(created.hint, file=sys.stderr)


@app.command("list")
def list_holds(
    every: Annotated[bool, typer.Option("--all", help="Include ended holds.")] = False,
    suspects: Annotated[
        bool, typer.Option("--suspects", help="With --json, include automatic holds, as the table does.")
    ] = False,
    as_json: AsJson = False,
    limit: Limit = 500,
) -> None:
    """List your holds, and the automatic holds of suspected updates."""
    with connect() as client:
        # A program that lists the holds and removes each has never released a suspect.
        wanted = "true" if suspects or not as_json else ""
        found = client.exceptions(limit, active="" if every else "true", suspects=wanted)
    show([_json_row(hold) if as_json else _row(hold) for hold in found], COLUMNS, as_json=as_json, piped=PIPED)
    active = [hold for hold in found if hold.active]
    if active and not as_json:
        typer.echo(printable(_how_to_release(active)), err=True)
        if active[0].hint:
            typer.echo(printable(active[0].hint), err=True)


@app.command()
def proposals(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List the versions that may have caused a rollback and are not held yet."""
    with connect() as client:
        # A program that adds each proposed hold also gets those that are held as suspects.
        found = client.proposed_holds(limit, suspects="" if as_json else "false")
    show([asdict(proposal) for proposal in found], PROPOSAL_COLUMNS, as_json=as_json)


@app.command("show")
def show_hold(exception: Key, guest: OnGuest = "", host: OnHost = "", tag: OnTag = "", as_json: AsJson = False) -> None:
    """Show one hold."""
    with connect() as client:
        found = client.exception(_hold_ids(client, exception, _one_place(tag, host, guest))[0])
    show_one(asdict(found) if as_json else _summary(found), as_json=as_json)


@app.command("remove")
def remove(exception: Keys, guest: OnGuest = "", host: OnHost = "", tag: OnTag = "") -> None:
    """Release a manual or automatic hold; running tasks are not affected."""
    where = _one_place(tag, host, guest)
    with connect() as client:
        before = client.exceptions(short_id.MAX_SEARCHED, active="true")
        named = list(dict.fromkeys(tuple(_hold_ids(client, typed, where)) for typed in exception))
        for keys in named[1:]:
            client.exception(keys[0])  # an unknown name fails before the first release
        released = [[_release(client, key, where) for key in keys] for keys in named]
        active = client.exceptions(short_id.MAX_SEARCHED, active="true", suspects="true")
    for holds in released:
        _print_release(holds, before, active, where)


def _print_release(
    holds: list[PackageException], before: list[PackageException], active: list[PackageException], where: Place | None
) -> None:
    """Print that the holds of one name have ended, and which others still keep the package or its source.

    Whoever names no place may mean every place, and is also told of the package's holds elsewhere.
    """
    *twins, ended = holds
    others = ended.still_held_by(active)
    staying = [hold for hold in active if hold in others or (not where and hold.covers(ended.package))]
    if ended.version:
        following = "" if others else f" The next patch may install it on {ended.applies_to}."
        typer.echo(printable(f"{ended.label} is released.{following} {ended.reason}"))
        if ended.hint:
            typer.echo(printable(ended.hint), err=True)
    else:
        typer.echo(printable(f"{ended.package} is no longer held for {_row(ended)['where']}."))
        if ended.id not in {hold.id for hold in before}:
            typer.echo("That hold had already ended, so nothing was released; see 'nanny-ops hold list'.", err=True)
    if twins:
        reasons = "; ".join(hold.reason for hold in (*twins, ended))
        typer.echo(printable(f"It had {len(twins) + 1} holds there: {reasons}"), err=True)
    print_affected_orders(ended, "no longer skips")
    for hold in staying:
        still = f"{hold.label} is still held for {hold.applies_to} by {hold.held_by}"
        typer.echo(
            printable(f"{still}; to release it, run: nanny-ops hold remove {_exact_name(hold, staying)}"), err=True
        )


def print_affected_orders(changed: PackageException, effect: str) -> None:
    """Print to stderr which orders a change affects: waiting ones, but not those that have started."""
    if changed.reaches:
        number = "1 waiting task" if changed.reaches == 1 else f"each of {changed.reaches} waiting tasks"
        print(f"The change applies immediately: {number} {effect} {changed.package}.", file=sys.stderr)
    for order in changed.unreached:
        label = "a patch" if order.mode == "apply" else "a dry run"
        print(f"Too late for {order.operation_id}, {label} on {order.target} that is already running.", file=sys.stderr)


def _release(client: Client, key: str, where: Place | None) -> PackageException:
    """End a hold; a suspect of several targets ends only for the one that is named."""
    if where is None or not (hold := client.exception(key)).version or hold.scope != "fleet":
        return client.remove_exception(key)
    if where.scope == "group":
        raise SettingsError(f"{hold.label} is not held by a tag; name a guest with --guest.")
    if where.scope == "host":
        return client.release_suspect(key, find_agent(client, where.name)["agent_id"])
    return client.release_suspect(key, pick(client.inventory("guests", ALL), where.name, GUEST_NAMES, "guest")["id"])


def _one_place(tag: str, host: str, guest: str) -> Place | None:
    """Return the place that was given, if any. Raises SettingsError."""
    given = [Place(scope, name) for scope, name in {"group": tag, "host": host, "guest": guest}.items() if name]
    if given[1:]:
        raise SettingsError("Give one of --tag, --host and --guest.")
    return given[0] if given else None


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


def _summary(hold: PackageException) -> dict[str, Any]:
    """Return the main fields of a hold; --json has the rest."""
    row = _row(hold)
    return {
        "package": hold.label,
        "held for": row["where"],
        "held by": hold.held_by,
        "reason": hold.reason,
        "created": hold.created_at,
        "ends": row["ends"],
        "id": hold.id,
        "binds": hold.binds,
    }


def _row(hold: PackageException) -> dict[str, Any]:
    """Return a hold for people."""
    row = _json_row(hold)
    return row | {"label": hold.label, "binds": hold.binds, "where": hold.applies_to}
