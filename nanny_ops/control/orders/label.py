"""The names of orders for people."""

from nanny_ops.control.support.shown_text import words
from nanny_ops.protocol.order import Order

#: Kinds of orders and modes of patches whose own word is no good label.
ORDER_LABELS = {
    "dry-run": "Dry run",
    "downgrade": "Downgrade request",
    "update": "Agent update",
    "prune": "Snapshot removal",
    "restart": "Service restart",
    "unpin": "Pin update",
    "playbook": "Playbook run",
    "readiness": "Readiness check",
}
_DRAIN_LABELS = {
    "check": "Node check",
    "evacuate": "Node evacuation",
    "start": "Partial restoration",
    "reboot-check": "Reboot check",
    "pin-kernel": "Kernel pin",
    "restore": "Return of guests",
}


def order_label(order: Order) -> str:
    """Return what an order is called, such as ``Dry run``."""
    if order.kind == "drain":
        return _DRAIN_LABELS[order.spec["action"]]
    if order.spec.get("release_upgrade"):
        return "Release upgrade"
    if step := order.spec.get("downgrade"):
        if not step.get("restore"):
            return "Downgrade"
        return "Downgrade and reinstallation" if step.get("packages") else "Reinstallation"
    if order.kind == "downgrade" and order.spec.get("search"):
        return "Search"
    if order.kind == "rollout" and order.spec.get("by_hand"):
        return "Patch request" if order.spec["policy"]["mode"] == "apply" else "Dry run request"
    key = order.spec.get("mode", "") if order.kind == "patch" else order.kind
    return ORDER_LABELS.get(key, words(order.kind).capitalize())
