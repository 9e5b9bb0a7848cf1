"""Changes in the fleet: each difference between the stored and the reported state becomes one event.

An event is written in the transaction that stores the new state, so that a repeated report, or one sent to two control
planes, causes no second event. Objects that are seen for the first time cause none.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, get_args

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.topic import Topic
from nanny_ops.control.events.store import event_store
from nanny_ops.protocol.operation import Kind
from nanny_ops.protocol.text.clock import stamp_optional

TOPIC = "fleet"
OWN_PROBLEM = "installation.problem"
#: A failure in the days after a patch that an update is known to have caused, and one without a known cause.
REGRESSION_FOUND, FAILURE_FOUND = "regression.found", "failure.found"
#: The announcement that discarded data will be removed.
REMINDER = "snapshot.expiring"
#: The end of an order of each kind.
ENDS = tuple(f"{kind}.ended" for kind in get_args(Kind))
#: Every kind of event with its description.
KINDS: dict[str, str] = {
    "guest.created": "a guest was created",
    "guest.destroyed": "a guest was destroyed",
    "guest.migrated": "a guest moved to another node; from and to",
    "guest.started": "a guest was started",
    "guest.stopped": "a guest was stopped",
    "guest.renamed": "a guest was renamed; from and to",
    "guest.resized": "cores, memory or disks of a guest changed; each with from and to",
    "guest.locked": "Proxmox VE locked a guest; the lock",
    "guest.unlocked": "a guest was unlocked; the lock",
    "guest.template": "a guest became a template",
    "guest.notice": "a guest with an exclusion, a hold or a place in a schedule has left or turned up; verdict, reason",
    "node.joined": "a node joined a cluster",
    "node.left": "a node left a cluster",
    "node.offline": "a node is offline for its cluster; the state of its guests is unknown",
    "node.online": "a node is online again",
    "quorum.lost": "a cluster lost its quorum",
    "quorum.regained": "a cluster has quorum again",
    "storage.full": "a storage is at least 90 % full; used and total",
    "storage.relieved": "a storage that was full is below 85 %",
    "security.waiting": "update checks found new security updates; their numbers, packages and targets",
    "downgrade.ended": "a downgrade or its search has ended; the packages, and whether the symptom has ended",
    "updates.undone": "an admin has rolled back what a patch had installed; the versions, and whether they are held",
    REGRESSION_FOUND: "an update has caused a failure after its patch; count, names, faulty packages, and the story",
    FAILURE_FOUND: "something fails after a patch, and no cause is known; whether it is urgent, count, names, failures",
    "restart.needed": "a host or guest needs a restart after an update; reason, and the task that reported it",
    "restart.settled": "a host or guest does not need a restart any more",
    "node.resting": "a node is paused after repeated failures; failures, reason and end of the pause",
    "node.resumed": "the pause of a node has ended; the task or user that ended it",
    "agent.duplicate": "an agent is a clone or claims a node or guest, and gets no tasks; agent and reason",
    "agent.confirmed": "an agent that was a duplicate gets tasks again; agent",
    "control_plane.moved": "the control plane's machine has lost the address of public_url; from, to and reason",
    OWN_PROBLEM: "something stops patching or its messages, or will; code, count, and problems with their remedies",
    "maintenance.created": "a maintenance of nodes was started",
    "maintenance.step": "a maintenance has requested a step; node, step and task",
    "maintenance.node_done": "a maintenance has finished with a node; node and its state",
    "maintenance.paused": "a maintenance was paused",
    "maintenance.resumed": "a maintenance was resumed",
    "maintenance.halted": "a gate or a failed step has halted a maintenance; node, step and reason",
    "maintenance.overrun": "a node is still in maintenance at the end of the window",
    "maintenance.aborting": "a maintenance was aborted and migrates the guests back",
    "maintenance.ended": "a maintenance has ended; outcome and reason",
    "snapshot.found": "snapshots that counted as gone are listed again, and stay for at least 7 days; reason",
    REMINDER: "a kept state with discarded data will be removed in 3 days; reason",
    "backup.failed": "a backup failed; the task and its error",
    "patch.ended": "a patch has ended, except scheduled dry runs; outcome, target, agent and id",
    "patch.waiting": "a release upgrade has failed and waits for a repair; target, agent, id, failure, and until when",
    "reboot.overrun": "a host has not reported back within the timeout of its reboot; agent and id",
    "reboot.ended": "a reboot has ended; outcome, target, agent and id",
    "update.ended": "the update of an agent has ended; outcome, agent and id",
    "prune.ended": "a removal of snapshots has ended; outcome, target, agent and id",
    "restart.ended": "a restart of services has ended; outcome, target, agent and id",
    "unpin.ended": "an update of pins has ended; outcome, target, agent and id",
    "rollback.ended": "a rollback that a user requested has ended; outcome, target, agent and id",
    "drain.ended": "a step of a node's maintenance has ended; outcome, agent and id",
    "readiness.ended": "a readiness check for a release upgrade has ended; outcome, target, agent and id",
    "investigation.ended": "an investigation has ended; outcome, agent and id, and the cause with its rule if found",
    "window.created": "a window was created",
    "window.changed": "a window was changed; the fields",
    "window.deleted": "a window was deleted",
    "window.calendar_failed": "a calendar of a window cannot be read; reason",
    "schedule.created": "a schedule was created",
    "schedule.changed": "a schedule was changed; the fields, or the start that is to be skipped",
    "schedule.deleted": "a schedule was deleted",
    "schedule.paused": "a schedule was paused; until when",
    "schedule.resumed": "a schedule was resumed, or its pause has ended",
    "schedule.opened": "the window of a schedule opened; run, start, end, and its rollout or node maintenance",
    "schedule.closed": "the window of a schedule closed; run and reason",
    "schedule.skipped": "a schedule skipped an occurrence; run and reason",
    "schedule.missed": "an occurrence passed while no control plane ran; run and reason",
    "schedule.blocked": "a window opened for a rollout or node maintenance that is halted or paused; run and reason",
    "schedule.failed": "a window opened and nothing could be started; run and reason",
    "schedule.overrun": "tasks of an offline schedule still ran when its window closed; run and reason",
    "schedule.ran_offline": "an agent started a task without the control plane; task, agent and target",
    "cve.exposed": "hosts or guests have new exploited or critical CVEs; their count, and the most urgent CVEs",
    "finding.opened": "findings have lasted an hour; their count, their number by kind, and the first of each kind",
    "finding.resolved": "findings that were announced are over; the same details",
    "exception.added": "a hold was added; package, scope, object and reason",
    "exception.removed": "a hold was removed",
    "rollout.created": "a rollout was created; all events of rollouts have state, reason, ring, counts and schedule",
    "rollout.approval_requested": "a plan needs approval; its hash, and when the request expires",
    "rollout.approved": "a user approved a plan; its hash",
    "rollout.started": "a rollout has started",
    "rollout.ring_started": "a ring has started",
    "rollout.baking": "the bake time of a ring has begun",
    "rollout.ring_passed": "a ring has met its criteria",
    "rollout.ring_skipped": "a user skipped a ring",
    "rollout.waiting": "a rollout has run out of window and waits for the next one",
    "rollout.blocked": "a rollout has targets left and no further window",
    "rollout.continued": "a waiting rollout continues",
    "rollout.overrun": "tasks still run at the end of the window; their targets",
    "rollout.paused": "a rollout was paused",
    "rollout.resumed": "a paused or halted rollout was resumed",
    "rollout.halted": "a ring has failed, or a user halted the rollout",
    "rollout.retried": "failed and missed targets are tried again",
    "rollout.aborting": "a rollout was aborted; its running tasks finish",
    "rollout.ended": "a rollout has ended; outcome",
    "playbook.ordered": "a playbook run was requested; playbook, and whether it is a check",
    "playbook.started": "a playbook run has started",
    "playbook.ended": "a playbook run has ended; outcome and reason",
    "play.ended": "a play that ran elsewhere was reported; outcome, whether it was a check, and number of hosts",
}
#: Keys of a guest's body with its size, and keys of disks, whose text contains the size.
SIZES = ("cpu_cores", "memory_mb", "swap_mb")
_DISK = re.compile(r"rootfs|(?:mp|scsi|virtio|sata|ide)\d+")
_SIZE = re.compile(r"(?:^|,)size=([0-9.]+[KMGT]?)")


@dataclass(frozen=True)
class Place:
    """The team and scope of an event."""

    team_id: str
    scope: str
    cluster_pk: str | None
    cluster_name: str


@dataclass(frozen=True)
class Change:
    """An event of an object; ``object`` as Proxmox VE calls it, such as ``lxc/101``."""

    kind: str
    object: str
    id: str = ""
    name: str = ""
    node: str = ""
    detail: Mapping[str, Any] = field(default_factory=dict)


def subject(team_id: str) -> str:
    """Return the subject of a team's events."""
    return f"fleet:{team_id}"


