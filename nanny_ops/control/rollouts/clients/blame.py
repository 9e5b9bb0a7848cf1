"""Write the results of a server's clients into its own reports, where its verdict and its rollback are decided."""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import msgspec

from nanny_ops.control.orders import lifecycle
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import client_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.dependency import CLIENT, MAX_CLIENTS, MAX_RESTARTS, ClientResult
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import MAX_STEPS, ServiceChange, Watch


def record(run: Run, target: Target, order: StoredOrder, checks: Sequence[StoredOrder]) -> None:
    """Record a round that has followed an ``order``; the report of the patch always has the latest results."""
    results = sorted((_result(run, check) for check in checks), key=lambda one: one.name)
    broken = [one for one in results if one.result == "broken"]
    if broken and _answers_for_clients(run, target, order):
        _add_failures(run, target, order, broken)
    else:
        results = [replace(one, result="unwell") if one in broken else one for one in results]
    if {one.result for one in results} - {"healthy"} == {"restarted"}:
        _clear_desertion(run, order)
    _amend(run, target.orders.patch, clients=_with_earlier(run, target, results))


def left_failing(run: Run) -> set[tuple[str, str]]:
    """Return the guests that fail since the change of a server, so that nobody puts that down to their own patches."""
    found = set()
    for place, order_id in client_store.last_comparisons(run.tx, run.order.id).items():
        result = patch_store.read_report(run.tx, order_id).as_client
        if result is not None and result.result in {"unwell", "broken"}:
            found.add(place)
    return found


def _result(run: Run, check: StoredOrder) -> ClientResult:
    result = patch_store.read_report(run.tx, check.id).as_client
    return replace(
        result or ClientResult(reason=f"The task {check.id} did not check the client."), name=check.spec.name
    )


def _answers_for_clients(run: Run, target: Target, order: StoredOrder) -> bool:
    """Return whether a broken client is the server's loss; after a rollback only if a client was its cause."""
    if target.orders.rollback:
        return any(one.kind == CLIENT for one in patch_store.read_report(run.tx, target.orders.failed_check).losses())
    report = patch_store.read_report(run.tx, order.id)
    is_broken_anyway = report.watch is not None and report.watch.result == "broken"
    return not (report.rolled_back or is_broken_anyway)


def _add_failures(run: Run, target: Target, order: StoredOrder, broken: Sequence[ClientResult]) -> None:
    report = patch_store.read_report(run.tx, order.id)
    texts = {one.name: f"its client {one.name} fails even after a restart: {one.reason[:500]}" for one in broken}
    losses = [ServiceChange(kind=CLIENT, name=name, how="failed", lost=True, text=text) for name, text in texts.items()]
    undoes = run.request.policy.undo_losses
    watch = replace(report.watch or Watch(), result="broken" if undoes else "degraded", reason=losses[0].text)
    end = StepEnd.BROKE_CLIENTS.value if undoes and target.step == "patch" else report.end
    _amend(run, order.id, service_changes=[*losses, *(report.service_changes or ())][:MAX_STEPS], watch=watch, end=end)
    if owners := patch_store.read_report(run.tx, target.orders.patch).port_owners:
        _amend(run, order.id, suspects=owners)


def _clear_desertion(run: Run, order: StoredOrder) -> None:
    """Take back that a server's clients have stayed away; its own check has ended before their restart."""
    report = patch_store.read_report(run.tx, order.id)
    changes = report.service_changes or []
    rest = [change for change in changes if change.how != "deserted"]
    if rest == changes or (watch := report.watch) is None:
        return
    if watch.result == "degraded" and not any(change.lost or change.how == "unknown" for change in rest):
        watch = replace(watch, result="healthy", reason="")
    _amend(run, order.id, service_changes=rest, watch=watch)
    if watch.result == "healthy":
        result = {name: value for name, value in (order.result or {}).items() if name != "lost"}
        verdict = patch_verdict.judge_order(order, patch_store.report_of(run.tx, order.id))
        lifecycle.change(run.tx, order, result=result, verdict=verdict)


def _with_earlier(run: Run, target: Target, results: list[ClientResult]) -> list[ClientResult]:
    """Keep what earlier rounds have found: a client that was failing already is as before in each later one."""
    known: dict[str, ClientResult] = {}
    for change in client_store.changes(run.tx, run.order.id):
        if change.place == target.place:
            known |= {one.name: one for one in patch_store.read_report(run.tx, change.id).clients}
    for result in results:
        earlier = known.get(result.name, result)
        latest = earlier if result.result == "healthy" and earlier.result in {"restarted", "unwell"} else result
        known[result.name] = replace(latest, restarted=sorted({*earlier.restarted, *result.restarted})[:MAX_RESTARTS])
    return list(known.values())[:MAX_CLIENTS]


def _amend(run: Run, order_id: str, **fields: Any) -> None:
    if (body := patch_store.report_of(run.tx, order_id)) is not None:
        patch_store.replace_report(run.tx, order_id, body | msgspec.to_builtins(fields))
