"""Notification targets: add, change, test, and see what was sent. ``{target}`` is an id or a name."""

from typing import Any

from nanny_ops.control.accounts import audit
from nanny_ops.control.admin.dependency import own_problem
from nanny_ops.control.http.caller import AsPerson
from nanny_ops.control.http.page import Listed, Paging
from nanny_ops.control.http.router import Router
from nanny_ops.control.notifications import answers as mail_answers
from nanny_ops.control.notifications import heartbeat, message, outbox, sender
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.state import Control, State
from nanny_ops.protocol.logic import mail_account
from nanny_ops.protocol.notification import (
    HEARTBEAT,
    DeliveryStatus,
    NotificationChange,
    NotificationDelivery,
    NotificationRequest,
    NotificationTarget,
)

router = Router(prefix="/api/notifications", tags=["notifications"])
CONFLICT: dict[int | str, dict[str, Any]] = {
    409: {"description": "The name is taken, a limit is reached, or the URL is lost"}
}


@router.post("", responses=CONFLICT | {404: {"description": "No such team"}}, status_code=201)
async def create_notification_target(
    body: NotificationRequest, person: AsPerson, control: Control
) -> NotificationTarget:
    """Add a target. The URL is never shown again, and a generated secret only here. Needs the role admin."""
    person.team_for("admin", named=body.team_id)
    endpoint = await sender.check(mail_account.url_of(body), is_heartbeat=body.heartbeat)
    return await control.database.write(
        lambda tx: notification_target.create(tx, person, body, endpoint, control.clock())
    )


@router.get("")
async def list_notification_targets(
    person: AsPerson, control: Control, paging: Paging, name: str = ""
) -> Listed[NotificationTarget]:
    """List targets by name; ``name`` selects those with exactly that name."""
    rows = await control.database.read(lambda tx: notification_store.of_teams(tx, person.teams))
    rows = [row for row in rows if name in ("", row.name)]
    shown = rows[paging.offset : paging.offset + paging.limit]
    return paging.of(
        await control.database.read(lambda tx: [notification_target.to_response(tx, row) for row in shown]), len(rows)
    )


@router.get("/{target}")
async def get_notification_target(target: str, person: AsPerson, control: Control) -> NotificationTarget:
    """Show a target."""
    return await control.database.read(
        lambda tx: notification_target.to_response(tx, notification_target.visible(tx, person, target))
    )


@router.patch("/{target}", responses=CONFLICT)
async def change_notification_target(
    target: str, body: NotificationChange, person: AsPerson, control: Control
) -> NotificationTarget:
    """Change a target. Needs the role admin."""
    row = await control.database.read(lambda tx: notification_target.writable(tx, person, target))
    url = mail_account.url_of(body)
    endpoint = await sender.check(url, is_heartbeat=row.type == HEARTBEAT) if url else None
    changed = await control.database.write(
        lambda tx: notification_target.change(tx, person, target, body, endpoint, control.clock())
    )
    control.bus.wake()
    return changed


@router.delete("/{target}")
async def delete_notification_target(target: str, person: AsPerson, control: Control) -> NotificationTarget:
    """Delete a target with its pending messages. Needs the role admin."""
    return await control.database.write(lambda tx: notification_target.remove(tx, person, target, control.clock()))


@router.post("/{target}/test")
async def send_test_notification(target: str, person: AsPerson, control: Control) -> NotificationDelivery:
    """Send a test message now, without retries; ``status`` shows whether it was accepted. Needs the role admin.

    A heartbeat is called with the present state, and ``status`` is also ``failed`` if that state is a failure.
    """
    now = control.clock()
    row = await control.database.read(lambda tx: notification_target.writable(tx, person, target))
    await control.database.write(lambda tx: audit.note(tx, "notification.test", row.id, now, row.team_id))
    sample = message.sample(row.name, now)
    accepted: list[str] = []
    refused: list[str] = []
    if row.type == HEARTBEAT:
        reason = await _test_heartbeat(control, row)
    else:
        result = await outbox.attempt(control.database, row, [sample], now, {})
        reason = result.error
        accepted, refused = mail_answers.accepted(result.answers), mail_answers.refused(result.answers)
        await control.database.write(lambda tx: notification_target.record_test(tx, row.id, reason, now, refused))
    return NotificationDelivery(
        status="failed" if reason else "sent",
        attempts=1,
        error=reason,
        created_at=sample.timestamp,
        sent_at=None if reason and not accepted else sample.timestamp,
        message=sample.to_notification(),
        accepted=accepted,
        refused=refused,
    )


@router.post("/{target}/retry")
async def retry_notifications(target: str, person: AsPerson, control: Control) -> NotificationTarget:
    """Send the failed and pending messages now. Needs the role admin."""
    changed = await control.database.write(lambda tx: notification_target.retry(tx, person, target, control.clock()))
    control.bus.wake()
    return changed


@router.get("/{target}/deliveries")
async def list_notification_deliveries(
    target: str, person: AsPerson, control: Control, paging: Paging, status: DeliveryStatus | None = None
) -> Listed[NotificationDelivery]:
    """List the messages of the last 30 days, newest first."""
    found, total = await control.database.read(
        lambda tx: notification_store.page(
            tx, notification_target.visible(tx, person, target).id, paging.limit, paging.offset, status
        )
    )
    return paging.of([outbox.to_response(delivery) for delivery in found], total)


async def _test_heartbeat(control: State, target: Target) -> str:
    """Return why a heartbeat fails. An unhealthy control plane makes no call, which would end the monitor's alert."""
    if problem := await own_problem(control.database, control.settings, control.schedule_pulse):
        reason = f"{heartbeat.WITHHELD} {problem}"
        await control.database.write(lambda tx: notification_target.record_test(tx, target.id, reason, control.clock()))
        return reason
    return await heartbeat.call(control.database, target, control.clock)
