"""Results that are stored already: what a patch has broken, and whether a target is ready for the next release."""

from nanny_ops.control.assistant.fleet_view import FleetView, Target
from nanny_ops.control.assistant.store import assistant_store
from nanny_ops.control.assistant.target_filter import Filter
from nanny_ops.control.assistant.tool import Tool, count, listed, minute, refs
from nanny_ops.control.assistant.tools.activity import SEARCHED
from nanny_ops.control.failure_details import patch_details
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records import verdict as patch_verdict
from nanny_ops.control.patching import explanation
from nanny_ops.control.release_upgrades import table
from nanny_ops.control.rollouts import verdict as rollout_verdict
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.protocol import record_text
from nanny_ops.protocol.assistant import ToolResult
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.readiness import ReadinessRow, state_text
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.verdict import MAIN_FIELDS, TargetVerdict

#: Targets whose result is told in sentences; all are in the rows.
MAX_TOLD = 3
_UNDONE = (Outcome.ROLLED_BACK, Outcome.REHEARSAL_FAILED)


def failure_story(view: FleetView, args: Filter) -> ToolResult:
    """Tell the symptom, the suspected update and the next step of targets that need attention after a patch."""
    targets = args.machines(view)
    troubled = [target for target in targets if view.details_of(target).has_trouble]
    told = []
    for target in troubled[:MAX_TOLD]:
        own = view.details_of(target)
        fields = record_text.labelled(own.story.as_record()) if own.story else []
        told.append("\n".join([f"{target.ref}: {own.words}", *fields]))
    if others := troubled[MAX_TOLD:]:
        told.append(f"Also ask about {listed(others)}.")
    summary = "\n\n".join(told) or f"No lasting failure of a patch is known for {listed(targets)}."
    return ToolResult(summary=summary, sources=["/api/overview"])


def rollback_cause(view: FleetView, args: Filter) -> ToolResult:
    """Say why the last rolled-back patch of each target was rolled back, as its health check has found."""
    targets = dict.fromkeys(args.machines(view))
    orders = assistant_store.orders_since(view.tx, view.person.teams, "patch", EPOCH, SEARCHED)
    found: dict[Target, tuple[StoredOrder, str]] = {}
    for row in orders:
        target = view.of_order(row.agent_id, row.target)
        if target is None or target not in targets or target in found or not row.verdict:
            continue
        order = order_store.find(view.tx, row.id)
        if order and (verdict := _final(view, order, patch_verdict.read(row.verdict))).reason(*_UNDONE):
            record = patch_details.of(view.tx, order, verdict).as_record().only(*MAIN_FIELDS, "planned")
            found[target] = order, "\n".join([*record_text.labelled(record), *explanation.lines(view.tx, order)])
    if not found:
        searched = f" among the fleet's newest {SEARCHED} patches" if len(orders) == SEARCHED else ""
        summary = f"No stored patch of {listed(targets)} was rolled back{searched}."
        return ToolResult(summary=summary, sources=["/api/orders"])
    told = [
        f"{target.name}, patch of {minute(order.created_at)}:\n{cause}\n'nanny-ops patch show {order.id}' has the logs."
        for target, (order, cause) in list(found.items())[:MAX_TOLD]
    ]
    rows = [target.row(ordered=minute(one.created_at), cause=why, order=one.id) for target, (one, why) in found.items()]
    if len(found) > MAX_TOLD:
        told.append(f"In all, {count(len(found), 'target')} had a rollback.")
    return ToolResult(summary="\n\n".join(told), rows=rows, subjects=refs(found), sources=["/api/orders"])


def _final(view: FleetView, order: StoredOrder, own: TargetVerdict) -> TargetVerdict:
    """Return the verdict of a patch; in a rollout it includes the reboot and the checks after that."""
    target = (
        rollout_store.target_of_patch(view.tx, order.parent_id, order.target, order.id) if order.parent_id else None
    )
    return rollout_verdict.of(target) if target and len(target.orders.ids()) > 1 else own


def release_readiness(view: FleetView, args: Filter) -> ToolResult:
    """Say which obstacles to the next release of their system hosts and guests have, by their last check."""
    known = {row.guest_id or row.agent_id: row for row in table.rows(view.tx, view.person.teams, view.now)}
    found: dict[Target, ReadinessRow] = {}
    for target in args.machines(view):
        key = target.agent.id if target.agent and not target.vmid else target.id
        if key in known:
            found[target] = known[key]
    by_state: dict[str, list[Target]] = {}
    for target, row in found.items():
        by_state.setdefault(row.state, []).append(target)
    if len(found) > MAX_TOLD:
        told = [f"{state_text(state).capitalize()}: {listed(targets)}." for state, targets in by_state.items()]
    else:
        told = [_readiness(row) for row in found.values()] or ["No such host or guest can be checked."]
    return ToolResult(
        summary=" ".join([*told, "'nanny-ops release-upgrade check' checks anew."]),
        rows=[target.row(system=row.system, readiness=row.state, why=row.summary) for target, row in found.items()],
        subjects=refs(found),
        unknown=refs(by_state.get("unknown", [])),
        sources=["/api/readiness"],
    )


def _readiness(row: ReadinessRow) -> str:
    checked = f" (checked on {row.checked_at[:10]})" if row.checked_at else ""
    obstacles = [check.text for check in row.readiness.refusals()] if row.readiness else []
    further = [text for text in obstacles[:MAX_TOLD] if text not in row.summary]
    return " ".join([f"{row.name}{checked}: {row.summary}", *further])


TOOLS = (Tool(failure_story, "patching"), Tool(rollback_cause, "patching"), Tool(release_readiness, "patching"))
