"""Orders in the dialect of NannyAgent, and how it starts them.

These agents never acknowledge an order and know none by its id: they start an order each time it is sent. So an order
is sent again only until its script was fetched from the order's own address, which shows that it has arrived.
"""

import re
from datetime import datetime
from typing import Any

from nanny_ops.control.accounts.principal import HostAgent
from nanny_ops.control.db.database import Tx
from nanny_ops.control.orders import leases, lifecycle
from nanny_ops.control.orders.capacity import Bounds
from nanny_ops.control.orders.store.order_store import StoredOrder
from nanny_ops.control.patch_records.options import script_arguments
from nanny_ops.control.scripts.store.script_store import Script
from nanny_ops.errors import Conflict, ValidationFailed
from nanny_ops.protocol.agents.realtime import REBOOT_OPERATIONS
from nanny_ops.protocol.logic.package_list import parse
from nanny_ops.protocol.operation import ENDED, Ack, Outcome, Status
from nanny_ops.protocol.patch import PackageChange, ResultMetadata

#: Placeholder for the order id in the URL of a script that belongs to no order.
SCRIPTS = "scripts"
#: This dialect's names for the states of a reboot; it has none for cancelled.
REBOOT_STATES = {
    Status.PENDING: "sent",
    Status.DELIVERED: "sent",
    Status.RUNNING: "rebooting",
    Status.COMPLETED: "completed",
    Status.FAILED: "failed",
    Status.CANCELLED: "failed",
    Status.EXPIRED: "timeout",
}
EXIT_CODE = re.compile(r"-?[0-9]{1,9}")
UNLISTED = "The script printed no list of packages."


def start(
    tx: Tx, agent: HostAgent, operation_id: str, script: Script, now: datetime, bounds: Bounds = leases.DEFAULT_BOUNDS
) -> leases.Reply:
    """Start an order whose agent fetches its script, or have the agent wait for the target.

    Raises Conflict for an order that has ended.
    """
    order = lifecycle.owned(tx, agent, operation_id)
    if order.script_id != script.id:
        raise ValidationFailed("The script does not belong to this task.")
    if Status(order.status) in ENDED:
        raise Conflict(f"The operation is {order.status}.", status=order.status)
    return leases.acknowledge(tx, agent, operation_id, Ack(state="running"), now, bounds)


def to_legacy(record: dict[str, Any]) -> dict[str, Any] | None:
    """Return an order's record in this dialect; None for an order that it cannot express, which is not sent."""
    kind = record.get("kind")
    if kind == "reboot":
        return _reboot(record)
    if kind == "investigation":
        return _investigation(record)
    return _patch(record) if kind == "patch" else None


def file_name(script_id: str) -> str:
    """Return the file name of a script's version, whose id is its name and a part of its checksum."""
    return f"{script_id.rpartition('-')[0] or script_id}.sh"


def never_started(order: StoredOrder) -> bool:
    """Return whether an order ended, or had to wait, before its script was fetched: its result is then void."""
    waits = order.asked_at is not None
    return order.started_at is None and (waits or Status(order.status) in ENDED)


def to_result(operation_id: str, exit_code: str, listed: list[PackageChange] | None) -> ResultMetadata:
    """Return a result as the services expect it. Raises ValidationFailed.

    ``listed`` is None where the script printed no list of packages.
    """
    if not EXIT_CODE.fullmatch(exit_code):
        raise ValidationFailed("exit_code must be a whole number.", field="exit_code")
    success = int(exit_code) == 0
    unlisted = success and listed is None
    return ResultMetadata(
        operation_id=operation_id,
        success=success,
        exit_code=int(exit_code),
        package_list=listed or [],
        outcome=Outcome.OK.value if unlisted else "",
        reason=UNLISTED if unlisted else "",
    )


def _patch(record: dict[str, Any]) -> dict[str, Any] | None:
    words = script_arguments(record)
    if len(words) > 1:
        return None
    script_id = record["script_id"]
    return {
        **_common(record, "patch_operations"),
        "error_msg": "",
        "exclusions": record.get("exclude") or None,
        "exit_code": 0,
        "lxc_id": record["lxc_id"],
        "mode": record["mode"],
        "output_path": "",
        "script_id": script_id,
        "script_url": f"/api/files/{record['id']}/{script_id}/{file_name(script_id)}",
        "script_args": "".join(words),
        "started_at": "",
        "stderr_file": "",
        "stdout_file": "",
        "vmid": record["vmid"],
    }


def _investigation(record: dict[str, Any]) -> dict[str, Any]:
    return {
        **_common(record, "investigations"),
        "episode_id": "",
        "initiated_at": record["created_at"],
        "metadata": {"initiated_by": "user"},
        "priority": record["priority"],
        "resolution_plan": "",
        "user_prompt": record["user_prompt"],
    }


def _reboot(record: dict[str, Any]) -> dict[str, Any]:
    return {
        **_common(record, REBOOT_OPERATIONS),
        **{name: value for name, value in record.items() if name != "kind"},
        "status": REBOOT_STATES[Status(record["status"])],
    }


def _common(record: dict[str, Any], collection: str) -> dict[str, Any]:
    return {
        "agent_id": record["agent_id"],
        "collectionId": collection,
        "collectionName": collection,
        "completed_at": "",
        "id": record["id"],
        "status": record["status"],
        "user_id": "",
    }


def read_packages(stdout: bytes) -> list[PackageChange] | None:
    """Return the packages that an output lists, or None if it has no list."""
    try:
        return parse(stdout)
    except ValueError:
        return None
