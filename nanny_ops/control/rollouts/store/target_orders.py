"""The orders of a rollout's target as a record, and the dictionary in which they are stored and shown."""

from collections.abc import Mapping
from dataclasses import dataclass, fields, replace

from nanny_ops.protocol.rollout import TargetStep


@dataclass(frozen=True, kw_only=True)
class TargetOrders:
    """The ID of a target's last order for each purpose; empty where it has had none.

    The names of the fields are stored, and the API shows them. They stand in the order of time, since the CLI shows the
    last ID.
    """

    #: The orders of each round that has ended, once a try has followed it; stored as ``first_patch``, ``try2_patch``
    #: and so on. The other fields are those of the present round, and in the end those of the decisive one.
    rounds: "tuple[TargetOrders, ...]" = ()
    #: Only in stored rollouts: the patch after a search on clones, if that was ordered again.
    second_patch: str = ""
    #: The first dry run of the last round that has checked the guests which use the target.
    clients: str = ""
    #: A dry run that had to precede the patch. While it runs, ``patch`` has its ID too.
    check: str = ""
    patch: str = ""
    reboot: str = ""
    #: The health check after the reboot or the bake time. While a remedy or the check after it runs, that order.
    probe: str = ""
    #: The order that showed the guest broken: a health check, a reboot that it did not survive, or the patch itself.
    failed_check: str = ""
    #: The same, once downgrades have repaired the guest or have been its last remedy.
    undone_check: str = ""
    #: The last task that has downgraded the patch's updates for that, and the search for the faulty one among them.
    undo: str = ""
    bisection: str = ""
    #: The order that has rolled it back, and the health check after that.
    rollback: str = ""
    rollback_check: str = ""
    #: The last health check, before the report.
    recheck: str = ""

    @classmethod
    def from_stored(cls, stored: Mapping[str, str]) -> "TargetOrders":
        """Read the stored form, such as ``{"first_patch": "patch-1", "patch": "patch-2"}``."""
        if not stored:
            return NO_ORDERS
        rounds: list[TargetOrders] = []
        while (prefix := _prefix(len(rounds))) + "patch" in stored:
            rounds.append(cls(rounds=(), **{name: stored.get(prefix + name, "") for name in _NAMES}))
        return cls(rounds=tuple(rounds), **{name: stored[name] for name in _NAMES if name in stored})

    def to_stored(self) -> dict[str, str]:
        """Return the stored form, which has only the orders that there are."""
        stored: dict[str, str] = {}
        for number, ended in enumerate(self.rounds):
            stored |= {_prefix(number) + name: key for name, key in ended.to_stored().items()}
        for name in _NAMES:
            if key := getattr(self, name):
                stored[name] = key
        return stored

    def ids(self) -> list[str]:
        """Return the IDs of all these orders."""
        return list(self.to_stored().values())

    def round_of(self, order_id: str) -> "TargetOrders":
        """Return the orders of the round to which an order belongs."""
        return next((ended for ended in self.rounds if order_id in ended.ids()), self)

    def leads_to_rollback(self, order_id: str) -> bool:
        """Return whether an order has found the guest broken, and a downgrade or the rollback follows for that."""
        own = self.round_of(order_id)
        if order_id == own.undo:
            return bool(own.failed_check)
        return order_id in {own.failed_check, own.undone_check} and own.rollback != order_id

    def found_broken(self, order_id: str) -> "TargetOrders":
        """Return the orders after an order has found the guest broken; the remedies then begin anew."""
        return replace(self, failed_check=order_id, undo="", bisection="")

    def of_step(self, step: TargetStep) -> str:
        """Return the last order of a step."""
        return {"patch": self.patch, "reboot": self.reboot, "probe": self.probe}[step]

    def with_step(self, step: TargetStep, order_id: str) -> "TargetOrders":
        """Return the orders with another last order of a step."""
        if step == "patch":
            return replace(self, patch=order_id)
        if step == "reboot":
            return replace(self, reboot=order_id)
        return replace(self, probe=order_id)


def _prefix(number: int) -> str:
    return f"try{number + 1}_" if number else "first_"


NO_ORDERS = TargetOrders()
_NAMES = tuple(field.name for field in fields(TargetOrders) if field.name != "rounds")
