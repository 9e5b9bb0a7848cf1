"""The faults that a downgrade is to end, and what a check says about each. A check only reads; it starts no job."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.symptom_result import SymptomCheck
from nanny_ops.control.failure_details import target_details
from nanny_ops.control.failures import condition, failure_history, recent_updates, repair_check
from nanny_ops.control.failures.interface import KnownRegression
from nanny_ops.control.observation.interface import open_regressions_at
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import PatchSpec
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SymptomState
from nanny_ops.protocol.logic import health
from nanny_ops.protocol.patch_report import ProbeResult
from nanny_ops.protocol.regression import MAX_ENTRIES, RegressionOrder

#: The keys of the damage that a patch has left, and of the request's own probes; a regression has a key of its own.
DAMAGE, PROBES = "@damage", "@probes"
#: The key of the health check of a patch, which is the test of an automatic search.
HEALTH = "@health"
#: The symptoms of one service that begin within this time are one failure.
SAME_ONSET = timedelta(hours=1)
#: Characters of the reason of a failed probe.
MAX_REASON = 300
TOO_RARE = "the failure is so rare that its absence during a search would prove nothing"
_STATES: dict[str, SymptomState] = {"as_before": "ended", "worse": "stays"}


def known(tx: Tx, machine: Machine) -> dict[str, str]:
    """Return a sentence for the key of each fault that an update has caused, or else for each open failure."""
    found = {}
    if needs_repair(machine):
        told = target_details.at(tx, machine.agent.team_id, machine.place).story
        found[DAMAGE] = told.gist() if told else ""
    current = open_regressions_at(tx, machine.place)
    found |= {one.symptom.key: one.symptom.text for one in current if one.is_regression}
    return found or {one.symptom.key: one.symptom.text for one in current}


def keys(tx: Tx, machine: Machine, request: DowngradeRequest) -> list[str]:
    """Return the keys of the symptoms by which a request is judged; the first key leads.

    A search is for one failure, since an unrelated open failure would outlast every downgrade.
    """
    found = list(known(tx, machine))
    current = open_regressions_at(tx, machine.place)
    if request.probes:
        unrelated = [one.symptom.key for one in current if request.search or not one.is_regression]
        return [*(key for key in found if key not in unrelated), PROBES]
    if not request.search or not current:
        return found
    if DAMAGE in found:
        return [DAMAGE]
    reported = [one for one in current if not one.is_silent]  # as in the failure details
    return _leading_failure(reported) if reported else []


def _leading_failure(current: Sequence[KnownRegression]) -> list[str]:
    """Return the key of the symptom that the failure details name first, and of those that began with it."""
    lead, *others = sorted(current, key=lambda one: one.order)
    of_service = [one for one in others if one.symptom.service and one.symptom.service == lead.symptom.service]
    found = [one.symptom for one in (lead, *of_service) if abs(one.since - lead.since) <= SAME_ONSET]
    if lead.symptom.signal == "request":  # the node can only repeat a GET of one route
        found.sort(key=lambda one: not (one.subject.startswith("GET /") and not one.subject.endswith("...")))
    return [one.key for one in found]


def needs_repair(machine: Machine) -> bool:
    """Return whether a patch has left the target broken."""
    return condition.needs_repair_check(failure_history.of(machine.status))


def as_check(tx: Tx, machine: Machine, spec: PatchSpec, wanted: Collection[str]) -> PatchSpec:
    """Return the spec of a dry run that looks for these symptoms."""
    spec = replace(spec, dry_run_probes=bool(spec.probes))
    spec = repair_check.with_probes(tx, failure_history.of(machine.status), spec, machine.agent)
    if set(wanted) <= {DAMAGE, PROBES}:
        return spec
    tested = [key for key in wanted if key not in (DAMAGE, PROBES)][:MAX_ENTRIES]
    check = replace(spec.regression_check or RegressionOrder(), tested=tested)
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
    report = patch_store.read_report(tx, check.id)
    if HEALTH in wanted:
        return {HEALTH: _STATES.get(health_of(tx, check).state, "unknown")}
    test = SymptomCheck.read(tx, check)
    found = {one.key: test.result(one, changed_at) for one in test.seen.regressions if one.key in wanted}
    # The check also has the probes of a patch's damage, which are not the admin's test.
    kinds = {one.kind for one in test.own_probes}
    found[PROBES] = _of_probes([one for one in report.probes if one.name.partition(" ")[0] in kinds])
    if not needs_repair(machine) or repair_check.record(tx, machine.place, check, check, check.updated_at):
        found[DAMAGE] = "ended"
    elif report.losses() or _of_probes(report.probes) == "stays":
        found[DAMAGE] = "stays"
    return {key: found.get(key, "unknown") for key in wanted}


def health_of(tx: Tx, check: StoredOrder) -> health.Health:
    """Return how a check has found its target, compared with the state before the patch that it verifies."""
    report, patch = (patch_store.read_report(tx, key) for key in (check.id, check.request_as(PatchSpec).verifies))
    changes = report.service_changes or ()
    if lost := [one.text for one in changes if one.lost]:  # also a service that runs, and would not start again
        return health.Health("worse", "; ".join(lost))
    return health.compare(report.probes, health.excused_by(patch), changes, report.watch)


def was_seen(tx: Tx, check: StoredOrder) -> bool:
    """Return whether a check has compared the services of its target, whatever has become of it afterwards."""
    return patch_store.read_report(tx, check.id).watch is not None


def unread_probe(tx: Tx, check: StoredOrder, wanted: Collection[str]) -> str:
    """Return a clause on a test that cannot have a result, however long a search waits; empty for any other test."""
    if HEALTH in wanted:
        found = health_of(tx, check)
        return "" if found.state in _STATES else f"the health check has no result. {found.reason}".strip()
    if not set(wanted) <= {DAMAGE, PROBES}:
        test = SymptomCheck.read(tx, check)
        lead = [one for one in test.seen.regressions if one.key == next(iter(wanted))]
        return TOO_RARE if test.is_first and any(map(test.is_too_rare, lead)) else ""
    probes = patch_store.read_report(tx, check.id).probes
    # After the loss of its baseline, "services" has no result and can still show a repair.
    unread = [one for one in probes if one.healthy is None and one.name != health.SERVICES]
    return f"the probe {unread[0].name} has no result. {unread[0].reason}".strip() if unread else ""


def failed_probes(tx: Tx, check: StoredOrder) -> str:
    """Return the failed probes of a check, each with its status or error."""
    found = []
    for probe in patch_store.read_report(tx, check.id).probes:
        if probe.healthy is False:
            reason = " ".join(probe.reason.split()).removesuffix(".") or "failed"
            is_named = probe.name.partition(" ")[2] in reason and " " in probe.name
            found.append((reason if is_named else f"{probe.name}: {reason}")[:MAX_REASON])
    return "; ".join(found)


def _of_probes(probes: Sequence[ProbeResult]) -> SymptomState:
    results = {probe.healthy for probe in probes}
    if False in results:
        return "stays"
    return "ended" if results == {True} else "unknown"
