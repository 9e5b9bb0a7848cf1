"""The words for the end of a task, a rollout or a node maintenance."""

from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import event_facts
from nanny_ops.protocol.operation import Outcome

_NOUNS = {
    "update": "agent update",
    "prune": "snapshot removal",
    "restart": "service restart",
    "unpin": "pin update",
    "drain": "maintenance step",
    "readiness": "readiness check",
}
_ENDINGS: dict[str, str] = {
    Outcome.OK: "succeeded",
    Outcome.NOTHING_TO_DO: "had nothing to do",
    Outcome.PARTIAL: "partly failed",
    Outcome.UNKNOWN: "has an unknown result",
    Outcome.UNPROTECTED: "not started, because no snapshot or backup could be taken",
    Outcome.REHEARSAL_FAILED: "stopped, because the rehearsal on a clone failed",
    Outcome.NOT_REHEARSED: "not started, because the rehearsal could not run",
    Outcome.UNHEALTHY: "failed the health check",
    Outcome.ROLLBACK_FAILED: "failed, and its rollback failed too",
    **{
        name: name.replace("_", " ")
        for name in ("blocked", "cancelled", "expired", "refused", "rolled_back", "timed_out")
    },
}


def headline(record: Record) -> str:
    """Return the result in a few words, from the details of an event alone."""
    detail, kind = record["detail"], record["kind"].removesuffix(".ended")
    noun = "update check" if detail.get("mode") == "dry-run" else _NOUNS.get(kind, kind)
    noun = f"upgrade to Debian {detail['release']}" if detail.get("release") else noun
    noun = "downgrade" if detail.get("downgrade") else noun
    outcome = str(detail.get("outcome"))
    return f"{noun} {_ENDINGS.get(outcome) or f'failed ({event_facts.words(outcome)})'}"
