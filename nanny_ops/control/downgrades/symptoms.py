"""The faults that a downgrade is to end, and what a check says about each. A check only reads; it starts no job."""

from collections.abc import Collection
from dataclasses import replace
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patching.failure import (
    condition,
    downgrade_offer,
    failure_history,
    regressions,
    repair_check,
    story,
)
from nanny_ops.control.patching.spec import PatchSpec
from nanny_ops.control.patching.store import patch_store
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SymptomState
from nanny_ops.protocol.patch_report import PatchReport, restored
from nanny_ops.protocol.regression import Regression, RegressionOrder

#: The keys of the damage that a patch has left, and of the request's own probes; a regression has a key of its own.
DAMAGE, PROBES = "@damage", "@probes"


def known(tx: Tx, machine: Machine) -> dict[str, str]:
    """Return a sentence for the key of each fault that checks have found. New error lines prove too little."""
    found = {}
    if needs_repair(machine):
        told = story.at(tx, machine.agent.team_id, machine.place).story
        found[DAMAGE] = told.gist() if told else ""
    symptoms = [one.symptom for one in regressions.open_at(tx, machine.place) if one.needs_attention]
    return found | {one.key: one.text for one in symptoms}


def keys(tx: Tx, machine: Machine, request: DowngradeRequest) -> list[str]:
    """Return the keys of all symptoms by which a request is judged."""
    return [*known(tx, machine), *([PROBES] if request.probes else [])]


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
    if spec.probes or DAMAGE in wanted:
        return replace(spec, regression_check=check)
    alone = replace(spec, images=None, updaters=None, tries_health_check=False, reads_connections=False)
    return replace(alone, regression_check=replace(check, alone=True))


def read(
    tx: Tx, machine: Machine, check: StoredOrder, wanted: Collection[str], changed_at: datetime
) -> dict[str, SymptomState]:
    """Return the state of each symptom by a check that has ended, and record a repair that it has shown."""
    report = restored(patch_store.report_of(tx, check.id) or {})
    seen = report.regression_check.regressions if report.regression_check else []
    found = {one.key: _of_regression(one, changed_at) for one in seen}
    found[PROBES] = _of_probes(report)
    if not needs_repair(machine) or repair_check.record(tx, machine.place, check, check, check.updated_at):
        found[DAMAGE] = "ended"
    elif report.losses() or found[PROBES] == "stays":
        found[DAMAGE] = "stays"
    return {key: found.get(key, "unknown") for key in wanted}


def _of_regression(symptom: Regression, changed_at: datetime) -> SymptomState:
    if not symptom.is_open:
        return "unknown" if symptom.signal == downgrade_offer.CRASH else "ended"
    return "stays" if downgrade_offer.has_failed_since(symptom, changed_at) else "unknown"


def _of_probes(report: PatchReport) -> SymptomState:
    results = {probe.healthy for probe in report.probes}
    if False in results:
        return "stays"
    return "ended" if results == {True} else "unknown"
