"""``nanny-ops notification``: where failures and digests are sent."""

import sys
from dataclasses import asdict
from pathlib import Path
from typing import Annotated, get_args

import typer

from nanny_ops.cli.operator.support.command_group import Noun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal import prompt, text_input
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, age, flag, show, show_one
from nanny_ops.errors import ServiceFailed, SettingsError
from nanny_ops.protocol import text_file
from nanny_ops.protocol.notification import NotificationRule, NotificationTarget

app = Noun("Send failures and digests by mail, chat or webhook.")
COLUMNS: dict[str, Column] = {
    "name": "name",
    "to": "address",
    "rules": ("rules", ", ".join),
    "events": ("events", ", ".join),
    "enabled": ("enabled", flag),
    "pending": "pending",
    "last sent": ("last_sent_at", age),
    "error": "last_error",
    "id": Extra("id"),
}
LOG_COLUMNS: dict[str, Column] = {
    "queued": ("created_at", age),
    "status": "status",
    "attempts": "attempts",
    "title": ("message", lambda message: message["title"]),
    "error": "error",
}
Name = Annotated[str, typer.Argument(help="The target's name.")]
UrlFile = Annotated[Path | None, typer.Option(help="File with the Apprise or webhook URL; - to type or pipe it.")]
SecretFile = Annotated[Path | None, typer.Option(help="File with the secret that signs a webhook.")]
Rules = Annotated[list[str] | None, typer.Option("--rule", help="failures, changes, digest or all; repeatable.")]
Events = Annotated[list[str] | None, typer.Option("--event", help="Only such events, as 'rollout.*'; repeatable.")]


@app.command("add")
def add(
    name: Name,
    url_file: UrlFile = None,
    rules: Rules = None,
    events: Events = None,
    secret_file: SecretFile = None,
    as_json: AsJson = False,
) -> None:
    """Add a target, by default for failures. The URL is asked for or read from standard input."""
    if "://" in name:
        raise SettingsError("Give a name, such as on-call; the URL is asked for, or read from --url-file.")
    body = {"name": name, **_fields(url_file or Path("-"), secret_file, rules, events)}
    with connect() as client:
        _print(client.add_notification_target(body), "Added", as_json=as_json)


@app.command("list")
def list_targets(as_json: AsJson = False, limit: Limit = 500) -> None:
    """List targets."""
    with connect() as client:
        show([asdict(target) for target in client.notification_targets(limit)], COLUMNS, as_json=as_json)


@app.command("show")
def show_target(name: Name, as_json: AsJson = False) -> None:
    """Show a target, without its URL and secret."""
    with connect() as client:
        show_one(asdict(client.notification_target(name)), as_json=as_json)


@app.command("change")
def change(
    name: Name,
    url_file: UrlFile = None,
    rules: Rules = None,
    events: Events = None,
    secret_file: SecretFile = None,
    enabled: Annotated[bool | None, typer.Option("--enable/--disable", help="A disabled target misses events.")] = None,
    as_json: AsJson = False,
) -> None:
    """Change a target; omitted options keep their values."""
    fields = _fields(url_file, secret_file, rules, events)
    if not fields and enabled is None:
        raise SettingsError("Give what to change, such as --rule digest or --disable.")
    with connect() as client:
        _print(client.change_notification_target(name, {**fields, "enabled": enabled}), "Changed", as_json=as_json)


@app.command("test")
def send_test(name: Name, as_json: AsJson = False) -> None:
    """Send a test message; fail if it is not accepted."""
    with connect() as client:
        delivery = client.send_test_notification(name)
    if as_json:
        show_one(asdict(delivery), as_json=True)
    if delivery.status != "sent":
        raise ServiceFailed(delivery.error)
    if not as_json:
        typer.echo(f"Sent a test message to {name}.")


@app.command("log")
def log(name: Name, as_json: AsJson = False, limit: Limit = 50) -> None:
    """List a target's messages, newest first."""
    with connect() as client:
        show([asdict(item) for item in client.notification_deliveries(name, limit)], LOG_COLUMNS, as_json=as_json)


@app.command("retry")
def retry(name: Name) -> None:
    """Send the failed and pending messages now."""
    with connect() as client:
        typer.echo(f"Messages queued for {name}: {client.retry_notifications(name).pending}.")


@app.command("remove")
def remove(name: Name, as_json: AsJson = False) -> None:
    """Delete a target with its pending messages."""
    with connect() as client:
        _print(client.remove_notification_target(name), "Removed", as_json=as_json)


def _words(values: list[str] | None) -> list[str]:
    """Split the values of a repeatable option at commas and spaces."""
    return " ".join(values or ()).replace(",", " ").split()


def _fields(
    url: Path | None, secret: Path | None, rules: list[str] | None, events: list[str] | None
) -> dict[str, object]:
    rules, events = _words(rules), _words(events)
    for rule in rules:
        if rule not in get_args(NotificationRule):
            raise SettingsError(f"There is no rule {rule!r}; use {', '.join(get_args(NotificationRule))}.")
    fields = {
        "url": url and _read(url, "URL"),
        "secret": secret and _read(secret, "Secret"),
        "rules": rules,
        "events": events,
    }
    return {name: value for name, value in fields.items() if value}


def _read(path: Path, label: str) -> str:
    """Return a secret value; as an argument every user of the machine could read it."""
    option = f"--{label.lower()}-file"
    if str(path) == "-":
        value = prompt.ask(label, option, hidden=True) if sys.stdin.isatty() else text_input.next_line()
    else:
        try:
            value = text_file.value(text_input.read_bytes(path))
        except ValueError as error:
            raise SettingsError(f"{path}: {error}.") from None
    if not value.strip():
        raise SettingsError(f"{label} is empty; give it on standard input or with {option}.")
    return value


def _print(target: NotificationTarget, verb: str, *, as_json: bool) -> None:
    if as_json:
        show_one(asdict(target), as_json=True)
        return
    typer.echo(f"{verb} {target.name} ({target.address}): {', '.join(target.rules) if target.enabled else 'disabled'}.")
    if target.secret:
        typer.echo(f"Signing secret, shown only now: {target.secret}")
