"""Reboots by older agents, which acknowledge them once and report only that one has failed.

That such an agent reports again proves nothing, since it may never have stopped. The proof is a report in which the
target's uptime is shorter than the time since the acknowledgement. Without one in time the outcome is unknown; a
report of the hour after that still corrects it.
"""

from datetime import datetime, timedelta

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.agents.store import agent_store as agents
from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.proxmox import Uptimes
from nanny_ops.control.orders import leases as lease
from nanny_ops.control.orders import lifecycle as operations
from nanny_ops.control.orders import order_service as order
from nanny_ops.control.orders.store import order_store as rows
from nanny_ops.control.orders.store.order_store import Operation
from nanny_ops.control.patching.store import reboot_store as store
from nanny_ops.errors import Conflict
from nanny_ops.protocol.clock import micros, stamp_micros
from nanny_ops.protocol.operation import OPEN, Ack, Outcome, Status
from nanny_ops.protocol.package_list import plain
from nanny_ops.protocol.reboot import REASON_CAP

#: Microseconds between an acknowledgement and the earliest start that counts: Proxmox VE reports uptimes in whole
#: seconds and a little late, and no target restarts sooner.
TOLERANCE = 3_000_000
#: How long after its deadline a reboot may still be proved.
LATE_BOOT_GRACE = timedelta(hours=1)
MICROSECOND = timedelta(microseconds=1)


def acknowledge(tx: Tx, agent: HostAgent, reboot_id: str, now: datetime) -> lease.Reply:
    """Start a reboot, once. Raises NotFound, Forbidden, and Conflict if it has started or ended."""
    operation = order.get_own(tx, agent, reboot_id, "reboot")
    if operation.status == Status.RUNNING:
        raise Conflict("This reboot was acknowledged before; it does not start twice.", status=operation.status)
    return lease.acknowledge(tx, agent, operation.id, Ack(state="running"), now)


def fail(tx: Tx, agent: HostAgent, reboot_id: str, error: str, now: datetime) -> Operation:
    """Fail a reboot as its agent reports, also after its time is over. Raises NotFound, Forbidden, Conflict."""
    operation = order.get_own(tx, agent, reboot_id, "reboot")
    late = operation.status == Status.EXPIRED and operation.started_at is not None
    if Status(operation.status) not in OPEN and not late:
        raise Conflict(f"The reboot is {operation.status}.", status=operation.status)
    reason = plain(error)[:REASON_CAP].strip() or "The agent could not reboot the target and did not say why."
    failed = operations.move(tx, operation, Status.FAILED, now, outcome=Outcome.AGENT_ERROR.value, reason=reason)
    lease.release(tx, failed, now)
    return failed


def observe_uptimes(tx: Tx, uptimes: Uptimes) -> None:
    """Record which reboots the uptimes prove; the next sweep completes them."""
    unconfirmed = store.list_unconfirmed(tx, uptimes.received_at - LATE_BOOT_GRACE // MICROSECOND, uptimes.scope)
    if not unconfirmed:
        return
    guests = {f"lxc:{guest.vmid}": guest.uptime for guest in uptimes.containers if guest.status == "running"}
    hosts = {node.node: node.uptime for node in uptimes.nodes if node.status == "online"}
    for operation in unconfirmed:
        uptime = guests.get(operation.target) if operation.vmid is not None else _of_host(tx, operation, hosts)
        if uptime and confirms_reboot(operation, began := uptimes.read_at - uptime * 1_000_000):
            rows.change(tx, operation.id, result={"began_at": began})


def confirms_reboot(operation: Operation, began: int) -> bool:
    """Check whether a start at this time is the ordered reboot: after the acknowledgement and before the deadline."""
    acknowledged = operation.started_at
    if acknowledged is None:
        return False
    latest: int = acknowledged + operation.request["timeout_seconds"] * 1_000_000
    return acknowledged + TOLERANCE <= began <= latest


def complete_confirmed(tx: Tx, now: datetime) -> list[Operation]:
    """Complete the reboots that are proved, and return them."""
    found = store.list_unconfirmed(tx, micros(now - LATE_BOOT_GRACE))
    return [
        _complete(tx, order, order.result["began_at"], now)
        for order in found
        if order.result and "began_at" in order.result
    ]


def _complete(tx: Tx, operation: Operation, began: int, now: datetime) -> Operation:
    reason = f"It runs since {stamp_micros(began)}, after the agent acknowledged the order."
    done = operations.move(tx, operation, Status.COMPLETED, now, outcome=Outcome.OK.value, reason=reason)
    lease.release(tx, done, now)
    return done


def _of_host(tx: Tx, operation: Operation, hosts: dict[str, int]) -> int | None:
    """Return the uptime of an agent's own node; a node is named by the first part of its host name."""
    agent = agents.find(tx, operation.agent_id) if hosts else None
    return hosts.get(agent.hostname.partition(".")[0]) if agent is not None else None
