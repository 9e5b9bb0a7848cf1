"""Endpoints for high availability. With resources they follow recordings of 9.2, and Proxmox's sources for 8.4."""

import hashlib
import time
from dataclasses import replace
from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.cluster import Cluster


def groups(api: Api, _call: Call) -> Any:
    """Return the groups; 9.x has rules in their place. Raises Refusal there."""
    if api.cluster.release != "8.4":
        raise Refusal(500, "cannot index groups: ha groups have been migrated to rules")
    return [
        {
            "group": group.name,
            "type": "group",
            "nodes": group.nodes,
            "restricted": int(group.restricted),
            "nofailback": int(group.nofailback),
        }
        for group in api.cluster.ha_groups.values()
    ]


def change_group(api: Api, call: Call) -> None:
    """Change whether the members of a group return to its best node. Raises Refusal."""
    api.cluster.need_quorum()
    if (group := api.cluster.ha_groups.get(call.text("group"))) is None:
        raise Refusal(500, f"no such ha group '{call.text('group')}'")
    api.cluster.ha_groups[group.name] = replace(group, nofailback=call.flag("nofailback", default=group.nofailback))


def rules(api: Api, _call: Call) -> Any:
    """Return the rules of 9.x."""
    rows = []
    for order, rule in enumerate(api.cluster.ha_rules.values(), 1):
        row: Row = {"rule": rule.name, "resources": ",".join(rule.resources), "order": order, "digest": _digest(rule)}
        if rule.nodes:
            row |= {"type": "node-affinity", "nodes": rule.nodes} | ({"strict": 1} if rule.strict else {})
            row |= {"affinity": rule.affinity} if rule.affinity else {}
        rows.append(row if rule.nodes else row | {"type": "resource-affinity", "affinity": rule.affinity})
    return rows


def _digest(section: object) -> str:
    return hashlib.sha1(repr(section).encode()).hexdigest()


def resources(api: Api, _call: Call) -> Any:
    """Return the managed guests."""
    return [_listed(resource) for resource in api.cluster.ha.values()]


def resource(api: Api, call: Call) -> Any:
    """Return one managed guest. Raises Refusal."""
    return _resource(_find(api, call))


def change(api: Api, call: Call) -> None:
    """Change a guest's requested state or failback; the manager acts on it later. Raises Refusal."""
    ha_resource, wanted = _find(api, call), call.text("state").replace("enabled", "started")
    api.cluster.need_quorum()
    if ha_resource.state == "error" and wanted != "disabled":
        raise Refusal(500, f"service '{ha_resource.sid}' in error state, must be disabled and fixed first")
    failback = call.flag("failback", default=ha_resource.failback)
    api.cluster.update_ha(ha_resource.sid, wanted=wanted or ha_resource.wanted, failback=failback)


def _find(api: Api, call: Call) -> HaResource:
    wanted = call.text("sid")
    ha_resource = next(
        (resource for resource in api.cluster.ha.values() if wanted in (resource.sid, str(resource.vmid))), None
    )
    if ha_resource is None:
        raise Refusal(500, f"no such resource '{wanted}'")
    return ha_resource


def _resource(resource: HaResource) -> Row:
    row: Row = {"sid": resource.sid, "type": resource.sid.partition(":")[0], "state": resource.wanted}
    row |= {"max_restart": resource.max_restart, "max_relocate": resource.max_relocate}
    return row | ({"group": resource.group} if resource.group else {})


def _listed(resource: HaResource) -> Row:
    """Return a resource as the list has it, without the settings that have their default."""
    defaults = {"state": "started", "max_restart": 1, "max_relocate": 1}
    row = {name: value for name, value in _resource(resource).items() if defaults.get(name) != value}
    return row | {"digest": _digest(resource.sid)} | ({} if resource.failback else {"failback": 0})


