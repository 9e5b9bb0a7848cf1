"""The items of a report about the run as a whole: why it stopped, how to continue, and what a maintenance left."""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from nanny_ops.control.db.database import Tx
from nanny_ops.control.maintenance import guest, trial
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.reports.subject import Subject
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.schedules import work
from nanny_ops.protocol import result_record
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.maintenance import MaintenanceNode
from nanny_ops.protocol.report import ReportItem
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.verdict import Tone


class Stop(NamedTuple):
    """How a report describes a state. ``planned`` may contain ``{kind}``, and an action ID and SCHEDULE."""

    word: str
    tone: Tone
    planned: str = ""
    actions: tuple[str | Advice, ...] = ()


_RUN_NOW = Advice.of("to start the schedule now, run ", Action.RUN_SCHEDULE("SCHEDULE"))
_RESUME_ROLLOUT = Action.RESUME_ROLLOUT("ID")
_ABORT = Advice.of("or cancel the remaining patches with ", Action.ABORT_ROLLOUT("ID"))
_END_MAINTENANCE = Advice.of(
    "or migrate all guests back, undo the changes to HA and Ceph, and end the maintenance with ",
    Action.ABORT_MAINTENANCE("ID"),
)
_RESUME = (Advice.of("patch the remaining systems with ", _RESUME_ROLLOUT), _ABORT)
_AFTER_FAILURE = (Advice.of("fix the cause, then patch the remaining systems with ", _RESUME_ROLLOUT), _ABORT)
_SEE_RESULTS = Advice.of("run ", Action.LIST_PATCHES(), " to see the results that the agents delivered")
_APPROVE = Advice.of("to review and approve the plan, run ", Action.APPROVE_ROLLOUT("ID"))
_WAITS = "no further patch of this run or its schedule starts until you resume or abort the {kind}"
#: The states of a run or its parent that need attention.
STOPS = {
    "missed": Stop("missed", "bad", "the schedule runs again in its next window", (_RUN_NOW,)),
    "skipped": Stop("skipped", "warn", "the run is not repeated before the next window", (_RUN_NOW,)),
    "lost": Stop("", "warn", actions=(_SEE_RESULTS,)),
    "blocked": Stop("blocked", "bad", "no patch starts until you resume or abort the earlier {kind}", _RESUME),
    "failed": Stop("failed", "bad", actions=("fix the cause of the failure",)),
    "halted": Stop("halted", "bad", f"{_WAITS}, not even in a later window", _AFTER_FAILURE),
    "paused": Stop("paused", "warn", _WAITS, _RESUME),
    "awaiting_approval": Stop("awaits approval", "warn", actions=(_APPROVE,)),
    "expired": Stop("not approved", "bad", actions=("approve the next plan before its window opens",)),
    "aborted": Stop("aborted", "warn"),
}
#: Replaces the advice to resume, if the next run takes the place of the halted run.
CONTINUES = "the next scheduled run patches the remaining guests"
_STEPS = {
    "plan": "planning",
    "scan": "the update check",
    "check": "the checks before the migration",
    "evacuate": "the migration of its guests",
    "confirm": "the checks before the patch",
    "patch": "the patch",
    "reboot": "the reboot",
    "settle": "the checks after the patch",
    "restore": "the return of its guests",
    "verify": "the final checks",
}


def items(tx: Tx, subject: Subject, *, is_explained: bool) -> Iterator[ReportItem]:
    """Yield what stopped the run; ``is_explained`` if the item of a guest or host states the cause of a halt."""
    parent, run = subject.parent, subject.run
    path = f"/console/{parent.kind}s/{parent.id}" if parent else f"/console/schedules/{run and run.schedule_id}"
    state, reason = _state(subject)
    cause = parent.reason if parent and not is_explained else ""
    failure = [reason or cause]
    if parent is not None and state == "blocked":
        failure = [f"the {parent.kind} of an earlier window is {subject.state}", cause]
    nodes = _nodes(subject)
    left = _not_restored(tx, nodes)
    if state in STOPS:
        notes = [phrases.value(text) for text in (*trial.warnings(nodes), *left) if text not in " ".join(failure)]
        record = _record(subject, _stop(tx, subject, state, nodes)).adding(status=_node_states(nodes), note=notes)
        record = record.adding(failure=failure) if STOPS[state].tone == "bad" else record.adding(status=failure)
        yield ReportItem(name=subject.label, tone="bad" if left else STOPS[state].tone, path=path).with_record(record)
    elif left:
        yield ReportItem(name="The cluster is not restored", tone="bad", lines=left, path=path)
    elif parent and parent.kind == "rollout" and rollout_store.get(tx, parent.id).reason_code == "no_window":
        record = result_record.of("blocked", failure=failure)
        yield ReportItem(name=subject.label, tone="bad", path=path).with_record(record)
    yield from _failures_of_maintenance(nodes, path)


