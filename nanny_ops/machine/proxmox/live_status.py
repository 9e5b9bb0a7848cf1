"""The status of guests as their nodes tell it now, where /cluster/resources does not list them as running.

That list has a guest's status, name and figures from pvestatd. They are up to ten seconds old, and five minutes after
pvestatd has stopped or hung, the status is ``unknown`` and the rest is missing. A node's own lists of containers and of
VMs do not depend on pvestatd, and cost two requests however many guests it has.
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


class GuestList(NamedTuple):
    """A node's list of the guests of one kind."""

    node: str
    kind: str


def calls(rows: Sequence[Row], nodes: Collection[str], get: Callable[[str], Get]) -> dict[GuestList, Callable[[], Any]]:
    """Return the requests for those lists of some nodes that have a guest whose status is in doubt."""
    wanted = {GuestList(row["node"], row["type"]) for row in rows if _is_doubted(row) and row["node"] in nodes}
    return {one: partial(get(one.node), f"nodes/{one.node}/{one.kind}") for one in sorted(wanted)}


def corrected(rows: Sequence[Row], answers: Mapping[GuestList, Any]) -> list[Row]:
    """Return the rows of /cluster/resources with what the nodes have answered; an error changes nothing."""
    live: dict[tuple[GuestList, int], Row] = {}
    for source, answer in answers.items():
        for entry in with_fields(answer, "vmid", "status"):
            live[source, to_int(entry["vmid"])] = entry
    found = []
    for row in rows:
        entry = live.get((GuestList(row["node"], row["type"]), row["vmid"])) if _is_doubted(row) else None
        found.append(row if entry is None or entry["status"] == row.get("status") else _merged(row, entry))
    return found


def _is_doubted(row: Row) -> bool:
    return row["type"] in ("lxc", "qemu") and row.get("status", "unknown") in _DOUBTED and not row.get("template")


def _merged(row: Row, entry: Row) -> Row:
    fields = {name: entry[name] for name in _SAME_FIELDS if name in entry}
    (checked,) = Rows.of([{**row, **fields, "maxcpu": entry.get("cpus")}]).rows
    return checked
