"""The node that the HA manager chooses for a resource: by its rules, then by counting guests.

It looks at nothing else, so it also chooses nodes that the guest cannot move to or start on.
"""

from collections import Counter

from nanny_ops.lab.pve.state.availability import HaResource
from nanny_ops.lab.pve.state.cluster import Cluster


def select(cluster: Cluster, resource: HaResource, *, try_next: bool = False) -> str:
    """Return the node for a started resource, which may be its own; empty if its rules allow none."""
    here, group = cluster.guests[resource.vmid].node, cluster.ha_groups.get(resource.group)
    allowed, apart, together = _allowed(cluster, resource), _apart(cluster, resource), _together(cluster, resource)
    failback = not group.nofailback if group else resource.failback
    if not (try_next or failback) and here in allowed and here not in apart and (not together or here in together):
        return here
    best = [node for node in _preferred(allowed) if node not in apart]
    best = [node for node in best if not (try_next and node in resource.failed_nodes)]
    best = [node for node, _ in together.most_common() if node in best][:1] or best
    for node in (resource.maintenance_node, "" if try_next else here):
        if node in best:
            return node
    load = _load(cluster)
    return min(best, key=lambda node: (load[node], node), default="")


def least_loaded(cluster: Cluster, resource: HaResource) -> str:
    """Return the node for a start with ``ha-rebalance-on-start``; the resource's own node has no advantage."""
    load = _load(cluster)
    nodes = set(_preferred(_allowed(cluster, resource))) - _apart(cluster, resource)
    with_partners = nodes.intersection(_together(cluster, resource))
    return min(with_partners or nodes, key=lambda node: (load[node], node), default="")


def rebalance(cluster: Cluster) -> tuple[HaResource, str] | None:
    """Return a move that evens out the nodes; the real scheduler weighs CPU and memory, this one counts guests."""
    load = _load(cluster)
    for resource in sorted(_active(cluster), key=lambda resource: resource.sid):
        here = cluster.guests[resource.vmid].node
        for node in sorted(set(_preferred(_allowed(cluster, resource))) - _apart(cluster, resource)):
            if resource.state == "started" and load[here] - load[node] > 1:
                return resource, node
    return None


def partners(cluster: Cluster, resource: HaResource, affinity: str) -> list[HaResource]:
    """Return the managed resources that rules keep together with one (``positive``) or apart (``negative``)."""
    rules = [rule for rule in cluster.ha_rules.values() if rule.affinity == affinity and not rule.nodes]
    sids = {sid for rule in rules if resource.sid in rule.resources for sid in rule.resources} - {resource.sid}
    return [other for other in _known(cluster) if other.sid in sids]


def usable(cluster: Cluster) -> list[str]:
    """Return the nodes that may get resources."""
    return [name for name, node in cluster.nodes.items() if node.online and name not in cluster.ha_maintenance]


def _known(cluster: Cluster) -> list[HaResource]:
    return [item for item in list(cluster.ha.values()) if item.state != "ignored" and item.vmid in cluster.guests]


def _active(cluster: Cluster) -> list[HaResource]:
    return [resource for resource in _known(cluster) if resource.state not in ("stopped", "request_start", "error")]


def _load(cluster: Cluster) -> Counter[str]:
    return Counter(node for item in _active(cluster) for node in (cluster.guests[item.vmid].node, item.target) if node)


def _allowed(cluster: Cluster, resource: HaResource) -> dict[str, int]:
    """Return the usable nodes that a resource may run on, with their priorities."""
    nodes, strict = "", False
    if group := cluster.ha_groups.get(resource.group):
        nodes, strict = group.nodes, group.restricted
    sids = {resource.sid, *(other.sid for other in partners(cluster, resource, "positive"))}
    for rule in cluster.ha_rules.values():
        if rule.nodes and sids.intersection(rule.resources):
            others = ",".join(name for name in cluster.nodes if name not in rule.nodes.split(","))
            nodes, strict = others if rule.affinity == "negative" else rule.nodes, rule.strict
    named = {name: int(priority or 0) for name, _, priority in (item.partition(":") for item in nodes.split(","))}
    return {node: named.get(node, -1) for node in usable(cluster) if node in named or not strict}


def _preferred(allowed: dict[str, int]) -> list[str]:
    return [node for node, priority in allowed.items() if priority == max(allowed.values())]


def _apart(cluster: Cluster, resource: HaResource) -> set[str]:
    others = [other for other in partners(cluster, resource, "negative") if other in _active(cluster)]
    return {node for other in others for node in (cluster.guests[other.vmid].node, other.target) if node}


def _together(cluster: Cluster, resource: HaResource) -> Counter[str]:
    others = [other for other in partners(cluster, resource, "positive") if other in _active(cluster)]
    return Counter(other.target or cluster.guests[other.vmid].node for other in others)
