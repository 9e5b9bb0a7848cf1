"""What no longer arrives after a notification is changed or removed. No sentence has a URL or a secret."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace

from nanny_ops.control.losses import originals
from nanny_ops.control.losses.describe.context import Context, Found, dropped, named
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.store import Target
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic import mail_account, plan_words
from nanny_ops.protocol.loss import Loss
from nanny_ops.protocol.notification import HEARTBEAT, NotificationChange
from nanny_ops.protocol.text.plural import counted

#: What each rule sends.
MESSAGES = {
    "digest": "the run report",
    "failures": "the alarms about failures",
    "changes": "the messages about recoveries",
    "all": "the other events",
    "cves-weekly": "the weekly CVE report",
    "cves-monthly": "the monthly CVE report",
    HEARTBEAT: "the heartbeat",
}


def remove(context: Context, key: str) -> Found:
    """Describe the removal of a notification."""
    row = notification_target.writable(context.tx, context.person, key)
    shown = notification_target.to_response(context.tx, row)
    names = shown.recipients or [row.address]
    yield originals.Notification.read(context.tx, row.id)
    text = f"The notification {row.name} to {', '.join(names)} is deleted, with its credentials."
    yield Loss(code="notification", text=text, names=names)
    yield from _messages(context, row, ())
    if logged := notification_store.page(context.tx, row.id, 1, 0, None)[1]:
        text = f"Its log of {counted(logged, 'message')} is deleted, {shown.pending} of them unsent."
        yield Loss(code="messages", text=text, final=True)


def change(context: Context, key: str) -> Found:
    """Describe the change of a notification."""
    row = notification_target.writable(context.tx, context.person, key)
    request = context.body(NotificationChange)
    yield originals.Notification.read(context.tx, row.id)
    new = replace(row, rules=request.rules or row.rules, enabled=request.enabled is not False)
    yield from _messages(context, row, _sent(new))
    if request.events is not None and (events := dropped(row.events or ["*"], request.events or ["*"])):
        before, after = (", ".join(patterns) or "all" for patterns in (row.events, request.events))
        text = f"{row.name} gets these events: {after} (was: {before})."
        yield Loss(code="events", text=text, names=events, asks=bool(request.events))
    with suppress(Conflict):  # a URL that cannot be decrypted is lost already
        yield from _endpoint(context, row, request)


def _endpoint(context: Context, row: Target, request: NotificationChange) -> Found:
    old = notification_target.endpoint_of(context.tx, row)
    if request.secret and old.secret:
        yield Loss(code="secret", text=f"The secret that signs the messages of {row.name} is replaced.", asks=False)
    if not (url := mail_account.url_of(request)):
        return
    account = mail_account.from_url(url)
    recipients = notification_target.to_response(context.tx, row).recipients
    if gone := dropped(recipients, account.recipients.split(", ") if account else []):
        yield Loss(code="recipients", text=f"{row.name} no longer writes to {named(gone, 'recipient')}.", names=gone)
    else:  # also for the same URL, so that the answer confirms no guess of it
        text = f"The address of {row.name} ({row.address}) is replaced, with its credentials."
        yield Loss(code="address", text=text, names=[row.address], asks=False)


def _sent(target: Target) -> list[str]:
    if not target.enabled:
        return []
    implied = ["failures", "changes"] if {"all", "changes"} & set(target.rules) else []
    return [rule for rule in MESSAGES if rule in {*target.rules, *implied, target.type}]


def _messages(context: Context, row: Target, kept: Collection[str]) -> Found:
    gone = [rule for rule in _sent(row) if rule not in kept]
    if not gone:
        return
    others = [other for other in notification_store.of_teams(context.tx, [row.team_id]) if other.id != row.id]
    text = f"{row.name} no longer gets {plan_words.join(MESSAGES[rule] for rule in gone)}."
    last = dropped(gone, [rule for other in others for rule in _sent(other)])
    if last == gone:
        text += " Nor does any other notification."
    elif last:
        text += f" No other notification gets {plan_words.join(MESSAGES[rule] for rule in last)}."
    yield Loss(code="rules", text=text, names=gone)
