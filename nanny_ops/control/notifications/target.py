"""Notification targets: admins add and change them; their URLs and secrets are stored encrypted."""

import difflib
import json
import re
import shlex
import uuid
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.fleet_events import KINDS
from nanny_ops.control.events.store import event_store
from nanny_ops.control.notifications import monitor, rule, sender
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.sender import Endpoint
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.support import secret_box
from nanny_ops.errors import Conflict, NotFound, RecordExists, ValidationFailed
from nanny_ops.protocol.logic import mail_account
from nanny_ops.protocol.logic.mail_account import MailAccount
from nanny_ops.protocol.notification import HEARTBEAT, NotificationChange, NotificationRequest, NotificationTarget
from nanny_ops.protocol.text.clock import EPOCH, stamp, stamp_optional

MAX_TARGETS = 50
NAME = re.compile(r"\w[\w .@-]{0,63}")
PURPOSE = b"notification targets"
NO_HEARTBEAT = (
    "This is the URL of a monitor, which takes each message for a success, and gets no calls in between."
    " Remove it, and add it as a heartbeat (--heartbeat)."
)


def create(
    tx: Tx, person: Person, request: NotificationRequest, endpoint: Endpoint, now: datetime
) -> NotificationTarget:
    """Add a target for events from now on. Raises Forbidden, ValidationFailed, RecordExists, Conflict."""
    team_id = person.team_for("admin", named=request.team_id)
    if not NAME.fullmatch(request.name):
        raise ValidationFailed("name: use up to 64 letters, digits, spaces and . @ - _, such as on-call.", field="name")
    tx.lock(f"notification targets {team_id}")
    names = [other.name for other in notification_store.of_teams(tx, [team_id])]
    if request.name in names:
        raise RecordExists(f"A target named '{request.name}' exists; change it or choose another name.", field="name")
    if len(names) >= MAX_TARGETS:
        raise Conflict(f"A team can have {MAX_TARGETS} notification targets; remove one first.")
    if request.heartbeat and request.rules == NotificationRequest(name="").rules:  # none were given
        request = replace(request, rules=[])
    target = Target(
        f"notification-{uuid.uuid4()}", team_id, request.name, endpoint.type, created_at=now, awaits_report=True
    )
    notification_store.add(tx, target)
    audit.note(tx, "notification.create", target.id, now, team_id, name=target.name, address=endpoint.address)
    return _apply(tx, target, request, endpoint)


def change(
    tx: Tx, person: Person, key: str, request: NotificationChange, endpoint: Endpoint | None, now: datetime
) -> NotificationTarget:
    """Change a target; ``endpoint`` is its new URL. Raises NotFound, Forbidden, ValidationFailed."""
    target = writable(tx, person, key)
    fields = ", ".join(name for name, value in vars(request).items() if value is not None)
    audit.note(tx, "notification.change", target.id, now, target.team_id, fields=fields)
    before = _content(tx, target)
    changed = _apply(tx, target, request, endpoint)
    # Only a real change compares: a dry one would let an admin guess a stored password without a trace.
    return replace(changed, endpoint_changed=_content(tx, visible(tx, person, target.id)) != before)


def retry(tx: Tx, person: Person, key: str, now: datetime) -> NotificationTarget:
    """Queue the failed messages again, and end the pause after a failure. Raises NotFound, Forbidden."""
    target = writable(tx, person, key)
    notification_store.requeue(tx, target.id, now)
    audit.note(tx, "notification.retry", target.id, now, target.team_id)
    return _apply(tx, target, NotificationChange(), None)


def remove(tx: Tx, person: Person, key: str, now: datetime) -> NotificationTarget:
    """Delete a target with its queue. Raises NotFound, Forbidden."""
    removed = to_response(tx, writable(tx, person, key))
    notification_store.remove(tx, removed.id)
    audit.note(tx, "notification.remove", removed.id, now, removed.team_id, name=removed.name)
    return removed


def visible(tx: Tx, person: Person, key: str) -> Target:
    """Return a target by id or name. Raises NotFound, and ValidationFailed if several teams have the name."""
    found = [target for target in notification_store.of_teams(tx, person.teams) if key in {target.id, target.name}]
    if len(found) > 1:
        found = [target for target in found if target.team_id == person.team_for("viewer", "read")]
    if not found or (target := notification_store.get(tx, found[0].id)) is None:
        raise NotFound(f"There is no notification target {key[:64]!r}.")
    return target


def writable(tx: Tx, person: Person, key: str) -> Target:
    """Return a target that the person may change. Raises NotFound, Forbidden."""
    target = visible(tx, person, key)
    person.require(target.team_id, "admin")
    return target


