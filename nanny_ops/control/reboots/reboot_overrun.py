"""Reports a host that is not back at the timeout of its reboot, which the host itself cannot do.

The order stays open until it expires: a slow host still succeeds, and the other nodes of its cluster keep waiting.
"""

from dataclasses import replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import lifecycle, order_kind
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records.spec import RebootSpec
from nanny_ops.control.reboots.store import reboot_store

#: How long an overdue reboot may still be reported, as to a control plane that has just started.
LATE_REBOOT_REPORT = timedelta(minutes=2)
REASON = "The node did not come back from its reboot in time. Check its console."


def announce_overdue_reboots(tx: Tx, now: datetime) -> None:
    """Emit ``reboot.overrun`` once for each overdue reboot; a maintenance halts instead."""
    for order in reboot_store.of_silent_hosts(tx, now):
        spec = order.request_as(RebootSpec)
        due = (
            (order.started_at or now)
            + timedelta(seconds=order_kind.find("reboot").longest_seconds(order))
            + LATE_REBOOT_REPORT
        )
        if spec.overrun or now < due:
            continue
        parent = order_store.find(tx, order.parent_id) if order.parent_id else None
        if parent is not None and parent.kind == "maintenance":
            continue
        request = order.with_request(replace(spec, overrun=True)).request
        marked = lifecycle.change(tx, order, request=request, reason=REASON, updated_at=now)
        lifecycle.emit_to_fleet(tx, marked, "overrun", dict, now)
