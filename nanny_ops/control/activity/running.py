"""The tasks that are in progress, each with its progress, for the overview and ``nanny-ops status``.

A patch run, a maintenance and a downgrade are one task each; their steps appear only in the progress.
"""

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.activity import order_history
from nanny_ops.control.activity import store as activity_store
from nanny_ops.control.activity.order_history import NamedOrder
from nanny_ops.control.activity.store import STOPPED, RunningStep
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades import progress as downgrade_progress
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.orders.label import order_label
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.support.shown_text import short, words
from nanny_ops.protocol.maintenance import MaintenanceRequest, NodeStep
from nanny_ops.protocol.operation import Status
from nanny_ops.protocol.overview import RunningTask
from nanny_ops.protocol.rollout import RolloutRequest
from nanny_ops.protocol.text.clock import stamp
from nanny_ops.protocol.text.plural import counted, first_of, noun_for

#: Tasks that are listed, and guests that the progress of a task names for each activity.
MAX_LISTED, NAMED = 6, 3
#: What a step does to its target, by the mode of a patch or else by the kind of the step.
_ACTIVITIES = {"apply": "patching", "dry-run": "checking", "reboot": "rebooting", "rollback": "rolling back"}
_NODE_ACTIVITIES: dict[NodeStep, str] = {
    "evacuate": "migrating guests away from",
    "patch": "patching",
    "reboot": "rebooting",
    "settle": "waiting for",
    "restore": "migrating guests back to",
}


@dataclass(frozen=True)
class RunningWork:
    """The first few tasks, those that work before those that wait, and the number of all. Each ``url`` is a path."""

    tasks: list[RunningTask]
    count: int


def find(tx: Tx, person: Person) -> RunningWork:
    """Return the open tasks of a person's teams, without scheduled update checks and those that wait for a user."""
    wanted = order_history.visible(person, state="open")
    orders, count = activity_store.in_progress(tx, wanted, MAX_LISTED)
    steps = activity_store.running_steps(tx, [order.id for order in orders])
    tasks = [
        _of_order(tx, order, row, steps.get(order.id, []))
        for order, row in zip(orders, order_history.with_names(tx, orders), strict=True)
    ]
    tasks.sort(key=lambda task: (task.is_waiting, task.started_at))
    return RunningWork(tasks, count)


def _of_order(tx: Tx, order: StoredOrder, row: NamedOrder, steps: Sequence[RunningStep]) -> RunningTask:
    is_waiting = order.status != Status.RUNNING
    progress = ("waiting to start" if is_waiting else "running") + (f" on {short(row.node)}" if row.node else "")
    task = RunningTask(
        id=order.id,
        title=f"{order_label(row.order)} of {short(row.name)}",
        progress="progress unknown: the agent is not responding" if row.order.silent_since else progress,
        reason=row.order.waiting_for,
        is_waiting=is_waiting,
        started_at=stamp(order.started_at or order.created_at),
        url=f"/console/orders/{order.id}",
    )
    if order.kind == "rollout":
        return _of_rollout(tx, order, task, steps)
    if order.kind == "maintenance":
        return _of_maintenance(order, row, task)
    return _of_downgrade(order, row, task) if order.kind == "downgrade" else task


def _of_rollout(tx: Tx, order: StoredOrder, task: RunningTask, steps: Sequence[RunningStep]) -> RunningTask:
    request, rollout = order.request_as(RolloutRequest), rollout_store.get(tx, order.id)
    name, is_dry = short(rollout.name or order.id[:16]), request.policy.mode != "apply"
    if request.by_hand:
        title = f"{'Dry run' if is_dry else 'Patch'} of {name}"
    else:
        title = f'{"Dry run" if is_dry else "Patch run" if rollout.schedule_id else "Rollout"} "{name}"'
    states, hosts = activity_store.count_targets(tx, order.id)
    total = states.total()
    done = total - states["pending"] - states["running"]
    noun = "guest" if not hosts else "host" if hosts == total else "target"
    counts = _counts(done, total, noun, failed=states["failed"], skipped=states["skipped"] + states["missed"])
    state = words(rollout.state) if rollout.state in (*STOPPED, "aborting") else ""
    return replace(
        task,
        title=title,
        progress="; ".join(filter(None, [state, counts, *_activities(steps)])),
        reason="" if steps else order.reason,
        is_waiting=not steps and rollout.state in {"waiting", "baking"},
        done=done,
        total=total,
    )


def _of_maintenance(order: StoredOrder, row: NamedOrder, task: RunningTask) -> RunningTask:
    progress = maintenance_store.progress_of(order)
    is_plan = order.request_as(MaintenanceRequest).policy.mode != "apply"
    states = Counter(node.state for node in progress.nodes)
    done = states["done"] + states["skipped"] + states["failed"]
    parts = [
        "" if progress.state == "running" else progress.state,
        _counts(done, states.total(), "node", failed=states["failed"], skipped=states["skipped"]),
        *(
            f"{_NODE_ACTIVITIES.get(node.step, 'checking')} {short(node.name)}"
            for node in progress.nodes
            if node.state == "running"
        ),
    ]
    return replace(
        task,
        title=f"{'Maintenance plan for' if is_plan else 'Maintenance of'} {short(row.name)}",
        progress="; ".join(filter(None, parts)),
        reason=order.reason if progress.waiting_since else "",
        done=done,
        total=states.total(),
    )


def _of_downgrade(order: StoredOrder, row: NamedOrder, task: RunningTask) -> RunningTask:
    """Describe a downgrade or a search; the number of tests that a search needs is not known in advance."""
    search, name = order.result_as(downgrade_progress.Progress).search, short(row.name)
    if not order.request_as(downgrade_progress.DowngradeSpec).search:
        return replace(task, title=f"Downgrade on {name}", reason=order.reason)
    progress = f"{counted(len(search.steps), 'test')} done" if search else task.progress
    needs_answer = search is not None and search.question is not None and search.question.waits_for != "command"
    return replace(
        task,
        title=f"Search for the faulty update on {name}",
        progress=f"{progress}; waiting for your answer" if needs_answer else progress,
        reason=order.reason,
        is_waiting=task.is_waiting or needs_answer,
    )


def _counts(done: int, total: int, noun: str, **unsuccessful: int) -> str:
    """Write ``3 of 5 guests done (1 failed)``."""
    among = ", ".join(f"{number:,} {result}" for result, number in unsuccessful.items() if number)
    return f"{done:,} of {total:,} {noun_for(total, noun)} done" + (f" ({among})" if among else "")


def _activities(steps: Sequence[RunningStep]) -> list[str]:
    """Write ``patching db1, web1`` for each activity."""
    names = defaultdict[str, set[str]](set)
    for step in steps:
        names[_ACTIVITIES.get(step.mode or step.kind, "working on")].add(short(step.name))
    return [f"{activity} {first_of(sorted(names[activity]), NAMED)}" for activity in sorted(names)]
