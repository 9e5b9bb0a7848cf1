"""The section of a report on the CVEs that its patches have closed."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from nanny_ops.control.advisories.feeds.content import SEVERITIES
from nanny_ops.control.advisories.store import exposure_store, history_store
from nanny_ops.control.advisories.store.exposure_store import Exposure
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.reports.store import Child
from nanny_ops.control.reports.target_item import NAMED
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.report import ReportItem, guests_and_hosts
from nanny_ops.protocol.text.plural import counted, first_of

HEADING = "CVEs closed"
STILL_OPEN = "fix installed, still open"


def items(tx: Tx, team_id: str, patches: Sequence[Child]) -> Iterator[ReportItem]:
    """Yield the CVEs that some patches have closed, and those whose fix they installed and which are still open."""
    found = history_store.installed_by(tx, team_id, [patch.id for patch in patches])
    if closed := [row for row in found if row.closed_as == "fixed"]:
        yield replace(_item(closed), status="closed", tone="ok")
    if waiting := [row for row in found if row.closed_at is None]:
        advice = Advice.of(
            "Services may still run the vulnerable version. ",
            Action.SHOW_CVE(waiting[0].cve),
            " lists what to restart.",
        )
        yield replace(_item(waiting), status=STILL_OPEN, tone="warn").with_advice(advice)
    # Matching follows a patch within minutes, but a message may be sent before.
    began = {patch.place: patch.started_at for patch in patches if patch.started_at}
    late = [
        row.name
        for row in (exposure_store.targets(tx, [team_id], brief=True).values() if began else ())
        if row.open and row.checked_at and row.checked_at < began.get(TargetId(row.scope, row.target), row.checked_at)
    ]
    if late:
        yield ReportItem(name="Not evaluated yet", lines=[first_of(sorted(late), NAMED)], path="/console/cve-report")


def brief(item: ReportItem) -> ReportItem:
    """Return one of these items as a line of the summary."""
    if not item.status:
        return replace(item, name="The CVE status after some patches is not evaluated yet", lines=[])
    if item.status == STILL_OPEN:
        return replace(item, name=f"Fix installed, restart required: {item.name}", status="", lines=[]).with_advice(
            Advice()
        )
    return replace(item, name=f"Fixed: {item.name}", status="", lines=[])


def _item(rows: Sequence[Exposure]) -> ReportItem:
    by_cve: dict[str, list[Exposure]] = {}
    for row in sorted(rows, key=lambda row: (row.exploited, SEVERITIES.index(row.severity), row.cve), reverse=True):
        by_cve.setdefault(row.cve, []).append(row)
    names = [
        f"{cve} ({'exploited' if some[0].exploited else some[0].severity}, {some[0].package}, on {_where(some)})"
        for cve, some in by_cve.items()
    ]
    name = f"{counted(len(by_cve), 'CVE')} on {_where(rows)}"
    return ReportItem(name=name, lines=[first_of(names, NAMED // 2)], path="/console/cve-report")


def _where(rows: Sequence[Exposure]) -> str:
    targets = {row.target_id: row for row in rows}
    if len(targets) == 1:
        return rows[0].name
    return guests_and_hosts(len(targets), sum(target_key.parse(row.target).is_host for row in targets.values()))
