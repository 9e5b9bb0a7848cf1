"""``nanny-ops playbook``: what the control plane can run, and its runs."""

import json
import sys
from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Any

import typer

from nanny_ops.cli.operator.support import repetition
from nanny_ops.cli.operator.support.choice import choice
from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.operator.support.duration import duration
from nanny_ops.cli.operator.support.live import Live, follow, playbook_line
from nanny_ops.cli.operator.support.short_id import BY_PLAYBOOK, id_argument
from nanny_ops.cli.terminal import text_input
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, moment, show, show_one
from nanny_ops.cli.terminal.value_format import join_first
from nanny_ops.client import Client
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.playbook_run import GOOD_RUNS, PlaybookRun, RunStatus
from nanny_ops.protocol.text.plural import counted

app = Noun("Run playbooks on the control plane.")
COLUMNS: dict[str, Column] = {
    "playbook": "name",
    "from": Extra("origin"),
    "changes": "changes",
    "what": "description",
    "trouble": "trouble",
}
OPTIONS: dict[str, Column] = {
    "variable": "name",
    "type": "type",
    "required": "required",
    "default": "default",
    "choices": "choices",
    "what": "description",
}
RUNS: dict[str, Column] = {
    "run": "id",
    "playbook": "playbook",
    "check": "check",
    "state": "state",
    "why": "reason",
    "when": ("created_at", age),
}
HOSTS = ("ok", "changed", "failures", "unreachable", "skipped", "rescued", "ignored")
Key = Annotated[str, id_argument("RUN", "playbook-runs", text=BY_PLAYBOOK)]
Name = Annotated[str, typer.Argument(help="The playbook's name.")]
Watch = Annotated[bool, typer.Option("--watch", help="Follow it to its end; exit code 1 on failure.")]
#: Number of host names to show.
HOSTS_SHOWN = 5


@app.command("list")
def list_playbooks(as_json: AsJson = False, limit: Limit = 200) -> None:
    """List playbooks by name."""
    with connect() as client:
        show(client.playbooks(limit), COLUMNS, as_json=as_json)


@app.command("show")
def show_playbook(name: Name, as_json: AsJson = False) -> None:
    """Show one playbook with the variables that it takes."""
    with connect() as client:
        found = client.playbook(name)
    if as_json:
        show_one(found, as_json=True)
        return
    show_one({key: value for key, value in found.items() if key != "options"}, as_json=False)
    if found["options"]:
        print()
        show(found["options"], OPTIONS, as_json=False, title="Variables")


@app.command("run")
def run(
    name: Name,
    var: Annotated[
        list[str] | None, typer.Option("--var", "-e", help="NAME=VALUE; the value is JSON or plain text.")
    ] = None,
    vars_file: Annotated[Path | None, typer.Option(help="A YAML or JSON file of variables.")] = None,
    limit: Annotated[list[str] | None, typer.Option("--limit", help="A host or group; repeatable.")] = None,
    new_host: Annotated[
        list[str] | None, typer.Option("--new-host", help="NAME=ADDRESS of a host without agent; repeatable.")
    ] = None,
    host_keys: Annotated[Path | None, typer.Option(help="Host keys to trust in this run, from ssh-keyscan.")] = None,
    check: Annotated[
        bool, typer.Option("--dry-run", "--check", help="Change nothing; show what would change.")
    ] = False,
    no_check_first: Annotated[
        bool, typer.Option("--no-check-first", help="Run without a prior dry run; needs a reason.")
    ] = False,
    reason: Annotated[str, typer.Option(help="Reason for skipping the dry run.")] = "",
    timeout: Annotated[int, duration("Timeout; 0 for the default.")] = 0,
    yes: Annotated[bool, typer.Option("--yes", "-y", help="Do not ask before a run on all hosts.")] = False,
    watch: Watch = False,
    as_json: AsJson = False,
) -> None:
    """Run a playbook; one that makes changes needs a successful --dry-run first."""
    body: dict[str, Any] = {
        "playbook": name,
        "limit": limit or [],
        "new_hosts": [new_hosts_of(host) for host in new_host or []],
        "host_keys": text_input.read_host_keys(host_keys) if host_keys else [],
        "check": check,
        "no_check_first": no_check_first,
        "reason": reason,
        "timeout_seconds": timeout,
    }
    with connect() as client:
        kinds = {option["name"]: option["type"] for option in client.playbook(name)["options"]} if var else {}
        body["vars"] = variables(var or [], vars_file, kinds)
        if not (limit or yes):
            confirm_all_hosts(client, body)
        placed = client.run_playbook(body)
        if watch:
            watch_run(client, placed, as_json=as_json)
            return
    if as_json:
        show_one(asdict(placed), as_json=True)
    else:
        typer.echo(placed.id)


