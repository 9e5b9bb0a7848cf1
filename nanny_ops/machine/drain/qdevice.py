"""Find out whether the server of the cluster's QDevice goes down with this node."""

import ipaddress
import time
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from functools import partial

from nanny_ops.errors import GuestAgentError, GuestStopped, ProxmoxError
from nanny_ops.machine.drain.cluster_access import TIMEOUT, ClusterAccess
from nanny_ops.machine.proxmox.guest_address import reachable_addresses
from nanny_ops.machine.proxmox.row import Row
from nanny_ops.machine.proxmox.storage_server import RESOLVER
from nanny_ops.machine.proxmox.task import Api
from nanny_ops.machine.proxmox.transport import gather
from nanny_ops.protocol.drain import Votes

#: Concurrent requests for the addresses of guests; each starts pvesh, which takes about a second.
WORKERS = 8


def locate(cluster: ClusterAccess, votes: Votes) -> Votes:
    """Return the votes with the place of the QDevice, if quorum depends on it. Raises MachineError."""
    if not votes.needed <= votes.after_reboot < votes.needed + votes.qdevice:
        return votes
    # As root, because the token may not see every guest.
    api = cluster.root()
    host = str((api.get("cluster/config/qdevice") or {}).get("QNetd host", "")).rpartition(":")[0].strip("[]")
    if not host:
        raise ProxmoxError("The QDevice votes, but its address is unknown; run 'corosync-qdevice-tool -s'.")
    server = _normalized(RESOLVER.addresses(host) or ())
    own = [row.get("ip", "") for row in cluster.status if row["type"] == "node" and row["name"] == cluster.node]
    if server & _normalized(own):
        return replace(votes, qdevice_is_local=True)
    for guest, addresses in _running_guests(api, cluster.node):
        # As for storage servers, the host names are compared where one side has no known address.
        if server & addresses if server and addresses else _is_named(guest, host):
            return replace(votes, qdevice_is_local=True, qdevice_guest=int(guest["vmid"]))
    return votes


def _running_guests(api: Api, node: str) -> list[tuple[Row, set[str]]]:
    """Return the running guests of a node with their addresses; a VM without a guest agent has no addresses."""
    guests = {
        (kind, int(row["vmid"])): row
        for kind in ("lxc", "qemu")
        for row in api.get(f"nodes/{node}/{kind}")
        if row.get("status") != "stopped"
    }
    calls = {key: partial(_addresses, api, node, *key) for key in sorted(guests)}
    answers = gather(calls, time.monotonic() + TIMEOUT, workers=WORKERS)
    for (_kind, vmid), answer in answers.items():
        if isinstance(answer, ProxmoxError):
            raise ProxmoxError(f"It is unknown whether the QDevice runs in guest {vmid}: {answer.message}")
    return [(guests[key], addresses) for key, addresses in answers.items()]


def _addresses(api: Api, node: str, kind: str, vmid: int) -> set[str]:
    path, interfaces = f"nodes/{node}/{kind}/{vmid}", None
    with suppress(GuestAgentError, GuestStopped):
        if kind == "lxc":
            interfaces = api.get(f"{path}/interfaces")
        else:
            interfaces = api.get(f"{path}/agent/network-get-interfaces")["result"]
    # A guest agent sends its error in place of the list.
    return _normalized(reachable_addresses(interfaces, {})) if isinstance(interfaces, list) else set()


def _normalized(texts: Iterable[str]) -> set[str]:
    found = set()
    for text in texts:
        with suppress(ValueError):
            found.add(str(ipaddress.ip_address(text)))
    return found


def _is_named(guest: Row, host: str) -> bool:
    name = str(guest.get("name", "")).lower().partition(".")[0]
    return not _normalized([host]) and name == host.lower().partition(".")[0]
