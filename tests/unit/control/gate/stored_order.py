"""An order as it is stored, for the decisions that only read it."""

from dataclasses import replace
from datetime import datetime
from typing import Any

from nanny_ops.control.orders.store.order_store import NEVER, StoredOrder
from tests.unit.control.cluster_site import TEAM


def order(kind: str, now: datetime, **fields: Any) -> StoredOrder:
    """Return a running order for guest 100 of ``cluster_site``."""
    request = {"mode": "apply"} if kind == "patch" else {}
    usual = StoredOrder(kind, TEAM, "a1", kind, "running", "lxc:100", request, "admin", now, now, NEVER, vmid=100)
    return replace(usual, **fields)
