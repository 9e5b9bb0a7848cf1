"""Whether failures have halted a rollout, as opposed to an admin."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.rollouts import ring as rollout_ring
from nanny_ops.control.rollouts.store import rollout_store
from nanny_ops.control.rollouts.store.rollout_store import Target


def causes(tx: Tx, rollout_id: str) -> list[Target]:
    """Return the targets whose failures have halted a rollout; none if it is not halted, or for another reason."""
    progress = rollout_store.get(tx, rollout_id)
    if progress.state != "halted":
        return []
    ring, counts = progress.rings[progress.ring], rollout_store.counts(tx, rollout_id)[progress.ring]
    failures = rollout_store.failures(tx, progress)
    if not rollout_ring.failure_reason(
        ring, rollout_ring.for_budget(counts, failures), is_last=ring is progress.rings[-1]
    ):
        return []
    return failures
