"""Wait for the search that follows a repair by downgrades; the control plane starts it with the repair's result."""

from dataclasses import replace

from nanny_ops.control.downgrades import automatic
from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts import transition, window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.protocol.operation import OPEN

SEARCHING = (
    "The guest works again after a downgrade. The harmless updates are being reinstalled; "
    "the failure returns briefly in the tests that include the faulty update."
)


def is_awaited(run: Run, target: Target, task: StoredOrder) -> bool:
    """Return whether the search after a target's task is still open; the target stays ``running`` until it ends."""
    if task.status in OPEN or task.spec.mode != "apply" or (search := automatic.search_of(run.tx, task)) is None:
        return False
    if target.orders.bisection != search.id:
        orders = replace(target.orders, bisection=search.id)
        transition.change(run, target, replace(target, orders=orders, reason=SEARCHING))
    if search.status not in OPEN:
        run.suspects = None
        return False
    is_late = _must_stop(run, task) and not search.result_as(Progress).is_cancelled
    if is_late and (locked := order_store.get(run.tx, search.id, downgrade_kind.KIND.name, [search.team_id])):
        downgrade_kind.KIND.stop(run.tx, locked, run.now)
    return True


def wait_reason(run: Run, target: Target) -> str:
    """Return why a patch does not begin: it might install the faulty update that a search is about to find."""
    if target.step != "patch" or run.request.policy.mode != "apply":
        return ""
    if run.searches is None:
        running = rollout_store.in_state(run.tx, run.progress, "running")
        names = {one.orders.bisection: one.name for one in running if one.orders.bisection}
        searches = order_store.get_many(run.tx, list(names)).values()
        run.searches = {names[one.id]: _candidates(one) for one in searches if one.status in OPEN}
    if not run.searches:
        return ""
    planned = rollout_store.plan_of(run.tx, target)["packages"]
    for name, candidates in run.searches.items():
        if planned is None or any(item["name"] in candidates for item in planned):
            return f"The faulty update on {name} is not known yet."
    return ""


def _candidates(search: StoredOrder) -> set[str]:
    state = search.result_as(Progress).search
    return automatic.suspected_packages(state) if state else set()


def _must_stop(run: Run, task: StoredOrder) -> bool:
    """Return whether the tests have to end: each may break the guest again, which only the window permits."""
    if run.progress.state == "aborting" and run.progress.is_stopped_by_person:
        return True
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    return current is None and run.now >= task.created_at  # if the clock was set back, the window opens again