def endpoint_of(tx: Tx, target: Target) -> Endpoint:
    """Decrypt a target's URL and secret. Raises Conflict."""
    content = _content(tx, target)
    if content is None:
        raise Conflict(_after_key_change(target))
    return Endpoint(target.type, target.address, *json.loads(content))


def to_response(tx: Tx, target: Target) -> NotificationTarget:
    """Return a target as the API shows it."""
    return NotificationTarget(
        id=target.id,
        team_id=target.team_id,
        name=target.name,
        type=target.type,
        address=target.address,
        rules=target.rules,
        events=target.events,
        enabled=target.enabled,
        created_at=stamp(target.created_at),
        pending=notification_store.page(tx, target.id, 1, 0, "pending")[1],
        last_sent_at=stamp_optional(target.last_sent_at),
        last_error=target.last_error,
        recipients=account.recipients.split(", ") if (account := account_of(tx, target)) else [],
        advice=_advice(tx, target),
        refused=target.refused,
    )


def account_of(tx: Tx, target: Target) -> MailAccount | None:
    """Return the mail account of a target; None if it has none, or its URL is lost."""
    with suppress(Conflict):
        return mail_account.from_url(endpoint_of(tx, target).url) if target.type == "apprise" else None
    return None


def record_test(tx: Tx, target_id: str, error: str, now: datetime, refused: Sequence[str] = ()) -> None:
    """Store the result of a test, so that lists show whether a target works."""
    if (target := notification_store.get(tx, target_id)) is not None:
        last_sent_at = target.last_sent_at if error else now
        notification_store.change(tx, target, last_error=error, refused=list(refused), last_sent_at=last_sent_at)


def _after_key_change(target: Target) -> str:
    lost, options = "URL", "--url-file -"
    if target.address == "E-Mail":  # as Apprise names the service
        lost, options = "mail account", "--mail ADDRESS --server HOST [--user USER]"
    command = f"nanny-ops notification change {shlex.quote(target.name)} {options}"
    return f"The {lost} was encrypted with another secret_key; set the {lost} again: {command}"


def _content(tx: Tx, target: Target) -> bytes | None:
    return secret_box.unseal(tx, PURPOSE, target.id, bytes.fromhex(target.sealed))


def _advice(tx: Tx, target: Target) -> str:
    with suppress(Conflict):
        if target.type == HEARTBEAT:
            return monitor.advice(endpoint_of(tx, target).url)
        if target.type == "webhook" and monitor.is_monitor(endpoint_of(tx, target).url):
            return NO_HEARTBEAT
    return ""


def _apply(
    tx: Tx, target: Target, request: NotificationRequest | NotificationChange, endpoint: Endpoint | None
) -> NotificationTarget:
    if target.type == HEARTBEAT and (request.rules or request.events):
        name = "rules" if request.rules else "events"
        raise ValidationFailed(f"{name}: a heartbeat gets no messages; add another notification for them.", field=name)
    for pattern in request.events or ():
        _check_pattern(pattern)
    given = {"rules": request.rules, "events": request.events, "enabled": request.enabled}
    values: dict[str, Any] = {name: value for name, value in given.items() if value is not None}
    if request.enabled and not target.enabled:
        values["last_seq"] = event_store.last_seq(tx)
    if not target.claim:
        values |= {"not_before": EPOCH, "retry_at": None, "probes": False}
    target = notification_store.change(tx, target, **values) if values else target
    generated = None
    if endpoint or request.secret:
        target, generated = _set_endpoint(tx, target, endpoint or endpoint_of(tx, target), request.secret or "")
    return replace(to_response(tx, target), secret=generated)


def _set_endpoint(tx: Tx, target: Target, endpoint: Endpoint, secret: str) -> tuple[Target, str | None]:
    """Store a URL; return the target, and the secret if one had to be generated."""
    generated = None
    if secret and endpoint.type != "webhook":
        raise ValidationFailed("secret: only webhooks are signed; omit the secret.", field="secret")
    if not secret and target.sealed and endpoint.type == target.type == "webhook":
        with suppress(Conflict):
            secret = endpoint_of(tx, target).secret
    if not secret and endpoint.type == "webhook":
        secret = generated = sender.new_secret()
    sender.signing_key(secret)
    sealed = secret_box.seal(tx, PURPOSE, target.id, json.dumps([endpoint.url, secret]).encode()).hex()
    return notification_store.change(tx, target, type=endpoint.type, address=endpoint.address, sealed=sealed), generated


def _check_pattern(pattern: str) -> None:
    kinds = sorted(KINDS)
    if not any(rule.matches(kind, pattern) for kind in kinds):
        closest = ", ".join(difflib.get_close_matches(pattern, kinds) or ["patch.ended", "rollout.*"])
        raise ValidationFailed(f"events: no kind of event fits {pattern!r}; try {closest}.", field="events")
