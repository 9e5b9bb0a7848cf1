"""The release upgrades in the report of a schedule's run: those since the run before it."""

from collections.abc import Iterator
from datetime import timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.interface import ended_upgrades
from nanny_ops.control.patch_records.spec import UpgradeSpec
from nanny_ops.control.patching import explanation
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.update_status import status_update
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.report import ReportItem

HEADING = "Release upgrades"
#: How far the first run of a schedule looks back.
FIRST = timedelta(days=7)


def items(tx: Tx, subject: Subject) -> Iterator[ReportItem]:
    """Yield each upgrade that has changed its guest, may have, or was rolled back."""
    if subject.run is None:
        return
    earlier = report_store.earlier_runs(tx, subject.run, 1)
    since = earlier[0].start_at if earlier else subject.started_at - FIRST
    for order in ended_upgrades(tx, subject.team_id, since, subject.started_at):
        verdict = patch_verdict.of(order)
        if verdict.changed is False and not verdict.reason(Outcome.ROLLED_BACK):
            continue
        upgrade = order.request_as(UpgradeSpec).release_upgrade
        if upgrade is not None and order.outcome == Outcome.OK:
            status = f"upgraded to Debian {upgrade.to}"
        else:
            status = verdict.reasons[0].entry.words
        guest = status_update.guest_in_command(tx, order)
        actions = verdict.actions(order.target, order.id, is_upgrade=True, guest=guest)
        record = verdict.record().replacing(status).adding(note=explanation.lines(tx, order), action=actions)
        name = report_store.guest_of(tx, order.id) or order.target
        yield ReportItem(name=name, tone=verdict.tone, path=f"/console/orders/{order.id}").with_record(record)