@app.command("runs")
def runs(
    playbook: Annotated[str, typer.Option(help="Only for this playbook.")] = "",
    status: Annotated[str, choice(RunStatus, "Only with this status")] = "",
    as_json: AsJson = False,
    limit: Limit = 50,
) -> None:
    """List runs, newest first."""
    with connect() as client:
        found = client.playbook_runs(limit, playbook=playbook, status=status)
    rows = [asdict(run) for run in found]
    show(
        rows if as_json else [{**row, "state": row["outcome"] or row["status"]} for row in rows], RUNS, as_json=as_json
    )


@app.command("log")
def log(
    run_id: Key,
    output: Annotated[bool, typer.Option("--output", help="Print Ansible's output instead of events.")] = False,
    watch: Watch = False,
    as_json: AsJson = False,
) -> None:
    """Show a run's events and recap; --watch follows it to its end."""
    with connect() as client:
        found = client.playbook_run(run_id)
        if output:
            _print_output(client, run_id)
            return
        if watch:
            watch_run(client, found, as_json=as_json)
            return
        seq = 0
        while events := client.playbook_events(run_id, seq):
            for event in events:
                print(json.dumps(event) if as_json else playbook_line(event))
            seq = events[-1]["seq"]
    if not as_json:
        _recap(found)


def confirm_all_hosts(client: Client, order: Mapping[str, Any], *, can_ask: bool | None = None) -> None:
    """Show how many hosts an order without a limit targets, and on a terminal ask for confirmation.

    Without a terminal it runs, so that cron jobs keep working. Raises typer.Exit if the answer is no.
    """
    hosts = client.playbook_scope(order).hosts
    if not hosts:
        return
    number = counted(len(hosts), "host")
    message = f"Without --limit, '{order['playbook']}' may run on {number}: {join_first(hosts, HOSTS_SHOWN)}."
    if not (sys.stdin.isatty() and sys.stderr.isatty() if can_ask is None else can_ask):
        typer.echo(f"{message} --limit chooses hosts or groups; --yes silences this line.", err=True)
    elif not typer.confirm(f"{message} Run it?", err=True):
        typer.echo("Nothing was started.", err=True)
        raise typer.Exit(1)


def variables(given: list[str], file: Path | None, kinds: Mapping[str, str]) -> dict[str, Any]:
    """Read variables; a value that is JSON is parsed as JSON, unless the playbook expects a string.

    Raises SettingsError.
    """
    pairs = []
    for item in given:
        name, sign, text = item.partition("=")
        if not sign or not name:
            raise SettingsError(f"--var '{item}' is not of the form NAME=VALUE.")
        pairs.append((name, text if kinds.get(name) in {"str", "path"} else _json(text)))
    return (text_input.read_object(file) if file is not None else {}) | repetition.to_fields("--var", pairs)


def new_hosts_of(given: str) -> dict[str, str]:
    """Read NAME=ADDRESS. Raises SettingsError."""
    name, sign, address = given.partition("=")
    if not sign or not name or not address:
        raise SettingsError(f"--new-host '{given}' is not of the form NAME=ADDRESS.")
    return {"name": name, "address": address}


def _json(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        return text


def watch_run(client: Client, run: PlaybookRun, *, as_json: bool) -> None:
    """Follow a run and print its recap; the exit code is 1 unless it succeeds."""
    follow(client, "playbook-runs", run.id, Live(None, as_json=as_json))
    ended = client.playbook_run(run.id)
    if as_json:
        print(json.dumps(asdict(ended)), flush=True)
    else:
        _recap(ended)
    if ended.outcome not in GOOD_RUNS:
        raise typer.Exit(1)


def _recap(run: PlaybookRun) -> None:
    rows = [{"host": name, **{word: getattr(stats, word) for word in HOSTS}} for name, stats in run.hosts.items()]
    if rows:
        print()
        show(rows, {"host": "host", **{word: word for word in HOSTS}}, as_json=False)
    left = f" {counted(run.left_out, 'event was', 'events were')} over the limit and dropped." if run.left_out else ""
    state = run.outcome or run.status
    when = f", {moment(run.ended_at)} UTC" if run.ended_at else ""
    typer.echo(f"{run.id}: {state}{when}. {run.reason}{left}".rstrip())


def _print_output(client: Client, run_id: str) -> None:
    offset = 0
    while piece := client.playbook_output(run_id, offset):
        sys.stdout.buffer.write(piece)
        offset += len(piece)
    sys.stdout.buffer.flush()
