"""The status of guests and storages as their nodes tell it now, where /cluster/resources leaves it in doubt.

That list has a guest's status, name and figures from pvestatd. They are up to ten seconds old, and five minutes after
pvestatd has stopped or hung, the status is ``unknown`` and the rest is missing. A node's own lists of containers and of
VMs do not depend on pvestatd, and cost two requests however many guests it has. The same holds for storages, but their
list probes each of them, so it is asked for only if the node has none with a status.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple

from nanny_ops.machine.proxmox.guest import to_int
from nanny_ops.machine.proxmox.row import Row, Rows, with_fields
from nanny_ops.machine.proxmox.sections import Get

#: The time for these requests. A storage that hangs pvestatd may hang them too, and the cycle must go on.
SECONDS = 10.0
#: Any other status is that of a running process, such as ``paused``, and says more than a node's list does.
_DOUBTED = ("stopped", "unknown")
#: The fields that both lists have. Not the load, which a node computes from two requests to the same process.
_SAME_FIELDS = ("status", "name", "template", "uptime", "mem", "maxmem", "disk", "maxdisk")


class NodeList(NamedTuple):
    """A node's list of one kind: ``lxc``, ``qemu`` or ``storage``."""

    node: str
    kind: str


def calls(rows: Sequence[Row], nodes: Collection[str], get: Callable[[str], Get]) -> dict[NodeList, Callable[[], Any]]:
    """Return the requests for those lists of some nodes that have a guest or storages whose status is in doubt."""
    of_guests = {NodeList(row["node"], row["type"]) for row in rows if _is_doubted(row)}
    storages = [row for row in rows if row["type"] == "storage"]
    heard = {row["node"] for row in storages if row.get("status") == "available"}
    of_storages = {NodeList(row["node"], "storage") for row in storages if row["node"] not in heard}
    wanted = [*sorted(of_guests), *sorted(of_storages)]  # a storage that hangs must not hold up the guests
    return {one: partial(get(one.node), f"nodes/{one.node}/{one.kind}") for one in wanted if one.node in nodes}


def corrected(rows: Sequence[Row], answers: Mapping[NodeList, Any]) -> list[Row]:
    """Return the rows of /cluster/resources with what the nodes have answered; an error changes nothing."""
    guests: dict[tuple[NodeList, int], Row] = {}
    active_storages: dict[tuple[str, str], Row] = {}
    for source, answer in answers.items():
        for entry in with_fields(answer, "vmid", "status"):
            guests[source, to_int(entry["vmid"])] = entry
        for entry in with_fields(answer, "storage", "active"):
            active_storages[source.node, str(entry["storage"])] = entry
    found = []
    for row in rows:
        if row["type"] == "storage":
            found.append(_storage(row, active_storages.get((row["node"], row["storage"]))))
        elif _is_doubted(row):
            found.append(_guest(row, guests.get((NodeList(row["node"], row["type"]), row["vmid"]))))
        else:
            found.append(row)
    return found


def _is_doubted(row: Row) -> bool:
    return row["type"] in ("lxc", "qemu") and row.get("status", "unknown") in _DOUBTED and not row.get("template")


def _guest(row: Row, entry: Row | None) -> Row:
    if entry is None or entry["status"] == row.get("status"):
        return row
    fields = {name: entry[name] for name in _SAME_FIELDS if name in entry}
    return _checked({**row, **fields, "maxcpu": entry.get("cpus")})


def _storage(row: Row, entry: Row | None) -> Row:
    if entry is None:
        return row
    return _checked({**row, "status": "available", "disk": entry.get("used"), "maxdisk": entry.get("total")})


def _checked(row: Row) -> Row:
    """Return a row without the fields that are invalid."""
    return Rows.of([row]).rows[0]
