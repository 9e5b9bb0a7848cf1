"""Ask Proxmox VE to which nodes a guest may migrate, so that a plan also obeys the rules that we do not know."""

from collections.abc import Iterator
from dataclasses import replace

from nanny_ops.machine.drain.cluster_access import ClusterAccess
from nanny_ops.machine.proxmox.row import Row
from nanny_ops.protocol.drain import DrainGuest
from nanny_ops.protocol.logic.package_list import plain

#: The plan judges these HA rules itself, since the maintenance switches failback off and moves bundles together.
_JUDGED_RULES = ("node-affinity", "resource-affinity")


def can_ask(cluster: ClusterAccess) -> bool:
    """Return whether Proxmox VE names targets; 8 has no such call for containers. Raises MachineError."""
    if cluster.standalone:
        return False
    return int(str(cluster.api.get(f"nodes/{cluster.node}/version")["release"]).partition(".")[0]) >= 9


def with_refusals(cluster: ClusterAccess, guest: DrainGuest) -> DrainGuest:
    """Add the nodes that Proxmox VE refuses for a guest, and the devices that it calls local. Raises MachineError."""
    # As root, since even this reading needs VM.Migrate.
    answer = cluster.root().get(f"nodes/{guest.node}/{guest.kind}/{guest.vmid}/migrate")
    by_node = answer.get("not-allowed-nodes") or answer.get("not_allowed_nodes") or {}
    refusals = {node: plain(" and ".join(_describe(reasons)))[:255] for node, reasons in by_node.items()}
    return replace(
        guest,
        refused_targets={node: text for node, text in refusals.items() if text},
        local_resources=sorted({*guest.local_resources, *(answer.get("local_resources") or ())}),
    )


def _describe(reasons: Row) -> Iterator[str]:
    """Yield a clause for each reason against a node; an allowed node may be listed too, with empty reasons."""
    for name, detail in sorted(reasons.items()):
        if not detail:
            continue
        if name == "blocking-ha-resources" and all(entry.get("cause") in _JUDGED_RULES for entry in detail):
            continue
        if name == "guest-identity-unsupported":
            yield f"must first be updated to Proxmox VE {detail['required-version']} or later"
        else:
            yield f"is refused by Proxmox VE ({name})"
