"""Search by downgrades on a guest that is found broken after its patch job, and cannot be rolled back.

That is the search which an admin would order in the morning, limited to the likeliest suspects. The target stays
failed, and the search has a result of its own.
"""

import logging

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.downgrades import kind as downgrade_kind
from nanny_ops.control.downgrades.progress import DowngradeSpec
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.rollouts import verification, window
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.settings import Settings
from nanny_ops.errors import Conflict, NoScriptForTarget, NotFound, ValidationFailed
from nanny_ops.protocol import downgrade
from nanny_ops.protocol.downgrade_run import DowngradeRequest
from nanny_ops.protocol.logic import way_back
from nanny_ops.protocol.logic.way_back import Way

log = logging.getLogger(__name__)


def place(run: Run, target: Target, check: StoredOrder) -> None:
    """Place the search for a target that has just failed a health check, if the terms and the time allow it."""
    patch = verification.report_of(run, target.orders.patch)
    if check.vmid is None or Way.DOWNGRADE not in way_back.after(run.request.policy, patch):
        return
    current, _ = window.current_and_next(run.tx, run.progress, run.now)
    is_same_night = verification.ended_at(run, target.orders.patch) > run.now - verification.SAME_NIGHT
    if current is None or not is_same_night or run.ring.baked or run.progress.is_stopped_by_person:
        return
    updates = [update for update in patch.recent_updates or () if update.patch_id == target.orders.patch]
    suspects = [suspect.name for suspect in verification.report_of(run, check.id).suspects]
    sources, _ = downgrade.unattended(suspects, updates, run.now)
    if not sources:
        return
    author = Person(run.order.created_by, "", "", is_admin=False, roles={run.order.team_id: "operator"})
    request = DowngradeRequest(agent_id=check.agent_id, vmid=check.vmid, packages=sources, search=True)
    try:  # of the settings, it reads only for how long a snapshot is kept
        downgrade_kind.place(run.tx, author, request, "", Settings.model_construct(), run.now)
    except (Conflict, NoScriptForTarget, NotFound, ValidationFailed) as error:  # the guest's story has the next step
        log.warning("event=downgrade_not_placed target=%s reason=%r", target.target, error.message)


def is_running(run: Run) -> bool:
    """Return whether a failed target of the ring has a search, whose result the others and the report wait for."""
    if not run.request.policy.auto_downgrade:
        return False
    searches = order_store.open_of_kind(run.tx, run.order.team_id, downgrade_kind.KIND.name)
    places = {search.request_as(DowngradeSpec).place for search in searches}
    return bool(places) and any(one.place in places for one in rollout_store.in_state(run.tx, run.progress, "failed"))
