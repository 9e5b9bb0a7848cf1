"""The audit log."""

from datetime import date, datetime, time

from fastapi import Response

from nanny_ops.control.accounts.api import audit as audit_api
from nanny_ops.control.accounts.api.audit import Word
from nanny_ops.control.accounts.store import user_store
from nanny_ops.control.activity import mention
from nanny_ops.control.console import directory
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.http.page import Paging
from nanny_ops.errors import ValidationFailed

router = make_router()


@router.get("/audit")
@directory.page("Audit log", "reference/accounts#audit-log", role="admin")
async def show_audit_log(
    visit: AsVisit,
    paging: Paging,
    *,
    action: Word = "",
    actor: Word = "",
    about: Word = "",
    since: Word = "",
    until: Word = "",
) -> Response:
    """List entries, newest first; ``actor`` is an id or an e-mail address, and the two days are included."""
    user = (
        await visit.control.database.read(lambda tx: user_store.by_email(tx, actor.strip())) if "@" in actor else None
    )
    entries = await audit_api.list_audit_entries(
        visit.person,
        visit.control,
        paging,
        action=action.strip(),
        actor=user.id if user else actor.strip(),
        resource=about.strip(),
        since=_instant(visit, since, time.min),
        until=_instant(visit, until, time.max),
    )
    values = [value for entry in entries.items for value in (entry.object, entry.token_id, *entry.detail.values())]
    mentions = await visit.control.database.read(lambda tx: mention.read(tx, visit.person, values))
    return visit.render("audit.html", mentions=mentions, entries=entries, query=visit.request.query_params)


def _instant(visit: Visit, day: str, moment: time) -> str | None:
    try:
        return (
            datetime.combine(date.fromisoformat(day), moment, console_view.zone_of(visit.request)).isoformat()
            if day
            else None
        )
    except ValueError:
        raise ValidationFailed(f"'{day}' is not a date; write it like 2026-01-31.") from None
