"""The events that are no result of a guest: changes of nodes, storages, schedules, rollouts and maintenances."""

from nanny_ops.control.db.database import Tx
from nanny_ops.control.guests import notice
from nanny_ops.control.notifications.rule import Record
from nanny_ops.control.notifications.texts import endings, event_facts
from nanny_ops.control.notifications.texts.text import Text
from nanny_ops.protocol.text import units
from nanny_ops.protocol.verdict import TONES

#: The titles of the events whose names do not say what happened.
_HAPPENED = {
    "control_plane.moved": "address changed",
    "exception.added": "hold added",
    "exception.removed": "hold removed",
    "guest.template": "guest became a template",
    "node.online": "node online again",
    "node.resting": "node paused after repeated failures",
    "reboot.overrun": "reboot is overdue",
    "restart.needed": "reboot required",
    "restart.settled": "reboot no longer required",
    "rollout.approval_requested": "rollout needs approval",
    "rollout.overrun": "rollout runs past its window",
    "rollout.waiting": "rollout waits for a window",
    "maintenance.overrun": "maintenance runs past its window",
    "schedule.opened": "window opened",
    "schedule.closed": "window closed",
    "schedule.missed": "window missed",
    "schedule.skipped": "window skipped",
    "schedule.failed": "schedule failed to start",
    "schedule.overrun": "tasks run past the window",
    "snapshot.expiring": "discarded data will be deleted",
    "snapshot.found": "snapshots found again",
    "storage.full": "storage nearly full",
    "storage.relieved": "storage has free space again",
    "agent.duplicate": "duplicate agent gets no tasks",
}


def describe(tx: Tx, record: Record) -> Text:
    """Return the reason of an event, and then its details."""
    kind, detail = record["kind"], record["detail"]
    happened = endings.headline(record) if kind.endswith(".ended") else _HAPPENED.get(kind) or event_facts.words(kind)
    if kind.endswith(".ended"):
        counts = {level: n for level, n in detail.get("verdict_counts", {}).items() if TONES[level] in {"bad", "warn"}}
        happened += "".join(f"; {number:,} {level}" for level, number in counts.items() if level != "failed")
    lines = [detail.get("reason") or detail.get("error") or ""]
    if "used" in detail:
        lines.append(f"{units.share(detail['used'], detail['total'])} of {units.size(detail['total'])} are used.")
    if kind == "node.offline" and not detail.get("planned"):
        lines.append("The other nodes of the cluster cannot reach this node, so the state of its guests is unknown.")
    lines += [f"{label}: {text}" for label, text in event_facts.details(record)]
    title = f"{event_facts.subject(tx, record)}: {happened}{event_facts.title_suffix(record)}"
    return Text(title, lines, event_facts.path(record))


def of_guest_notice(tx: Tx, record: Record) -> Text:
    """Return the text of ``guest.notice``."""
    title = f"{event_facts.subject(tx, record)}: {notice.TITLES[record['detail']['verdict']]}"
    return Text(title, [record["detail"]["reason"]], event_facts.path(record))
