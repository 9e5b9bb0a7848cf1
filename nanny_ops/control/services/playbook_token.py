"""The token of a playbook run: it acts for the user who ordered the run, in its team, and ends with the run."""

from collections.abc import Sequence
from datetime import datetime, timedelta

from nanny_ops.control.services import token
from nanny_ops.control.store import token as store
from nanny_ops.control.store.database import Tx
from nanny_ops.control.store.operation import Operation
from nanny_ops.protocol.clock import micros
from nanny_ops.protocol.token import Scope

#: How long the token outlives the run's time limit, since a run may be ended late.
GRACE = timedelta(minutes=5)


def issue(tx: Tx, run: Operation, scopes: Sequence[Scope], now: datetime) -> str:
    """Create the token of a starting run; return its secret, which is not stored."""
    expires = now + timedelta(seconds=run.request["timeout_seconds"]) + GRACE
    owned = {"name": _name(run), "created_by": run.created_by, "team_id": run.team_id}
    return token.issue(tx, "operator", now, expires, scopes=sorted(set(scopes)), **owned)[1]


def end(tx: Tx, run: Operation, now: datetime) -> None:
    """Revoke the tokens of a run."""
    store.revoke_named(tx, run.team_id, _name(run), micros(now))


def _name(run: Operation) -> str:
    return f"playbook {run.id}"
