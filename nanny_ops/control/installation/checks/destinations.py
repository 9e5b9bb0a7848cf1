"""Notifications that cannot deliver, heartbeats that fail, and schedules whose results reach nobody."""

from collections.abc import Iterator
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.installation.problem import AFTER_A_REBOOT, Problem
from nanny_ops.control.notifications import heartbeat
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.notifications.target import account_of
from nanny_ops.control.schedules.store import schedule_store
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.notification import HEARTBEAT
from nanny_ops.protocol.text.plural import counted

PAGE = "/console/notifications"
#: How long after it was queued a lost message is a problem; it may have been retried for a day.
LOST_FOR = timedelta(days=3)
#: Stands for a refused recipient, so that a pasted command cannot keep it.
ADDRESS = "ADDRESS"


def find(tx: Tx, team_id: str, now: datetime) -> Iterator[Problem]:
    """Yield the problems of a team's notifications."""
    targets = [target for target in notification_store.of_teams(tx, [team_id]) if target.type != HEARTBEAT]
    yield from (_undelivered(tx, target, now) for target in targets if target.enabled and target.last_error)
    for target in targets:
        if target.enabled and not target.last_error:
            yield from _lost(tx, target, now)
    for failing in heartbeat.failing(tx, [team_id], now):
        yield Problem(
            code="heartbeat_fails",
            subject=failing.id,
            tone="warn",
            title=f"Heartbeat {failing.name} fails",
            cause=failing.reason,
            path=f"{PAGE}/{failing.id}",
            announce_after=timedelta(days=1),  # its monitor alerts first, unless that is what has gone
        )
    if not any(target.enabled for target in targets) and schedule_store.filter_by(tx, team_id=team_id):
        add = Action.ADD_NOTIFICATION("me", "--mail", "ADDRESS", "--server", "HOST")
        action = Action.CHANGE_NOTIFICATION(targets[0].name, "--enable") if targets else add
        yield Problem(
            code="no_destination",
            tone="warn",
            title="Reports and alerts are not sent",
            cause="No notification is enabled.",
            advice=Advice.of("Run ", action, "."),
            path=PAGE,
            announce_after=None,
        )


def _undelivered(tx: Tx, target: Target, now: datetime) -> Problem:
    # An e-mail that only some recipients have got counts as sent for the target, but has failed.
    has_missed = target.refused and notification_store.page(tx, target.id, 1, 0, "failed")[1]
    has_unsent = has_missed or notification_store.has_unsent(tx, target, now)
    then = Action.RETRY_NOTIFICATION if has_unsent else Action.TEST_NOTIFICATION
    change = Action.CHANGE_NOTIFICATION(target.name, *_options(tx, target))
    how = f" with the correct address in place of {ADDRESS}" if target.refused and account_of(tx, target) else ""
    failure = f"does not reach {', '.join(target.refused)}" if target.refused else "cannot deliver its messages"
    return Problem(
        code="destination_fails",
        subject=target.id,
        tone="bad",
        title=f"Notification {target.name} {failure}",
        cause=target.last_error,
        advice=Advice.of("To correct it, run ", change, f"{how}. Then run ", then(target.name), "."),
        path=f"{PAGE}/{target.id}",
        announce_after=AFTER_A_REBOOT,
    )


def _lost(tx: Tx, target: Target, now: datetime) -> Iterator[Problem]:
    """Yield the messages that a working target has not got. Unlike a failing target, it can hear of that itself."""
    if lost := notification_store.lost(tx, target.id, now - LOST_FOR):
        title, error = lost[0]
        yield Problem(
            code="messages_lost",
            subject=f"{target.id}/messages",
            tone="warn",
            title=f"Notification {target.name} did not deliver {counted(len(lost), 'message')}",
            cause=f'The last one was "{title}". {error}',
            advice=Advice.of("To send them again, run ", Action.RETRY_NOTIFICATION(target.name), "."),
            path=f"{PAGE}/{target.id}",
        )


def _options(tx: Tx, target: Target) -> list[str]:
    """Return the options that set a target's address again, and ask for its secret."""
    account = account_of(tx, target)
    if account is None:
        return ["--url-file", "-"]
    recipients = [ADDRESS if one in target.refused else one for one in account.recipients.replace(" ", "").split(",")]
    words = ["--mail", ",".join(recipients), "--server", account.server, "--security", account.security]
    if account.sender:
        words += ["--from", account.sender]
    if account.user:  # some providers take an API key as the user
        words += ["--user", account.user if "@" in account.user else "USER"]
    return words
