"""Endpoints for the network of a node."""

from typing import Any

from nanny_ops.lab.pve.api import Api, Route, Row
from nanny_ops.lab.pve.call import Call
from nanny_ops.lab.pve.shape import guest as guest_shape
from nanny_ops.lab.pve.state.draft import gateway
from nanny_ops.lab.pve.state.node import Node
from nanny_ops.lab.pve.state.setting import bridge_path

DOMAIN = "example.org"


def _interfaces(node: Node) -> dict[str, Row]:
    manual = {"active": 1, "families": ["inet"], "method6": "manual"}
    bridge = {
        "type": "bridge",
        "autostart": 1,
        "method": "static",
        "address": node.ip,
        "netmask": "24",
        "cidr": f"{node.ip}/24",
        "gateway": gateway(node.ip),
        "bridge_ports": "eth0",
        "bridge_stp": "off",
        "bridge_fd": "0",
        "priority": 4,
    }
    return {"eth0": manual | {"type": "eth", "method": "manual", "priority": 3}, "vmbr0": manual | bridge}


def listing(api: Api, call: Call) -> Any:
    """Return the interfaces of a node, or those of one type. A bridge that the caller may not see is left out."""
    interfaces = {
        name: row
        for name, row in _interfaces(api.cluster.nodes[call.node]).items()
        if row["type"] != "bridge" or call.caller.may_any(bridge_path(f"bridge={name}"), ("SDN.Audit", "SDN.Use"))
    }
    wanted = call.text("type").removeprefix("any_").removeprefix("local_")
    return api.shuffled([row | {"iface": name} for name, row in interfaces.items() if wanted in {"", row["type"]}])


def interface(api: Api, call: Call) -> Any:
    """Return one interface. Raises Refusal."""
    interfaces = _interfaces(api.cluster.nodes[call.node])
    if (name := call.text("iface")) not in interfaces:
        raise call.parameter_error(iface="interface does not exist")
    return interfaces[name]


def traffic(api: Api, call: Call) -> Any:
    """Return the traffic of the running guests of a node, as texts."""
    rows = []
    cluster = api.cluster
    for guest in cluster.list_guests(node=call.node):
        reading = cluster.power.read(guest)
        if reading.running:
            row = guest_shape.guest_row(guest, reading, cluster.release, cluster.nodes[call.node])
            figures = {"in": str(row["netin"]), "out": str(row["netout"])}
            nets = sorted(key for key in guest.conf if key.removeprefix("net").isdigit())
            rows += [{"vmid": str(guest.vmid), "dev": key, **figures} for key in nets]
    return api.shuffled(rows)


def name_servers(api: Api, call: Call) -> Any:
    """Return the name servers of a node."""
    return {"dns1": gateway(api.cluster.nodes[call.node].ip), "search": DOMAIN}


ROUTES = (
    Route("GET", "/nodes/{node}/network", listing),
    Route("GET", "/nodes/{node}/network/{iface}", interface),
    Route("GET", "/nodes/{node}/netstat", traffic),
    Route("GET", "/nodes/{node}/dns", name_servers),
)
