"""The faults that a downgrade is to end, and what a check says about each. A check only reads; it starts no job."""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import (
    condition,
    downgrade_offer,
    failure_history,
    recent_updates,
    regressions,
    repair_check,
    story,
)
from nanny_ops.control.patching.failure.known_regression import ERROR_LINE
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SymptomState
from nanny_ops.protocol.logic.health import SERVICES
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.regression import Regression, RegressionCheck, RegressionOrder
from nanny_ops.protocol.text.clock import parse_reported

#: The keys of the damage that a patch has left, and of the request's own probes; a regression has a key of its own.
DAMAGE, PROBES = "@damage", "@probes"
#: An error line has ended after a silence of so many of its mean intervals, and at least for so long. At a steady
#: rate, chance gives such a silence in less than one of a hundred tries.
SILENT_INTERVALS, MIN_SILENCE = 5, timedelta(minutes=2)


def known(tx: Tx, machine: Machine) -> dict[str, str]:
    """Return a sentence for the key of each fault that checks have found, or else for each suspicion."""
    found = {}
    if needs_repair(machine):
        told = story.at(tx, machine.agent.team_id, machine.place).story
        found[DAMAGE] = told.gist() if told else ""
    current = regressions.open_at(tx, machine.place)
    found |= {one.symptom.key: one.symptom.text for one in current if one.is_regression}
    return found or {one.symptom.key: one.symptom.text for one in current}


def keys(tx: Tx, machine: Machine, request: DowngradeRequest) -> list[str]:
    """Return the keys of the symptoms by which a request is judged; a lesser one counts only for lack of another."""
    found = list(known(tx, machine))
    lesser = [one.symptom.key for one in regressions.open_at(tx, machine.place) if not one.is_regression]
    if request.probes:
        return [*(key for key in found if key not in lesser), PROBES]
    return lesser if request.search and not found else found


def needs_repair(machine: Machine) -> bool:
    """Return whether a patch has left the target broken."""
    return condition.needs_repair_check(failure_history.of(machine.status))


def as_check(tx: Tx, machine: Machine, spec: PatchSpec, wanted: Collection[str]) -> PatchSpec:
    """Return the spec of a dry run that looks for these symptoms."""
    spec = replace(spec, dry_run_probes=bool(spec.probes))
    spec = repair_check.with_probes(tx, failure_history.of(machine.status), spec, machine.agent)
    if set(wanted) <= {DAMAGE, PROBES}:
        return spec
    check = spec.regression_check or RegressionOrder()
    # Only the script sees that a service was restarted by hand.
    awaits_restart = any(one.waits_for for one in recent_updates.record_of(machine.status).downgraded)
    if spec.probes or DAMAGE in wanted or awaits_restart:
        return replace(spec, regression_check=check)
    alone = replace(spec, images=None, updaters=None, tries_health_check=False, reads_connections=False)
    return replace(alone, regression_check=replace(check, alone=True))


def read(
    tx: Tx, machine: Machine, check: StoredOrder, wanted: Collection[str], changed_at: datetime
) -> dict[str, SymptomState]:
    """Return the state of each symptom by a check that has ended, and record a repair that it has shown."""
    report = restored(patch_store.report_of(tx, check.id) or {})
    seen = report.regression_check or RegressionCheck()
    read_at = changed_at if seen.unread else check.created_at  # a log that was not read is not silent
    found = {one.key: _of_regression(one, changed_at, read_at) for one in seen.regressions}
    found[PROBES] = _of_probes(report)
    if not needs_repair(machine) or repair_check.record(tx, machine.place, check, check, check.updated_at):
        found[DAMAGE] = "ended"
    elif report.losses() or found[PROBES] == "stays":
        found[DAMAGE] = "stays"
    return {key: found.get(key, "unknown") for key in wanted}


def unread_probe(tx: Tx, check: StoredOrder, wanted: Collection[str]) -> str:
    """Return a clause on a probe without a result, if only probes can show these symptoms; no client changes that."""
    if not set(wanted) <= {DAMAGE, PROBES}:
        return ""
    probes = restored(patch_store.report_of(tx, check.id) or {}).probes
    # After the loss of its baseline, "services" has no result and can still show a repair.
    unread = [one for one in probes if one.healthy is None and one.name != SERVICES]
    return f"the probe {unread[0].name} has no result. {unread[0].reason}".strip() if unread else ""


def _of_regression(symptom: Regression, changed_at: datetime, read_at: datetime) -> SymptomState:
    if downgrade_offer.has_failed_since(symptom, changed_at):
        return "stays"
    if symptom.signal == ERROR_LINE:
        return "ended" if _has_fallen_silent(symptom, changed_at, read_at) else "unknown"
    return "unknown" if symptom.is_open or symptom.signal == downgrade_offer.CRASH else "ended"


def _has_fallen_silent(symptom: Regression, changed_at: datetime, read_at: datetime) -> bool:
    """Return whether an error line had come steadily until a downgrade, and is long overdue since."""
    since, last_at = parse_reported(symptom.since), parse_reported(symptom.last_at)
    if since is None or last_at is None or not (symptom.count_since and symptom.count_since.bad):
        return False
    if last_at > changed_at:  # no downgrade has followed it
        return not symptom.is_open
    interval = max((changed_at - since) / symptom.count_since.bad, changed_at - last_at)
    return read_at - changed_at >= max(SILENT_INTERVALS * interval, MIN_SILENCE)


def _of_probes(report: PatchReport) -> SymptomState:
    results = {probe.healthy for probe in report.probes}
    if False in results:
        return "stays"
    return "ended" if results == {True} else "unknown"
