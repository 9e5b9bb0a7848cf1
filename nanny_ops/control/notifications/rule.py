"""Rules that select the fleet events for a target."""

import hashlib
from collections.abc import Mapping
from datetime import datetime, timedelta
from fnmatch import fnmatchcase
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.events.fleet_events import FAILURE_FOUND, OWN_PROBLEM, REGRESSION_FOUND, REMINDER
from nanny_ops.control.events.store.event_store import Event
from nanny_ops.control.failures import searches
from nanny_ops.control.maintenance import store as maintenance_store
from nanny_ops.control.notifications import step_event
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.store import Target
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.protocol.notification import Severity
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.verdict import TONES, worst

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
FAILURES = ("failed", ".missed", ".blocked", "patch.waiting", REGRESSION_FOUND)
WARNINGS = (
    ".overrun",
    ".approval_requested",
    "security.waiting",
    "updates.undone",
    "control_plane.moved",
    "guest.notice",
    "snapshot.found",
    REMINDER,
)
#: Events that a reboot of a node causes, and for how long after its end; the cluster's next inventory may be that late.
REBOOT_EVENTS = {
    **dict.fromkeys(("node.offline", "quorum.lost"), timedelta(seconds=30)),
    **dict.fromkeys(("node.online", "quorum.regained"), timedelta(minutes=6)),
}
#: Steps of a node maintenance in which its node may be down.
AWAY = frozenset({"reboot", "settle"})
#: Apprise's names of the services whose receiver is a program.
_OF_PROGRAMS = frozenset({"JSON", "XML", "Form"})


def severity(record: Record) -> Severity:
    """Return how serious an event is; an unknown outcome is a failure."""
    kind, outcome = record["kind"], record["detail"].get("outcome")
    if record["detail"].get("planned"):
        return "info"
    if kind == OWN_PROBLEM:
        return "failure" if record["detail"].get("tone") == "bad" else "warning"
    if kind == "cve.exposed":
        return "failure" if any(one["exploited"] for one in record["detail"].get("cves", ())) else "warning"
    if kind == FAILURE_FOUND:
        return "failure" if record["detail"].get("is_urgent") else "warning"
    if kind.startswith("finding."):
        return "warning" if kind == "finding.opened" else "success"
    if kind.endswith(".ended"):
        if kind == "patch.ended" and record["detail"].get("verdict") == "skipped":  # as for an appliance
            return "info"
        return (
            _of_success(record["detail"]) if outcome in GOOD else "info" if outcome == Outcome.CANCELLED else "failure"
        )
    if kind in RECOVERIES or kind.endswith(FAILURES):
        return "failure"
    if kind.endswith(WARNINGS):
        return "warning"
    return "success" if kind in RECOVERIES.values() else "info"


def _of_success(detail: Record) -> Severity:
    """Return how serious an end with a good outcome is: as its verdict, or as the worst verdict of its targets."""
    tone = TONES[detail.get("verdict") or worst(detail.get("verdict_counts", {}))]
    return "failure" if tone == "bad" else "warning" if tone == "warn" or detail.get("cause") else "success"


def matches(kind: str, pattern: str) -> bool:
    """Return whether a kind fits a shell pattern, or begins with a noun such as ``rollout``."""
    return fnmatchcase(kind, pattern) or kind.startswith(f"{pattern}.")


def wants(tx: Tx, target: Target, record: Record) -> bool:
    """Return whether a target's rules select an event; call it once for each event, in order."""
    if record["kind"] == OWN_PROBLEM:  # a target would hear of its own failure only when that is over
        return hears_own_problems(target) and [one["id"] for one in record["detail"]["problems"]] != [target.id]
    if record["kind"] == REMINDER:
        return _hears(target, REMINDER)
    if not _subscribes(target, record["kind"]):
        return False
    if record["detail"].get("clone_only"):  # the report has the result of all tries
        return False
    level = severity(record)
    if record["kind"] == "downgrade.ended" and level == "success" and _awaits_search(tx, target, record):
        return True
    if record["kind"] == "investigation.ended" and _is_known_cause(tx, target, record):
        return "all" in target.rules
    if "changes" in target.rules and level != "info" and _is_change(tx, target, record, level):
        return True
    return "all" in target.rules or ("failures" in target.rules and level in {"failure", "warning"})


def is_person(target: Target) -> bool:
    """Return whether a target is a mailbox, a chat or a push service, and no program."""
    return target.type == "apprise" and target.address not in _OF_PROGRAMS


