"""Reboots by NannyAgent, which acknowledges them once and reports only that one has failed.

That such an agent reports again proves nothing, since it may never have stopped. The proof is a report in which the
target's uptime is shorter than the time since the acknowledgement. Without one in time the outcome is unknown; a
report of the hour after that still corrects it.
"""

from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.proxmox import Uptimes
from nanny_ops.control.orders import leases, lifecycle, order_service
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.spec import RebootProof
from nanny_ops.control.reboots.interface import list_unconfirmed_reboots
from nanny_ops.errors import Conflict
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.operation import OPEN, Ack, Outcome, Status
from nanny_ops.protocol.reboot import REASON_CAP
from nanny_ops.protocol.text.clock import SECOND, from_micros, micros
from nanny_ops.protocol.text.local_times import moment

#: The time between an acknowledgement and the earliest start that counts: Proxmox VE reports uptimes in whole
#: seconds and a little late, and no target restarts sooner.
TOLERANCE = timedelta(seconds=3)
#: How long after its deadline a reboot may still be proved.
LATE_BOOT_GRACE = timedelta(hours=1)
#: Seconds; an agent may report any number, and the start must still be a date.
MAX_UPTIME = 10**9


def acknowledge(tx: Tx, agent: HostAgent, reboot_id: str, now: datetime) -> leases.Reply:
    """Start a reboot, once. Raises NotFound, Forbidden, and Conflict if it has started or ended."""
    order = order_service.get_own(tx, agent, reboot_id, "reboot")
    if order.status == Status.RUNNING:
        raise Conflict("This reboot was acknowledged before; it does not start twice.", status=order.status)
    return leases.acknowledge(tx, agent, order.id, Ack(state="running"), now)


def fail(tx: Tx, agent: HostAgent, reboot_id: str, error: str, now: datetime) -> StoredOrder:
    """Fail a reboot as its agent reports, also after its time is over. Raises NotFound, Forbidden, Conflict."""
    order = order_service.get_own(tx, agent, reboot_id, "reboot")
    late = order.status == Status.EXPIRED and order.started_at is not None
    if Status(order.status) not in OPEN and not late:
        raise Conflict(f"The reboot is {order.status}.", status=order.status)
    reason = plain(error)[:REASON_CAP].strip() or "The agent could not reboot the target and did not say why."
    failed = lifecycle.move(tx, order, Status.FAILED, now, outcome=Outcome.AGENT_ERROR.value, reason=reason)
    leases.release(tx, failed, now)
    return failed


def observe_uptimes(tx: Tx, uptimes: Uptimes) -> None:
    """Record which reboots the uptimes prove; the next sweep completes them."""
    unconfirmed = list_unconfirmed_reboots(tx, uptimes.received_at - LATE_BOOT_GRACE, uptimes.scope)
    if not unconfirmed:
        return
    guests = {f"lxc:{guest.vmid}": guest.uptime for guest in uptimes.containers if guest.status == "running"}
    hosts = {node.node: node.uptime for node in uptimes.nodes if node.status == "online"}
    for order in unconfirmed:
        uptime = guests.get(order.target) if order.vmid is not None else _of_host(tx, order, hosts)
        if uptime and confirms_reboot(order, began := uptimes.read_at - min(uptime, MAX_UPTIME) * SECOND):
            order_store.change(tx, order.id, result={"began_at": micros(began)})


def confirms_reboot(order: StoredOrder, began: datetime) -> bool:
    """Check whether a start at this time is the ordered reboot: after the acknowledgement and before the deadline."""
    acknowledged = order.started_at
    if acknowledged is None:
        return False
    latest = acknowledged + order.spec.timeout_seconds * SECOND
    return acknowledged + TOLERANCE <= began <= latest


def complete_confirmed(tx: Tx, now: datetime) -> list[StoredOrder]:
    """Complete the reboots that are proved, and return them."""
    found = list_unconfirmed_reboots(tx, now - LATE_BOOT_GRACE)
    return [
        _complete(tx, order, began, now)
        for order in found
        if (began := order.result_as(RebootProof).began_at) is not None
    ]


def _complete(tx: Tx, order: StoredOrder, began: int, now: datetime) -> StoredOrder:
    reason = f"It runs since {moment(from_micros(began))}, after the agent acknowledged the task."
    done = lifecycle.move(tx, order, Status.COMPLETED, now, outcome=Outcome.OK.value, reason=reason)
    leases.release(tx, done, now)
    return done


def _of_host(tx: Tx, order: StoredOrder, hosts: dict[str, int]) -> int | None:
    """Return the uptime of an agent's own node; a node is named by the first part of its host name."""
    agent = agent_store.find(tx, order.agent_id) if hosts else None
    return hosts.get(agent.hostname.partition(".")[0]) if agent is not None else None
