"""``nanny-ops notification``: where the report and failures are sent."""

import shlex
import sys
from dataclasses import asdict, replace
from pathlib import Path
from typing import Annotated, get_args

import typer

from nanny_ops.cli.operator.support.command_group import Noun, WithDryRun
from nanny_ops.cli.operator.support.credential import connect
from nanny_ops.cli.terminal import prompt, text_input
from nanny_ops.cli.terminal.table import AsJson, Column, Extra, Limit, Note, age, flag, show, show_one
from nanny_ops.errors import ServiceFailed, SettingsError, ValidationFailed
from nanny_ops.protocol.logic.mail_account import MailAccount
from nanny_ops.protocol.notification import HEARTBEAT, NotificationRule, NotificationTarget
from nanny_ops.protocol.text import text_file

app = Noun("Send reports and alerts by e-mail, push, chat or webhook; send a heartbeat.")
#: The rule ``report`` has the name ``digest`` in the API.
RULES = {"report": "digest", **{rule: rule for rule in get_args(NotificationRule)}}
MAIL_RULES = ["digest", "failures"]


def _name_rules(rules: list[NotificationRule]) -> str:
    if not rules:  # every other target has one
        return HEARTBEAT
    return ", ".join("report" if rule == "digest" else rule for rule in rules)


COLUMNS: dict[str, Column] = {
    "name": "name",
    "to": "address",
    "recipients": ("recipients", ", ".join),
    "rules": ("rules", _name_rules),
    "events": ("events", ", ".join),
    "enabled": ("enabled", flag),
    "unsent": "pending",
    "last sent": ("last_sent_at", age),
    "error": Note("last_error"),
    "id": Extra("id"),
}
LOG_COLUMNS: dict[str, Column] = {
    "queued": ("created_at", age),
    "status": "status",
    "attempts": "attempts",
    "title": ("message", lambda message: message["title"]),
    "error": Note("error"),
}
Name = Annotated[str, typer.Argument(help="The target's name.")]
UrlFile = Annotated[Path | None, typer.Option(help="File with a URL; - to type or pipe it.")]
SecretFile = Annotated[Path | None, typer.Option(help="File with a webhook's signing secret.")]
Heartbeat = Annotated[bool, typer.Option("--heartbeat", help="Call Healthchecks or Uptime Kuma regularly.")]
Rules = Annotated[
    list[str] | None,
    typer.Option("--rule", help="report, failures, changes, all, cves-weekly, cves-monthly; repeatable."),
]
Events = Annotated[list[str] | None, typer.Option("--event", help="Only events like 'rollout.*'; repeatable.")]

Mail = Annotated[list[str] | None, typer.Option("--mail", help="Mail to this address; repeatable.")]
Server = Annotated[str, typer.Option(help="SMTP server, HOST[:PORT]; default localhost.")]
User = Annotated[str, typer.Option(help="SMTP user; prompts for the password.")]
PasswordFile = Annotated[Path | None, typer.Option(help="File with the SMTP password.")]
Sender = Annotated[str, typer.Option("--from", help="Sender; default: the user or the recipient.")]
Security = Annotated[str, typer.Option(help="starttls, tls or none; default by port.")]


