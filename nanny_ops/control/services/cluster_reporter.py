"""Election of a cluster's reporter: the first agent that reports the cluster, until it goes silent.

The reporter holds a lease in the cluster's row, renewed by each report with cluster-wide data. It is elected under the
lock that serializes reports, so two control planes on one PostgreSQL agree. Another agent takes over when the lease
expires, when the reporter was revoked or has left, or when the reporter has lost a quorum that the other agent has. A
healthy reporter is never replaced, so the role does not flap.
"""

from dataclasses import replace

from nanny_ops.control.store import agent as agents
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.inventory import Reporter, Scope

#: Seconds after which an agent counts as silent: two cycles of five minutes and some slack; longer where an agent's own
#: cycles are longer, up to a bound.
MIN_TERM, MAX_TERM = 660, 3600
SECOND = 1_000_000


def until(last: Reporter | None, now: int) -> int:
    """Return when an agent that reports now will count as silent, based on its reporting interval, in microseconds."""
    pause = (now - last.heard_at) * 22 // 10 if last is not None else 0
    return now + min(max(pause, MIN_TERM * SECOND), MAX_TERM * SECOND)


def is_vacant(tx: Tx, scope: Scope, agent_id: str, now: int) -> bool:
    """Return whether an agent may be the cluster's reporter: it already is, or there is none."""
    if scope.speaker in {None, agent_id} or (scope.speaker_until or 0) < now:
        return True
    holder = agents.find(tx, scope.speaker or "")
    return holder is None or holder.status == "revoked" or holder.cluster_pk != scope.scope


def elect(scope: Scope, agent_id: str, until_: int) -> Scope:
    """Return the cluster's row with this agent as its reporter."""
    return replace(scope, speaker=agent_id, speaker_until=until_)
