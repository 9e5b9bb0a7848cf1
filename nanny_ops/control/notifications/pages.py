"""Notification targets in the console: add, change, test and remove them, and see what was sent."""

from collections.abc import Mapping
from dataclasses import fields, replace
from typing import Any, Literal

from fastapi import Response

from nanny_ops.control.console import directory, freshness
from nanny_ops.control.console.form_values import split, texts
from nanny_ops.control.console.page import AsVisit, Visit, make_router, parse
from nanny_ops.control.http.page import Paging
from nanny_ops.control.notifications import api as notification_api
from nanny_ops.control.notifications import target as notification_target
from nanny_ops.errors import Forbidden, ValidationFailed
from nanny_ops.protocol.logic.mail_account import MailAccount
from nanny_ops.protocol.notification import HEARTBEAT, NotificationChange, NotificationRequest, NotificationTarget
from nanny_ops.protocol.text.plural import counted

router = make_router()
LIST = "/console/notifications"
MANUAL = "notifications"
#: Each rule: its name, and what it sends.
RULES = {
    "digest": ("Report", "after each patch run, rollout and node maintenance"),
    "failures": (
        "Failures",
        "immediately; includes offline nodes, new security updates, exploited CVEs and diagnosed causes",
    ),
    "changes": ("Changes", "failures and recoveries, but a repeated failure only once"),
    "all": ("Everything", "every event"),
    "cves-weekly": ("Weekly CVE report", "on Mondays; by mail with a printable page and CSV"),
    "cves-monthly": ("Monthly CVE report", "the same on the first of each month"),
}


@router.get("/notifications")
@directory.page("Notifications", MANUAL, also="mail email smtp ntfy webhook alerts heartbeat healthchecks kuma")
async def show_notifications(visit: AsVisit, paging: Paging) -> Response:
    """List targets."""
    listed = await notification_api.list_notification_targets(visit.person, visit.control, paging)
    return visit.render("notification_list.html", listed=listed, rules=RULES)


@router.get("/notifications/new")
@directory.page("New notification", MANUAL, role="admin")
async def show_new_notification(visit: AsVisit, by: Literal["mail", "url", "heartbeat"] = "mail") -> Response:
    """Show the form for a new target."""
    visit.require("admin")
    account = MailAccount(recipients=visit.person.email, server="")
    return visit.render("notification_new.html", by=by, account=account, rules=RULES)


@router.get("/notifications/{target}")
@directory.page("Notification", "troubleshooting#no-report-has-come")
async def show_notification(visit: AsVisit, target: str, paging: Paging) -> Response:
    """Show a target with its messages, and to an admin its form."""
    found = await notification_api.get_notification_target(target, visit.person, visit.control)
    listed = await notification_api.list_notification_deliveries(found.id, visit.person, visit.control, paging)
    try:
        account, may_change = await _account_of(visit, found.id), True
    except Forbidden:
        account, may_change = None, False
    values = {"target": found, "listed": listed, "rules": RULES, "may_change": may_change, "digest": _digest(found)}
    return visit.render("notification.html", account=account and replace(account, password=""), **values)


@router.post("/notifications")
@directory.action("Add a notification", f"{LIST}/new", role="admin", also="mail address report")
async def add_notification(visit: AsVisit) -> Response:
    """Add a target and send it a test message."""
    sent = await texts(visit)
    visit.person.team_for("admin", named=sent.get("team_id", ""))
    url = _read_account(sent).to_url() if "server" in sent else sent.get("url", "")
    values = {"name": sent.get("name", "").strip(), "url": url, "team_id": sent.get("team_id", "")}
    choice = {"heartbeat": True} if "heartbeat" in sent else await _read_choice(visit)
    body = parse(NotificationRequest, values | choice)
    added = await notification_api.create_notification_target(body, visit.person, visit.control)
    return await _test(visit, added, f"Added {added.name}. ")