def blocks_schedule(tx: Tx, subject: Subject) -> bool:
    """Return whether the next run of the schedule waits until an admin resumes or aborts this one."""
    parent, schedule = subject.parent, subject.schedule
    return bool(
        parent and schedule and subject.state in {"halted", "paused"} and not work.is_replaced(tx, schedule, parent)
    )


def needs_no_fix(tx: Tx, subject: Subject) -> bool:
    """Return whether the report advises to resume the run as it is."""
    state, _ = _state(subject)
    return state in STOPS and _stop(tx, subject, state, _nodes(subject)).actions == _RESUME


def _state(subject: Subject) -> tuple[str, str]:
    """Return the state to describe, and its reason if that is the run's own."""
    run = subject.run
    return (run.state, run.reason) if run and run.state in STOPS else (subject.state, "")


def _nodes(subject: Subject) -> list[MaintenanceNode]:
    parent = subject.parent
    return maintenance_store.progress_of(parent).nodes if parent and parent.kind == "maintenance" else []


def _stop(tx: Tx, subject: Subject, state: str, nodes: Sequence[MaintenanceNode]) -> Stop:
    """Return the description of a state. A node that has pinned its old kernel leaves no cause to fix."""
    if subject.schedule and subject.parent and work.is_replaced(tx, subject.schedule, subject.parent):
        return STOPS[state]._replace(planned=CONTINUES, actions=(_RUN_NOW,))
    is_pinned = any(node.drained and node.unconfirmed_trial and node.unconfirmed_trial.pinned for node in nodes)
    return STOPS[state]._replace(actions=_RESUME) if state == "halted" and is_pinned else STOPS[state]


def _record(subject: Subject, stop: Stop) -> ResultRecord:
    parent = subject.parent
    kind, key = (parent.kind, parent.id) if parent else ("rollout", "ID")
    values = {"ID": key, "SCHEDULE": subject.run.schedule_id if subject.run else ""}
    if subject.schedule and subject.schedule.name.replace("-", "").replace("_", "").isalnum():
        values["SCHEDULE"] = subject.schedule.name  # such a name needs no quotes
    actions = [
        (_of_maintenance(one) if kind == "maintenance" else Advice.of(one)).filled(values) for one in stop.actions
    ]
    return result_record.of(stop.word, planned=stop.planned.format(kind=kind), action=actions)


def _of_maintenance(action: str | Advice) -> Advice:
    """Return the counterpart of an action for a rollout."""
    if action == _ABORT:
        return _END_MAINTENANCE
    return Advice.of(action).replacing(_RESUME_ROLLOUT, Action.RESUME_MAINTENANCE("ID"))


def _node_states(nodes: Sequence[MaintenanceNode]) -> list[str]:
    """Return one line for each state, with the nodes that are in it."""
    groups: dict[str, list[str]] = {}
    for node in nodes:
        groups.setdefault(_node_state(node), []).append(node.name)
    return [f"{', '.join(names)}: {state}" for state, names in groups.items()]


def _node_state(node: MaintenanceNode) -> str:
    done = [word for word, is_done in (("updated", node.patched), ("rebooted", node.rebooted)) if is_done]
    if node.unconfirmed_trial:
        return f"updated, runs the old kernel, {'still in maintenance' if node.drained else 'back in service'}"
    step = _STEPS.get(node.step, node.step)
    states = {"pending": "not started", "running": f"stopped at {step}", "failed": f"failed at {step}"}
    if node.drained:  # a forced abort sets the state failed, although nothing has failed
        states["failed"] = states["running"]
    states |= {"done": "back in service" if done else "finished", "skipped": "skipped"}
    return ", ".join([*done, states.get(node.state, node.state), *(["still in maintenance"] if node.drained else [])])


def _not_restored(tx: Tx, nodes: list[MaintenanceNode]) -> list[str]:
    """Return the settings and guests that are not as before the maintenance."""
    if not (away := [node.name for node in nodes if node.drained]):
        return []
    return guest.left(tx, nodes) or [f"Still in maintenance: {', '.join(away)}."]


def _failures_of_maintenance(nodes: list[MaintenanceNode], path: str) -> Iterator[ReportItem]:
    if downtime := maintenance_plan.downtime(nodes):
        yield ReportItem(name="Guests were down", tone="warn", lines=downtime, path=path)
    last = [gate for node in nodes if node.rebooted for gate in node.gates if gate.name == "ceph"][-1:]
    if lost := [gate.reason for gate in last if gate.state == "ok" and gate.reason]:
        yield ReportItem(name="A Ceph OSD is missing", tone="warn", lines=lost, path=path)
