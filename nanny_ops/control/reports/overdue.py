"""What has waited for too long: overdue CVEs, and targets that several runs in a row have not patched."""

from collections.abc import Iterator, Sequence
from datetime import datetime

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.advisories import deadline
from nanny_ops.control.db.database import Tx
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.settings import Settings
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.report import ReportItem, ReportTarget, guests_and_hosts
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.verdict import PASSED

#: Runs without a patch after which a target is named, and the targets and CVEs that a line names.
RUNS, NAMED = 3, 10
BEHIND = f"not patched in the last {RUNS} runs"


def overdue_cves(tx: Tx, reader: Person, settings: Settings, now: datetime) -> Iterator[ReportItem]:
    """Yield an item for the CVEs whose fixes are past their deadline, if there are any."""
    if found := deadline.overdue(tx, reader, settings, now):
        names = [f"{row.cve} on {counted(row.targets, 'host or guest', 'hosts and guests')}" for row in found]
        yield ReportItem(
            name=f"{counted(len(found), 'CVE is', 'CVEs are')} overdue",
            tone="warn",
            lines=[first_of(names, NAMED)],
            path="/console/cve-report?status=overdue",
        ).with_advice(Advice.of(Action.SHOW_CVE(found[0].cve), " lists the affected hosts and guests."))


def behind(tx: Tx, subject: Subject, targets: Sequence[ReportTarget]) -> set[tuple[str, str]]:
    """Return target and name of those of a schedule that neither this run nor the ones before have patched."""
    missed = [item for item in targets if item.verdict and item.verdict.level not in {*PASSED, "skipped"}]
    missed += [item for item in targets if item.verdict and item.verdict.reason("left_out")]
    if not missed or subject.run is None:
        return set()
    earlier = report_store.earlier_runs(tx, subject.run, RUNS - 1)
    if len(earlier) < RUNS - 1:
        return set()
    # The oldest of these runs that had a plan tells the targets that were there from those that are new.
    known: set[tuple[str, str]] = set()
    patched: set[tuple[str, str]] = set()
    for rollout_id in dict.fromkeys(run.order_id for run in earlier if run.order_id.startswith("rollout")):
        rows, left_out = rollout_store.names_in_plan(tx, rollout_id)
        known = {_key(row.target, row.name) for row in rows} | {(item["target"], item["name"]) for item in left_out}
        patched |= {_key(row.target, row.name) for row in rows if rollout_verdict.of(row).level in PASSED}
    return {(item.target, item.name) for item in missed} & (known - patched)


def unpatched(found: Sequence[ReportTarget]) -> Iterator[ReportItem]:
    """Yield an item for the targets that are behind, if there are any."""
    if found:
        number = guests_and_hosts(len(found), sum(item.target == "host" for item in found))
        yield ReportItem(
            name=f"Not patched in the last {RUNS} runs: {number}",
            tone="warn",
            lines=[first_of([item.name for item in found], NAMED)],
            advice="Fix the causes that this report lists, or exclude the guests and hosts from the schedule.",
        )


def _key(target: str, name: str) -> tuple[str, str]:
    return target_key.parse(target).in_order, name
