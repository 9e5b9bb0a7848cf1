"""The audit log."""

from dataclasses import replace
from datetime import date, datetime, time

from fastapi import Response

from nanny_ops.control.accounts import audit
from nanny_ops.control.accounts.api.audit import Word
from nanny_ops.control.accounts.store import audit_store, user_store
from nanny_ops.control.activity import mention
from nanny_ops.control.console import directory
from nanny_ops.control.console import view as console_view
from nanny_ops.control.console.page import AsVisit, Visit, make_router
from nanny_ops.control.db.database import Tx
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
    """List entries, newest first; the two days are included, and parts of values match if no whole value does."""
    user = (
        await visit.control.database.read(lambda tx: user_store.by_email(tx, actor.strip())) if "@" in actor else None
    )
    wanted = audit.visible_entries(
        visit.person,
        action=action.strip(),
        actor=user.id if user else actor.strip(),
        object=about.strip(),
        since=_instant(visit, "since", since, time.min),
        until=_instant(visit, "until", until, time.max),
    )

    def read(tx: Tx) -> tuple[list[audit_store.Row], int]:
        rows, total = audit_store.page(tx, wanted, paging.limit, paging.offset)
        if total:
            return rows, total
        return audit_store.page(tx, replace(wanted, is_partial=True), paging.limit, paging.offset)

    rows, total = await visit.control.database.read(read)
    entries = paging.of([audit.to_response(row) for row in rows], total)
    values = [value for entry in entries.items for value in (entry.object, entry.token_id, *entry.detail.values())]
    mentions = await visit.control.database.read(lambda tx: mention.read(tx, visit.person, values))
    return visit.render("audit.html", mentions=mentions, entries=entries, query=visit.request.query_params)


def _instant(visit: Visit, field: str, day: str, moment: time) -> datetime | None:
    try:
        return datetime.combine(date.fromisoformat(day), moment, console_view.zone_of(visit.request)) if day else None
    except ValueError:
        raise ValidationFailed(f"{field}: '{day}' is not a date; write it like 2026-01-31.", field=field) from None