def current(api: Api, call: Call) -> Any:
    """Return the manager's status, seen from the node that answers."""
    cluster = api.cluster
    text = "OK" if cluster.quorate else f"No quorum on node '{call.answering}'!"
    rows: list[Row] = [
        {"id": "quorum", "type": "quorum", "node": call.answering, "status": text, "quorate": int(cluster.quorate)}
    ]
    in_use = bool(cluster.ha or cluster.ha_watchdog_rounds)
    if cluster.release != "8.4":
        armed, watchdog = ("armed", "active") if in_use else ("standby", "standby")
        status = {"status": f"{armed} (CRM watchdog {watchdog})", "armed-state": armed}
        if cluster.ha_disarmed:
            text = "disarmed, resource mode: freeze (CRM watchdog released)"
            status = {"status": text, "armed-state": "disarmed", "resource_mode": "freeze"}
        rows.append({"id": "fencing", "type": "fencing", "node": call.answering} | status)
    return rows + (_managing(cluster, int(call.now)) if in_use else [])


def _managing(cluster: Cluster, now: int) -> list[Row]:
    """Return the rows of the master, of each node's local manager and of each managed guest."""
    master, date = next(iter(cluster.nodes)), time.asctime(time.gmtime(now))
    status = {"status": f"{master} (active, {date})", "timestamp": now}
    rows: list[Row] = [{"id": "master", "type": "master", "node": master} | status]
    for node in cluster.nodes:
        state = _local_state(cluster, node)
        watchdog = "" if cluster.release == "8.4" else f"watchdog {_watchdog(cluster, node, state)}, "
        status = {"status": f"{node} ({state}, {watchdog}{date})", "timestamp": now}
        rows.append({"id": f"lrm:{node}", "type": "lrm", "node": node} | status)
    return rows + [_service(cluster, resource) for resource in list(cluster.ha.values())]


def _watchdog(cluster: Cluster, node: str, state: str) -> str:
    if cluster.ha_disarmed:
        return "released"
    is_held = _has_resource(cluster, node) if state == "maintenance mode" else state in ("active", "maintenance")
    return "active" if is_held else "standby"


def _local_state(cluster: Cluster, node: str) -> str:
    if cluster.ha_disarmed:
        return "disarm mode"
    if node in cluster.ha_maintenance:
        return "maintenance mode"
    if not cluster.nodes[node].online:
        return "old timestamp - dead?"
    if node in cluster.ha_draining:
        return "maintenance"
    return "active" if _has_resource(cluster, node) or node in cluster.ha_watchdog_rounds else "idle"


def _has_resource(cluster: Cluster, node: str) -> bool:
    return any(resource.managed and _node_of(cluster, resource) == node for resource in list(cluster.ha.values()))


def _node_of(cluster: Cluster, resource: HaResource) -> str:
    guest = cluster.guests.get(resource.vmid)
    return guest.node if guest else ""


def _service(cluster: Cluster, resource: HaResource) -> Row:
    node = _node_of(cluster, resource)
    return {
        "id": f"service:{resource.sid}",
        "type": "service",
        "sid": resource.sid,
        "node": node,
        "state": resource.shown_state,
        "request_state": resource.wanted,
        "crm_state": resource.state,
        "max_restart": resource.max_restart,
        "max_relocate": resource.max_relocate,
        "status": f"{resource.sid} ({node}, {resource.shown_state})",
        **({"group": resource.group} if resource.group else {}),
        **({} if cluster.release == "8.4" else {"failback": int(resource.failback)}),
    }


def manager(api: Api, call: Call) -> Any:
    """Return the manager's own state; it has forgotten the resources that it ignores."""
    cluster, status = api.cluster, dict[str, Any](node_status={})
    if cluster.ha:
        known = [resource for resource in list(cluster.ha.values()) if resource.state != "ignored"]
        status["service_status"] = {item.sid: {"state": item.state, "node": _node_of(cluster, item)} for item in known}
        for name, node in cluster.nodes.items():
            online = "online" if node.online else "unknown"
            status["node_status"][name] = "maintenance" if name in cluster.ha_maintenance else online
    return {"manager_status": status, "quorum": {"node": call.answering, "quorate": "1" if cluster.quorate else "0"}}


_HA = "/cluster/ha"
ROUTES = (
    Route("GET", f"{_HA}/groups", groups),
    Route("PUT", f"{_HA}/groups/{{group}}", change_group),
    Route("GET", f"{_HA}/rules", rules),
    Route("GET", f"{_HA}/resources", resources),
    Route("GET", f"{_HA}/resources/{{sid}}", resource),
    Route("PUT", f"{_HA}/resources/{{sid}}", change),
    Route("GET", f"{_HA}/status/current", current),
    Route("GET", f"{_HA}/status/manager_status", manager),
)