@router.post("/notifications/{target}")
@directory.action("Change a notification", LIST, role="admin")
async def change_notification(visit: AsVisit, target: str) -> Response:
    """Change a target; an empty URL or password stays as it is."""
    found = await notification_api.get_notification_target(target, visit.person, visit.control)
    freshness.require_current(await visit.request.form(), _digest(found), "notification")
    body = await read_change(visit, target)
    changed = await notification_api.change_notification_target(target, body, visit.person, visit.control)
    if body.url:
        return await _test(visit, changed, f"Saved {changed.name}. ")
    return visit.redirect(f"{LIST}/{changed.id}", f"Saved {changed.name}.")


def _digest(target: NotificationTarget) -> str:
    return freshness.digest(target.enabled, target.rules, target.events, target.recipients)


async def read_change(visit: Visit, target: str) -> NotificationChange:
    """Return the change that a form asks for; it has a URL only if that is new."""
    sent, old = await texts(visit), await _account_of(visit, target)
    url = _keep_password(_read_account(sent), old).to_url() if "server" in sent else sent.get("url", "").strip()
    is_new = url and url != (old and old.to_url())
    values = {"url": url if is_new else None, "enabled": "enabled" in sent}
    found = await notification_api.get_notification_target(target, visit.person, visit.control)
    choice = {} if found.type == HEARTBEAT else await _read_choice(visit)
    return parse(NotificationChange, values | choice)


@router.post("/notifications/{target}/test")
@directory.action("Test a notification", LIST, role="admin")
async def test_notification(visit: AsVisit, target: str) -> Response:
    """Send a test message."""
    return await _test(visit, await notification_api.get_notification_target(target, visit.person, visit.control))


@router.post("/notifications/{target}/retry")
@directory.action("Send failed notifications again", LIST, role="admin")
async def retry_notification(visit: AsVisit, target: str) -> Response:
    """Send the failed and pending messages now."""
    found = await notification_api.retry_notifications(target, visit.person, visit.control)
    return visit.redirect(f"{LIST}/{found.id}", f"{counted(found.pending, 'message is', 'messages are')} queued.")


@router.post("/notifications/{target}/remove")
@directory.action("Remove a notification", LIST, role="admin")
async def remove_notification(visit: AsVisit, target: str) -> Response:
    """Delete a target."""
    removed = await notification_api.delete_notification_target(target, visit.person, visit.control)
    return visit.redirect(LIST, f"Removed {removed.name}.")


async def _test(visit: AsVisit, target: NotificationTarget, done: str = "") -> Response:
    """Send a test message and go to the target's page, which shows any error; a new secret is shown first."""
    delivery = await notification_api.send_test_notification(target.id, visit.person, visit.control)
    if target.secret:
        return visit.render("notification_secret.html", target=target, test=delivery)
    notice = done if delivery.error else f"{done}Sent a test message to {', '.join(target.recipients) or target.name}."
    return visit.redirect(f"{LIST}/{target.id}", notice.strip())


async def _account_of(visit: AsVisit, key: str) -> MailAccount | None:
    """Return the mail account of a target that the person may change. Raises NotFound, Forbidden."""
    return await visit.control.database.read(
        lambda tx: notification_target.account_of(tx, notification_target.writable(tx, visit.person, key))
    )


async def _read_choice(visit: AsVisit) -> dict[str, Any]:
    form = await visit.request.form()
    if not form.getlist("rules"):
        raise ValidationFailed("Choose what is sent: tick at least one box.", field="rules")
    return {"rules": form.getlist("rules"), "events": split(str(form.get("events", "")))}


def _read_account(sent: Mapping[str, str]) -> MailAccount:
    return MailAccount(**{field.name: sent.get(field.name, "") for field in fields(MailAccount)})


def _keep_password(new: MailAccount, old: MailAccount | None) -> MailAccount:
    """Use the stored password if none was typed, but never send it to another server or less protected."""
    if new.password or not new.user or old is None:
        return new
    if (new.server.strip(), new.user.strip(), new.security) != (old.server, old.user, old.security):
        raise ValidationFailed("password: type it again for another server, user or encryption.", field="password")
    return replace(new, password=old.password)