@app.command("add")
def add(
    name: Name,
    mail: Mail = None,
    server: Server = "",
    user: User = "",
    password_file: PasswordFile = None,
    sender: Sender = "",
    security: Security = "",
    url_file: UrlFile = None,
    rules: Rules = None,
    events: Events = None,
    secret_file: SecretFile = None,
    heartbeat: Heartbeat = False,
    as_json: AsJson = False,
) -> None:
    """Add a mail address for reports and failures, or a URL for failures or a heartbeat."""
    if "://" in name:
        raise SettingsError("Give a name, such as on-call; the URL is asked for, or read from --url-file.")
    account = MailAccount(recipients=",".join(mail or ()), server=server, user=user, sender=sender, security=security)
    if heartbeat and (mail or rules or events or secret_file):
        raise SettingsError("A heartbeat takes only a URL. Add another notification for mail, rules and events.")
    url = _url(account, password_file, url_file) or _read(Path("-"), "URL")
    body = {"name": name, **({"rules": MAIL_RULES} if mail else {}), **_fields(url, secret_file, rules, events)}
    if heartbeat:
        body["heartbeat"] = True
    with connect() as client:
        added = client.add_notification_target(body)
    _print(added, "Added", as_json=as_json)
    if added.advice and not as_json:
        typer.echo(added.advice)
    if (mail or heartbeat) and not as_json:
        typer.echo(f"Try it: nanny-ops notification test {shlex.quote(name)}")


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
    mail: Mail = None,
    server: Server = "",
    user: User = "",
    password_file: PasswordFile = None,
    sender: Sender = "",
    security: Security = "",
    url_file: UrlFile = None,
    rules: Rules = None,
    events: Events = None,
    secret_file: SecretFile = None,
    enabled: Annotated[bool | None, typer.Option("--enable/--disable", help="A disabled target gets nothing.")] = None,
    as_json: AsJson = False,
) -> None:
    """Change the given settings; --mail replaces the whole mail account."""
    account = MailAccount(recipients=",".join(mail or ()), server=server, user=user, sender=sender, security=security)
    if mail and not server:
        raise SettingsError("--mail replaces the whole mail account; give --server again, and --user if it has one.")
    fields = _fields(_url(account, password_file, url_file), secret_file, rules, events)
    if not fields and enabled is None:
        raise SettingsError("Give what to change, such as --rule report or --disable.")
    with connect() as client:
        changed = client.change_notification_target(name, {**fields, "enabled": enabled})
    _print(changed, "Changed", as_json=as_json)
    if url_file and changed.advice and not as_json:
        typer.echo(changed.advice)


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


@app.command("remove", cls=WithDryRun)
def remove(name: Name, as_json: AsJson = False) -> None:
    """Delete a target with its pending messages."""
    with connect() as client:
        _print(client.remove_notification_target(name), "Removed", as_json=as_json)


def _words(values: list[str] | None) -> list[str]:
    """Split the values of a repeatable option at commas and spaces."""
    return " ".join(values or ()).replace(",", " ").split()


def _url(account: MailAccount, password_file: Path | None, url_file: Path | None) -> str:
    """Return the URL that the options give; empty if they give none."""
    if not account.recipients:
        if password_file or any(vars(account).values()):
            raise SettingsError("The options of a mail account need a recipient; add --mail ADDRESS.")
        return _read(url_file, "URL") if url_file else ""
    if url_file:
        raise SettingsError("Give either --mail or --url-file.")
    password = _read(password_file or Path("-"), "Password") if account.user or password_file else ""
    try:
        return replace(account, server=account.server or "localhost:25", password=password).to_url()
    except ValidationFailed as error:
        option = {"recipients": "mail", "sender": "from"}.get(error.field, error.field)
        raise SettingsError(f"--{option}: {error.problem}") from None


def _fields(url: str, secret: Path | None, rules: list[str] | None, events: list[str] | None) -> dict[str, object]:
    rules, events = _words(rules), _words(events)
    for rule in rules:
        if rule == HEARTBEAT:
            raise SettingsError("A heartbeat is not a rule; add one with: nanny-ops notification add NAME --heartbeat")
        if rule not in RULES:
            raise SettingsError(
                f"There is no rule {rule!r}; use report, failures, changes, all, cves-weekly or cves-monthly."
            )
    chosen = list(dict.fromkeys(RULES[rule] for rule in rules))
    fields = {"url": url, "secret": secret and _read(secret, "Secret"), "rules": chosen, "events": events}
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
        mail = " For mail, give --mail ADDRESS instead." if label == "URL" else ""
        raise SettingsError(f"{label} is empty; give it on standard input or with {option}.{mail}")
    return value


def _print(target: NotificationTarget, verb: str, *, as_json: bool) -> None:
    if as_json:
        show_one(asdict(target), as_json=True)
        return
    to = ", ".join(target.recipients) or target.address
    typer.echo(f"{verb} {target.name} ({to}): {_name_rules(target.rules) if target.enabled else 'disabled'}.")
    if target.secret:
        typer.echo(f"Signing secret, shown only now: {target.secret}")
