"""Endpoints for the cluster as a whole: who belongs to it, how it is configured, the next free id."""

import hashlib
from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.endpoint.access import NOTHING
from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.shape import node as shape
from nanny_ops.lab.pve.state.cluster import Cluster


def status(api: Api, call: Call) -> Any:
    """Return the cluster and its nodes as the answering one sees them."""
    return api.shuffled(shape.cluster_status(api.cluster, call.answering))


def next_id(api: Api, call: Call) -> Any:
    """Return the first free id of a guest, as text, or whether one is free. Raises Refusal."""
    taken = api.cluster.guests
    if wanted := call.number("vmid"):
        if wanted in taken:
            raise call.parameter_error(vmid=f"VM {wanted} already exists")
        return str(wanted)
    spent = api.cluster.used_vmids if api.cluster.next_id.get("unique") else set()
    offered = api.cluster.offered_vmids
    for vmid in offered:
        if vmid not in taken and vmid not in spent:
            return str(vmid)
    raise Refusal(500, f"unable to get any free VMID in range [{offered.start}, {offered.stop}]")


def options(api: Api, _call: Call) -> Any:
    """Return the settings for all, and the tags that guests have."""
    tags = sorted({tag for guest in api.cluster.list_guests() for tag in guest.tags})
    found = {
        "allowed-tags": tags,
        "crs": api.cluster.crs,
        "next-id": api.cluster.next_id,
        "token-policy": api.cluster.token_policy,
    }
    return {"description": "", "mac_prefix": "BC:24:11"} | {name: value for name, value in found.items() if value}


def change_options(api: Api, call: Call) -> None:
    """Replace the options of the HA scheduler; the lab changes no others. Raises Refusal."""
    api.cluster.need_quorum()
    if call.given.keys() != {"crs"}:
        raise Refusal(501, "the lab changes only the option 'crs'")
    api.cluster.crs = {name: value for name, _, value in (part.partition("=") for part in call.text("crs").split(","))}


def api_version(_api: Api, _call: Call) -> Any:
    """Return the version of joining a cluster, as text."""
    return "1"


def members(api: Api, _call: Call) -> Any:
    """Return the nodes as corosync knows them; none outside a cluster."""
    if api.cluster.standalone:
        return []
    return api.shuffled([row | {"node": row["name"]} for row in _members(api.cluster)])


def _members(cluster: Cluster) -> list[Row]:
    return [
        {"name": node.name, "nodeid": str(node.nodeid), "quorum_votes": "1", "ring0_addr": node.ip}
        for node in cluster.nodes.values()
    ]


def totem(api: Api, _call: Call) -> Any:
    """Return corosync's settings, all of them texts; nothing outside a cluster."""
    return None if api.cluster.standalone else _totem(api.cluster)


def qdevice(api: Api, _call: Call) -> Any:
    """Return the status of the QDevice, which is empty without one; this reply was not recorded."""
    if not api.cluster.qdevice:
        return {}
    status = {"Model": "Net", "Algorithm": "Fifty-Fifty split", "State": "Connected"}
    return status | {"QNetd host": f"{api.cluster.qdevice}:5403", "Tie-breaker": "Node with lowest node ID"}


def _totem(cluster: Cluster) -> Row:
    return {
        "cluster_name": cluster.name,
        "config_version": "2",
        "interface": {"0": {"linknumber": "0"}},
        "ip_version": "ipv4-6",
        "link_mode": "passive",
        "secauth": "on",
        "version": "2",
    }


def join(api: Api, call: Call) -> Any:
    """Return what a node needs to join. Raises Refusal outside a cluster."""
    cluster = api.cluster
    if cluster.standalone:
        raise Refusal(424, "node is not in a cluster, no join info available!")
    own = {node.name: {"pve_addr": node.ip, "pve_fp": node.fingerprint} for node in cluster.nodes.values()}
    return {
        "config_digest": hashlib.sha1(cluster.name.encode()).hexdigest(),
        "nodelist": [row | own[row["name"]] for row in _members(cluster)],
        "preferred_node": call.answering,
        "totem": _totem(cluster),
    }


def nothing(_api: Api, _call: Call) -> Any:
    """Return an empty list."""
    return []


def firewall(_api: Api, _call: Call) -> Any:
    """Return the firewall's settings: none are made."""
    return {"digest": NOTHING}


def acme_plugins(_api: Api, _call: Call) -> Any:
    """Return the one plugin that is always there."""
    return [{"plugin": "standalone", "type": "standalone", "digest": NOTHING}]


def matchers(_api: Api, _call: Call) -> Any:
    """Return the built-in rule of notifications."""
    text = "Route all notifications to mail-to-root"
    matcher = {"name": "default-matcher", "mode": "all", "origin": "builtin", "comment": text}
    return [matcher | {"target": ["mail-to-root"]}]


def targets(_api: Api, _call: Call) -> Any:
    """Return the built-in target of notifications."""
    text = "Send mails to root@pam's email address"
    return [{"name": "mail-to-root", "type": "sendmail", "origin": "builtin", "comment": text}]


_EMPTY = ("firewall/rules", "mapping/pci", "mapping/usb", "metrics/server", "sdn/vnets", "sdn/zones")
ROUTES = (
    Route("GET", "/cluster/status", status),
    Route("GET", "/cluster/nextid", next_id),
    Route("GET", "/cluster/options", options),
    Route("PUT", "/cluster/options", change_options),
    Route("GET", "/cluster/config/apiversion", api_version),
    Route("GET", "/cluster/config/nodes", members),
    Route("GET", "/cluster/config/qdevice", qdevice),
    Route("GET", "/cluster/config/totem", totem),
    Route("GET", "/cluster/config/join", join),
    Route("GET", "/cluster/firewall/options", firewall),
    Route("GET", "/cluster/acme/plugins", acme_plugins),
    Route("GET", "/cluster/notifications/matchers", matchers),
    Route("GET", "/cluster/notifications/targets", targets),
    *(Route("GET", f"/cluster/{path}", nothing) for path in _EMPTY),
)