def emit(tx: Tx, place: Place, changes: Iterable[Change], at: datetime) -> None:
    """Log changes as events, in order."""
    for change in changes:
        record = {
            "kind": change.kind,
            "at": stamp_optional(at),
            "cluster": place.cluster_pk,
            "cluster_name": place.cluster_name or None,
            "object": change.object,
            "id": change.id,
            "name": change.name,
            "node": change.node,
            "detail": dict(change.detail),
        }
        event_store.log(
            tx,
            team_id=place.team_id,
            topic=TOPIC,
            subject=subject(place.team_id),
            kind=change.kind,
            payload={"action": "create", "record": record},
            at=at,
        )
        event_store.wake(tx, Topic.FLEET)


def of_guest(old: Any, new: Any, old_body: Mapping[str, Any], new_body: Mapping[str, Any]) -> list[Change]:
    """Return the changes of a guest; ``old`` and ``new`` have its columns, where None means unknown."""
    found: list[tuple[str, dict[str, Any]]] = []
    if old.node != new.node:
        found.append(("guest.migrated", {"from": old.node, "to": new.node}))
    if old.name != new.name:
        found.append(("guest.renamed", {"from": old.name, "to": new.name}))
    if sizes := _resized(old_body, new_body):
        found.append(("guest.resized", sizes))
    found += _lock(old.lock, new.lock)
    if new.template and old.template is False:
        found.append(("guest.template", {}))
    if (kind := of_status(old.status, new.status)) is not None:
        found.append((kind, {}))
    return [for_guest(kind, new, **detail) for kind, detail in found]


