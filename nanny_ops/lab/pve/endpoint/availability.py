"""Endpoints for high availability. Only an installation without HA resources was recorded."""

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


def resources(api: Api, _call: Call) -> Any:
    """Return the managed guests."""
    return [_resource(resource) for resource in api.cluster.ha.values()]


def resource(api: Api, call: Call) -> Any:
    """Return one managed guest. Raises Refusal."""
    return _resource(_find(api, call))


def change(api: Api, call: Call) -> None:
    """Change a guest's requested state; the manager acts on it later. Raises Refusal."""
    ha_resource, wanted = _find(api, call), call.text("state").replace("enabled", "started")
    api.cluster.need_quorum()
    if ha_resource.state == "error" and wanted != "disabled":
        raise Refusal(500, f"service '{ha_resource.sid}' in error state, must be disabled and fixed first")
    api.cluster.ha[ha_resource.sid] = replace(ha_resource, wanted=wanted or ha_resource.wanted)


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


def current(api: Api, call: Call) -> Any:
    """Return the manager's status, seen from the node that answers."""
    cluster = api.cluster
    text = "OK" if cluster.quorate else f"No quorum on node '{call.answering}'!"
    rows: list[Row] = [
        {"id": "quorum", "type": "quorum", "node": call.answering, "status": text, "quorate": int(cluster.quorate)}
    ]
    if cluster.release != "8.4":
        status = {"status": "standby (CRM watchdog standby)", "armed-state": "standby"}
        rows.append({"id": "fencing", "type": "fencing", "node": call.answering} | status)
    return rows + (_managing(cluster, int(call.now)) if cluster.ha else [])


def _managing(cluster: Cluster, now: int) -> list[Row]:
    """Return the rows of the master, of each node's local manager and of each managed guest."""
    master = next(iter(cluster.nodes))
    status = {"status": f"{master} (active)", "timestamp": now}
    rows: list[Row] = [{"id": "master", "type": "master", "node": master} | status]
    for node in cluster.nodes.values():
        state = "active" if node.online else "old timestamp - dead?"
        state = "maintenance mode" if node.name in cluster.ha_maintenance else state
        status = {"status": f"{node.name} ({state})", "timestamp": now}
        rows.append({"id": f"lrm:{node.name}", "type": "lrm", "node": node.name} | status)
    return rows + [_service(cluster, resource) for resource in cluster.ha.values()]


def _service(cluster: Cluster, resource: HaResource) -> Row:
    guest = cluster.guests.get(resource.vmid)
    node = guest.node if guest else ""
    return {
        "id": f"service:{resource.sid}",
        "type": "service",
        "sid": resource.sid,
        "node": node,
        "state": resource.state,
        "request_state": resource.wanted,
        "crm_state": resource.state,
        "max_restart": resource.max_restart,
        "max_relocate": resource.max_relocate,
        "status": f"{resource.sid} ({node}, {resource.state})",
        **({"group": resource.group} if resource.group else {}),
    }


def manager(api: Api, call: Call) -> Any:
    """Return the manager's own state."""
    quorate = "1" if api.cluster.quorate else "0"
    return {"manager_status": {"node_status": {}}, "quorum": {"node": call.answering, "quorate": quorate}}


_HA = "/cluster/ha"
ROUTES = (
    Route("GET", f"{_HA}/groups", groups),
    Route("GET", f"{_HA}/resources", resources),
    Route("GET", f"{_HA}/resources/{{sid}}", resource),
    Route("PUT", f"{_HA}/resources/{{sid}}", change),
    Route("GET", f"{_HA}/status/current", current),
    Route("GET", f"{_HA}/status/manager_status", manager),
)
