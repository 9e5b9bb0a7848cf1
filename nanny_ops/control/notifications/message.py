"""The texts of notifications."""

import uuid
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import Any, get_args

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.maintenance import plan as maintenance_plan
from nanny_ops.control.maintenance.store import progress_of
from nanny_ops.control.notifications import rule
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.orders.store import order_store
from nanny_ops.protocol.clock import EPOCH, parse_stamp, stamp
from nanny_ops.protocol.notification import Notification, Severity
from nanny_ops.protocol.operation import GOOD, OPEN, Outcome, Status
from nanny_ops.protocol.package_list import plain
from nanny_ops.protocol.redaction import masked

#: Characters of a line, and orders that a digest lists one by one.
LINE, LISTED = 500, 30
#: Details that are in the title or the first line, or that mean nothing to a reader.
OMITTED = frozenset({"reason", "outcome", "status", "state", "target", "agent_id", "schedule_id", "run_id", "batch_id"})


def of_event(tx: Tx, event: Event) -> Notification:
    """Return the message about a fleet event."""
    record = event.payload["record"]
    detail = record["detail"]
    outcome = ", ".join(filter(None, [detail.get("outcome"), detail.get("unprotected") and "without protection"]))
    subject = " ".join(filter(None, [record["kind"], outcome and f"({outcome})"]))
    facts = {"cluster": record["cluster_name"], "object": record["object"], **detail, "time": record["at"]}
    lines = [f"{name}: {_value(value)}" for name, value in facts.items() if value and name not in OMITTED]
    guest = notification_store.guest_of(tx, detail["operation_id"]) if "operation_id" in detail else ""
    title = f"{_subject(record, guest)}: {subject.replace('.', ' ').replace('_', ' ')}"
    message = _message(event.kind, record["at"], rule.severity(record), title, [detail.get("reason") or "", *lines])
    return replace(message, data={"seq": event.seq, **record})


def digest(tx: Tx, event: Event) -> Notification | None:
    """Return the summary of a window's orders; None for a rollout that waits for its first window."""
    record = event.payload["record"]
    detail = record["detail"]
    ids = [key for key in (record["id"], *map(detail.get, ("rollout_id", "maintenance_id"))) if key]
    since = parse_stamp(detail["start"]) if detail.get("start") else EPOCH
    found = notification_store.child_orders(tx, event.team_id, ids, since, event.at)
    if not found and event.kind == "rollout.waiting":
        return None
    counts = Counter(map(_result, found))
    problems = [order for order in found if _result(order) != "succeeded"]
    parents = order_store.get_many(tx, ids).values()
    unfinished = any(parent.outcome not in GOOD for parent in parents)
    reasons = [detail.get("reason") or "", *(parent.reason for parent in parents)]
    nodes = [node for parent in parents if parent.kind == "maintenance" for node in progress_of(parent).nodes]
    lines = [
        *dict.fromkeys(reasons),
        *maintenance_plan.downtime(nodes),
        *_by_kind(found),
        *map(_problem, problems[:LISTED]),
    ]
    lines += [f"and {len(problems) - LISTED} more"] if len(problems) > LISTED else []
    lines += [f"{parent.id}: {parent.outcome or 'not finished'}" for parent in parents]
    level: Severity = "failure" if counts["failed"] else "warning" if problems or unfinished or not found else "success"
    title = f"{_subject(record)}: {_value(counts) or 'nothing ran'}" + (", work remains" if unfinished else "")
    data = {"seq": event.seq, **record, "counts": dict(counts), "problems": problems[:LISTED]}
    return replace(_message("digest", record["at"], level, title, lines), data=data)


def sample(target_name: str, now: datetime) -> Notification:
    """Return a test message."""
    return _message("test", stamp(now), "info", "Test notification", [f"The target {target_name} works."])


def combine(messages: Sequence[Notification]) -> Notification:
    """Return one message for several, with the most serious title, so that a burst does not flood an inbox."""
    if len(messages) == 1:
        return messages[0]
    worst = max(messages, key=lambda item: get_args(Severity).index(item.severity))
    # An event is shortened to its first line, which is its reason.
    bodies = (item.body if item.type == "digest" else item.body.partition("\n")[0] for item in messages)
    body = "\n\n".join(f"{item.title}\n{text}" for item, text in zip(messages, bodies, strict=True))
    return replace(worst, title=f"{worst.title}, and {len(messages) - 1} more", body=body)


def _message(kind: str, at: str, severity: Severity, title: str, lines: Sequence[str]) -> Notification:
    body = "\n".join(_line(line) for line in lines if line) or _line(title)
    return Notification(
        id=f"msg-{uuid.uuid4()}", type=kind, timestamp=at, severity=severity, title=_line(title), body=body
    )


def _line(text: str) -> str:
    return masked(plain(" ".join(text.split())).encode()).decode(errors="replace")[:LINE]


def _subject(record: Record, guest: str = "") -> str:
    name: str = record["name"] or guest or record["object"]
    return f"{name} on {record['node']}" if record["node"] not in {"", name} else name


def _value(value: object) -> str:
    if not isinstance(value, Mapping):
        return str(value)
    return ", ".join(
        f"{item} {name}" if isinstance(value, Counter) else f"{name} {item}" for name, item in value.items()
    )


def _result(order: Mapping[str, Any]) -> str:
    if order["status"] in OPEN:
        return "still running" if order["status"] == Status.RUNNING else "not started"
    if order["unprotected"] and order["outcome"] in GOOD:
        return "patched without protection"
    return (
        "succeeded" if order["outcome"] in GOOD else "cancelled" if order["outcome"] == Outcome.CANCELLED else "failed"
    )


def _by_kind(found: Sequence[Mapping[str, Any]]) -> list[str]:
    kinds: dict[str, Counter[str]] = {}
    for order in found:
        kinds.setdefault("dry run" if order["mode"] == "dry-run" else order["kind"], Counter())[_result(order)] += 1
    return [f"{kind}: {_value(counts)}" for kind, counts in kinds.items()]


def _problem(order: Mapping[str, Any]) -> str:
    name = order["guest"] or order["target"]
    place = order["hostname"] if order["target"] == "host" else f"{name} on {order['hostname']}"
    return f"- {order['kind']} of {place}: {order['outcome'] or _result(order)}. {order['reason']}"