def _subscribes(target: Target, kind: str) -> bool:
    """Return whether a target's list of events, if it has one, includes a kind.

    A person who asks for regressions also gets the failures without a known cause, as any of them may be a regression.
    A program does not, since it may answer with a downgrade.
    """
    kinds = (kind, REGRESSION_FOUND) if kind == FAILURE_FOUND and is_person(target) else (kind,)
    return not target.events or any(matches(one, pattern) for one in kinds for pattern in target.events)


def _awaits_search(tx: Tx, target: Target, record: Record) -> bool:
    """Return whether a person gets the good result of a search too; a search may wait for hours, as for a job."""
    hears_failures = not {"failures", "changes"}.isdisjoint(target.rules)
    if not (is_person(target) and hears_failures):
        return False
    return searches.is_search(tx, record["id"]) and not searches.is_part_of_run(tx, record["id"])


def hears_own_problems(target: Target) -> bool:
    """Return whether a target gets the installation's problems; so does a person who waits only for reports."""
    return _hears(target, OWN_PROBLEM)


def has_delivered_reminder(tx: Tx, team_id: str, since: datetime) -> bool:
    """Return whether a target that gets a team's reminders has all its messages since an instant, or there is none.

    The receipt of a program counts only if no person gets reminders.
    """
    targets = [one for one in notification_store.of_teams(tx, [team_id]) if one.enabled and _hears(one, REMINDER)]
    targets = list(filter(is_person, targets)) or targets
    busy, since = dict(notification_store.with_work(tx)), since - timedelta(seconds=1)
    return not targets or any(one.id not in busy and not notification_store.lost(tx, one.id, since) for one in targets)


def _hears(target: Target, kind: str) -> bool:
    if not _subscribes(target, kind):
        return False
    if target.type == "apprise" and "digest" in target.rules:
        return True
    return not {"failures", "changes", "all"}.isdisjoint(target.rules)


def with_plan(tx: Tx, target: Target, event: Event) -> Record:
    """Return the record of an event, with the detail ``planned`` if it is no news.

    That is so if a reboot or a node maintenance explains it, and for the end of a step that its parent takes up again.
    A person hears the result from that parent. A program gets every failure but an attempt that another one follows.
    """
    record: Record = event.payload["record"]
    step = step_of(tx, record)
    is_no_news = step_event.is_taken_up if target.type == "apprise" else step_event.has_next_attempt
    if step is not None and is_no_news(tx, step):
        return {**record, "detail": {**record["detail"], "planned": True}}
    if record["kind"] not in REBOOT_EVENTS or not record["cluster"]:
        return record
    node, since = record["node"], event.at - REBOOT_EVENTS[record["kind"]]
    planned = notification_store.was_rebooting(tx, record["cluster"], node, since, event.at) or any(
        (item.name, item.drained) == (node, True) and (item.step in AWAY or progress.state in {"halted", "paused"})
        for progress in map(maintenance_store.progress_of, maintenance_store.open_of_team(tx, event.team_id))
        if progress.scope == record["cluster"]
        for item in progress.nodes
    )
    return {**record, "detail": {**record["detail"], "planned": True}} if planned else record


def step_of(tx: Tx, record: Record) -> StoredOrder | None:
    """Return the order whose end an event tells, if it is of a kind that rollouts or node maintenance place."""
    if record["kind"] not in step_event.KINDS:
        return None
    return order_store.find(tx, record["detail"].get("operation_id", ""))


def _is_known_cause(tx: Tx, target: Target, record: Record) -> bool:
    """Return whether an investigation has found the same cause as the last one of its host or guest."""
    detail = record["detail"]
    if detail.get("outcome") not in {*GOOD, Outcome.PARTIAL}:
        return False
    place = _key("cause", record["cluster"] or detail.get("agent_id"), record["object"])[:32]
    cause = _key(detail["rule"])[:32] if detail.get("rule") else ""
    return notification_store.swap_cause(tx, target.id, place, cause) == cause != ""


def _key(*parts: object) -> str:
    return hashlib.sha256(repr(list(parts)).encode()).hexdigest()


def _is_change(tx: Tx, target: Target, record: Record, level: Severity) -> bool:
    """Compare the end of an order with the last one of its kind on the same object; other events are changes."""
    kind, detail = record["kind"], record["detail"]
    if not kind.endswith(".ended") or detail.get("cause"):
        return True
    if "agent_id" in detail:
        subject = [record["cluster"] or detail["agent_id"], record["object"], detail.get("mode")]
    else:  # each run is an object of its own
        subject = [detail.get("schedule_id") or record["name"] or record["object"], detail.get("check")]
    return notification_store.set_failing(tx, target.id, _key(kind, *subject), failing=level != "success")