def of_status(old: str, new: str) -> str | None:
    """Return the kind of event for a change of a guest's status; an unknown status is no change."""
    if old == new or "unknown" in {old, new}:
        return None
    return {"running": "guest.started", "stopped": "guest.stopped"}.get(new)


def for_guest(kind: str, guest: Any, **detail: Any) -> Change:
    """Return a change of a guest."""
    return Change(kind, f"{guest.kind}/{guest.vmid}", guest.id, guest.name, guest.node, detail)


def of_node(kind: str, node: Any) -> Change:
    """Return a change of a node."""
    return Change(kind, f"node/{node.name}", node.id, node.name, node.name)


def of_quorum(cluster: Any, old: int) -> list[Change]:
    """Return the changes of a cluster's quorum."""
    if bool(old) == bool(cluster.quorate):
        return []
    kind = "quorum.regained" if cluster.quorate else "quorum.lost"
    return [Change(kind, f"cluster/{cluster.cluster_name}", cluster.id, cluster.cluster_name)]


def _lock(old: str | None, new: str | None) -> list[tuple[str, dict[str, Any]]]:
    if old is None or new is None or old == new:
        return []
    return [("guest.locked", {"lock": new})] if new else [("guest.unlocked", {"lock": old})]


def _resized(old: Mapping[str, Any], new: Mapping[str, Any]) -> dict[str, Any]:
    """Return each size that is known before and after and has changed."""
    before, after = _sizes(old), _sizes(new)
    return {
        name: {"from": before[name], "to": after[name]}
        for name in sorted(before.keys() & after.keys())
        if before[name] != after[name]
    }


def _sizes(body: Mapping[str, Any]) -> dict[str, Any]:
    found = {name: body[name] for name in SIZES if body.get(name) is not None}
    for key, value in body.items():
        if _DISK.fullmatch(key) and (size := _SIZE.search(str(value))):
            found[key] = size.group(1)
    return found
