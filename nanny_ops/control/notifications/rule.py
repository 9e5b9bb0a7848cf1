"""Rules that select the fleet events for a target."""

import hashlib
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.store import Target
from nanny_ops.protocol.notification import Severity
from nanny_ops.protocol.operation import GOOD, Outcome

Record = Mapping[str, Any]
#: Events that begin a bad state, with those that end it.
RECOVERIES = {
    "node.offline": "node.online",
    "node.resting": "node.resumed",
    "agent.duplicate": "agent.confirmed",
    "quorum.lost": "quorum.regained",
    "storage.full": "storage.relieved",
    "rollout.halted": "rollout.resumed",
    "maintenance.halted": "maintenance.resumed",
}
#: Suffixes of the kinds of other failures, and of events that need attention although nothing has failed.
FAILURES, WARNINGS = ("failed", ".missed", ".blocked"), (".overrun", ".approval_requested")


def severity(record: Record) -> Severity:
    """Return how serious an event is; an unknown outcome is a failure."""
    kind, outcome = record["kind"], record["detail"].get("outcome")
    if kind.endswith(".ended"):
        if outcome in GOOD and record["detail"].get("unprotected"):
            return "warning"
        return "success" if outcome in GOOD else "info" if outcome == Outcome.CANCELLED else "failure"
    if kind in RECOVERIES or kind.endswith(FAILURES):
        return "failure"
    if kind.endswith(WARNINGS):
        return "warning"
    return "success" if kind in RECOVERIES.values() else "info"


def matches(kind: str, pattern: str) -> bool:
    """Return whether a kind fits a shell pattern, or begins with a noun such as ``rollout``."""
    return fnmatchcase(kind, pattern) or kind.startswith(f"{pattern}.")


def wants(tx: Tx, target: Target, record: Record) -> bool:
    """Return whether a target's rules select an event; call it once for each event, in order."""
    if target.events and not any(matches(record["kind"], pattern) for pattern in target.events):
        return False
    level = severity(record)
    if "changes" in target.rules and level != "info" and _is_change(tx, target, record, level):
        return True
    return "all" in target.rules or ("failures" in target.rules and level in {"failure", "warning"})


def wants_digest(target: Target, record: Record) -> bool:
    """Return whether an event ends a window, or work without a schedule, for a target that takes digests."""
    kind, scheduled = record["kind"], record["detail"].get("schedule_id")
    ends = kind in {"rollout.ended", "rollout.waiting", "maintenance.ended"} and not scheduled
    return "digest" in target.rules and (ends or kind == "schedule.closed")


def _is_change(tx: Tx, target: Target, record: Record, level: Severity) -> bool:
    """Compare the end of an order with the last one of its kind on the same object; other events are changes."""
    kind, detail = record["kind"], record["detail"]
    if not kind.endswith(".ended"):
        return True
    if "agent_id" in detail:
        subject = [record["cluster"] or detail["agent_id"], record["object"], detail.get("mode")]
    else:  # each run is an object of its own
        subject = [detail.get("schedule_id") or record["name"] or record["object"], detail.get("check")]
    key = hashlib.sha256(repr([kind, *subject]).encode()).hexdigest()
    return notification_store.set_failing(tx, target.id, key, failing=level != "success")
