"""What the control plane knows of an investigation's target: facts with their age, usage, and recent changes."""

import json
from dataclasses import replace
from datetime import datetime, timedelta
from typing import Any

from nanny_ops.control.accounts.principal import Person
from nanny_ops.control.agents import policies
from nanny_ops.control.agents.store import agent_store, metrics_store
from nanny_ops.control.agents.store.agent_store import Agent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.events import fleet_events
from nanny_ops.control.events.store import event_store
from nanny_ops.control.fleet import fleet, history
from nanny_ops.control.fleet.store import inventory_store, proxmox_store, selection_store
from nanny_ops.control.investigations import rollback_evidence
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.errors import NotFound
from nanny_ops.protocol.agents.policy import FOLDER, MAX_FOLDERS
from nanny_ops.protocol.diagnosis import Diagnosis, TimelineEntry
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.logic.timeline import with_timeline
from nanny_ops.protocol.operation import GOOD
from nanny_ops.protocol.pve.inventory import UNNAMED
from nanny_ops.protocol.text.clock import SECOND, stamp
from nanny_ops.protocol.text.local_times import moment

#: Events that may explain a problem, with their descriptions.
CHANGES = {
    "patch.ended": "patch",
    "reboot.ended": "reboot",
    "rollback.ended": "rollback to a snapshot",
    "restart.ended": "service restart",
    "guest.migrated": "migrated",
    "guest.resized": "resized",
    "guest.started": "started",
    "guest.stopped": "stopped",
    "node.offline": "offline",
    "node.online": "online again",
    "backup.failed": "backup failed",
}
#: By the level of its verdict, the words for a patch whose script has succeeded.
DESPITE_SUCCESS = {"degraded": "failed the health check", "unknown": "ended, health unknown", "failed": "partly failed"}
CHANGE_PERIOD, USAGE_PERIOD = timedelta(days=7), timedelta(hours=1)
#: Events that are read, and changes that are listed.
MAX_EVENTS, MAX_CHANGES = 200, 10
FACTS = ("name", "kind", "node", "status", "state_since", "ostype", "pve_version", "lock", "usage")
METRICS = ("cpu_usage", "cpu_cores", "memory_total", "memory_available", "swap_used", "disk_usage", "load_avg_5")


def system_context(tx: Tx, order: StoredOrder, now: datetime) -> dict[str, Any]:
    """Return the context for a model."""
    agent = _agent(tx, order)
    host = {"name": agent.hostname, "platform": agent.platform, "kernel": agent.kernel_version}
    folders = readable_folders(tx, order)
    return {
        "now": stamp(now),
        "target": order.target,
        **({"readable_folders": folders} if folders else {}),
        "recent_changes": recent_changes(tx, order, now),
        "host": {**host, **_last_metrics(tx, agent, now)},
        **_inventory(tx, agent, order.vmid, now),
        **rollback_evidence.for_investigation(tx, order, now),
    }


def readable_folders(tx: Tx, order: StoredOrder) -> list[str]:
    """Return the folders that the node's policy adds, as its agent has reported them; the node decides again."""
    agent = agent_store.find(tx, order.agent_id)
    policy = policies.get_policy(tx, agent) if agent else None
    return [folder for folder in policy.folders if FOLDER.fullmatch(folder)][:MAX_FOLDERS] if policy else []


def recent_changes(tx: Tx, order: StoredOrder, now: datetime) -> list[str]:
    """Return what has happened to the target and its node in the last week, newest first."""
    return [f"{moment(event.at)} {_describe(event)}" for event in _changes(tx, order, now)]


def with_changes(tx: Tx, order: StoredOrder, diagnosis: Diagnosis, now: datetime) -> Diagnosis:
    """Return a diagnosis with those changes, which also join the timeline that was read on the target."""
    entries = [TimelineEntry(at=stamp(one.at), kind="event", text=_describe(one)) for one in _changes(tx, order, now)]
    return with_timeline(replace(diagnosis, recent_changes=recent_changes(tx, order, now)), entries)


