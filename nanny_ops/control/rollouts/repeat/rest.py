"""The updates that a guest still gets in the run that has rolled it back.

No run rolls a guest back twice, so these are the unsuspected updates that a downgrade can undo. The next run installs
the other unsuspected updates.
"""

from collections.abc import Callable
from typing import NamedTuple

from nanny_ops.control.failures import failure_history
from nanny_ops.control.failures.interface import SuspectRanking
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.store import patch_store
from nanny_ops.control.rollouts import after_failure, verification
from nanny_ops.control.rollouts.repeat import progress
from nanny_ops.control.rollouts.state import Run
from nanny_ops.control.rollouts.store.rollout_store import Target
from nanny_ops.control.rollouts.store.target_orders import TargetOrders
from nanny_ops.control.update_status.package import GONE


class Rest(NamedTuple):
    """The updates of a failed patch that are not held, by name."""

    now: set[str]
    later: set[str]
    #: The names of all its updates.
    tried: set[str]

    def has_none_left(self, is_of_kind: Callable[[str], bool]) -> bool:
        """Return whether the patch has tried updates of a kind, and all of those are held."""
        return any(map(is_of_kind, self.tried)) and not any(map(is_of_kind, self.later))


def of(run: Run, target: Target) -> Rest:
    """Divide the updates of the patch that was rolled back."""
    orders = progress.failed_round(target)
    if (patch := order_store.find(run.tx, orders.patch)) is None:
        return Rest(set(), set(), set())
    changes = failure_history.tried(run.tx, patch)
    versions = [(one.name, one.version) for one in changes if one.action not in GONE]
    free = set(versions).difference(after_failure.suspects_of(run).on(target.place, versions))
    # A new package comes only with the update that needs it.
    names = {name for name, _ in free} - {one.name for one in changes if one.action == "install"}
    reversible = _reversible(run, orders)
    ranking = failure_history.rank(run.tx, patch, changes, [key for key in (orders.failed_check, orders.undo) if key])
    last = progress.record_of(target).try_of(patch.id)
    is_acquitted = last is not None and last.result == "loss_stays"  # any update that has a part in that is held
    now = (names & reversible) - (set() if is_acquitted else _suspected(ranking, reversible))
    return Rest(now, names - now, {name for name, _ in versions})


def _suspected(ranking: SuspectRanking, reversible: set[str]) -> set[str]:
    """Return the updates that may be the cause. A downgrade has not ended their failure, or could not be tried."""
    if not ranking.is_guess:
        return {name for name, _ in ranking.likeliest}
    names = {name for name, _ in ranking.candidates}
    return (names - reversible) or names


def _reversible(run: Run, orders: TargetOrders) -> set[str]:
    """Return the updates that the node could have downgraded; none for a guest that did not boot, as it may again."""
    if verification.is_down(run, orders):
        return set()
    remedies = patch_store.read_report(run.tx, orders.undo or orders.patch).remedies
    return set(remedies.reversible) if remedies else set()