def _changes(tx: Tx, order: StoredOrder, now: datetime) -> list[event_store.Event]:
    agent = _agent(tx, order)
    objects = {f"node/{_node_name(tx, agent)}", target_key.parse(order.target).resource}
    subjects = [fleet_events.subject(order.team_id)]
    found = [
        event
        for name in objects
        for event in event_store.page(tx, subjects, MAX_EVENTS, 0, kinds=list(CHANGES), about=name)[0]
        if event.at >= now - CHANGE_PERIOD and _is_relevant(event.payload["record"], agent, objects)
    ]
    return sorted(found, key=lambda event: -event.seq)[:MAX_CHANGES]


def site_names(tx: Tx, order: StoredOrder) -> set[str]:
    """Return the names of the team's clusters, nodes and guests, and the name and domain of the agent's host."""
    names = {name for noun in ("cluster", "node") for name in proxmox_store.names(tx, [order.team_id], noun).values()}
    names.update(guest.name for guest in selection_store.guest_summaries(tx, [order.team_id]))
    return names.union(_agent(tx, order).hostname.split(".", 1)) - {"localhost"}


def _agent(tx: Tx, order: StoredOrder) -> Agent:
    agent = agent_store.find(tx, order.agent_id)
    if agent is None:
        raise NotFound(f"There is no agent '{order.agent_id}'.")
    return agent


def _node_name(tx: Tx, agent: Agent) -> str:
    reporter = inventory_store.reporter(tx, agent.id)
    return reporter.node if reporter and reporter.node != UNNAMED else agent.hostname.partition(".")[0]


def _is_relevant(record: dict[str, Any], agent: Agent, objects: set[str]) -> bool:
    """Exclude dry runs, and guests with the same number in other clusters or on other standalone nodes."""
    same_place = record["cluster"] == agent.cluster_pk and bool(agent.cluster_pk or f"node/{record['node']}" in objects)
    return same_place and record["detail"].get("mode") != "dry-run"


def _describe(event: event_store.Event) -> str:
    record = event.payload["record"]
    detail = record["detail"]
    if event.kind == "guest.resized":
        more = ", ".join(f"{name} from {size['from']} to {size['to']}" for name, size in detail.items())
    elif event.kind == "guest.migrated":
        more = f"from {detail['from']} to {detail['to']}"
    elif detail.get("outcome") in GOOD and detail.get("verdict") in DESPITE_SUCCESS:
        more = DESPITE_SUCCESS[detail["verdict"]]
    else:
        more = (detail.get("outcome") or "").replace("_", " ")
    return f"{record['object']}: {CHANGES[event.kind]} {more}".rstrip()


def _last_metrics(tx: Tx, agent: Agent, now: datetime) -> dict[str, Any]:
    readings, _ = metrics_store.page(tx, agent.id, [agent.team_id], (None, None), 1, 0)
    if not readings:
        return {}
    values = json.loads(readings[0].body)
    age = (now - readings[0].received_at) // SECOND
    return {"age_seconds": age, **{name: values[name] for name in METRICS if name in values}}


def _inventory(tx: Tx, agent: Agent, vmid: int | None, now: datetime) -> dict[str, Any]:
    scope = agent.cluster_pk or agent.id
    resource = (
        proxmox_store.known_guest(tx, scope, vmid)
        if vmid
        else proxmox_store.known_node(tx, scope, _node_name(tx, agent))
    )
    if resource is None:
        return {}
    viewer = Person(agent.id, "", "", is_admin=False, roles={agent.team_id: "viewer"})
    detail = (fleet.guest if vmid else fleet.node)(tx, viewer, resource.id, now)
    facts = {name: detail[name] for name in FACTS if detail.get(name)}
    facts |= {name: resource.body[name] for name in fleet_events.SIZES if name in resource.body}
    facts["age_seconds"] = (now - resource.updated_at) // SECOND
    usage = history.read(tx, history.parse_query(resource, "5min", stamp(now - USAGE_PERIOD), None, now))
    return {"facts": facts, "recent_usage": usage["points"]}
