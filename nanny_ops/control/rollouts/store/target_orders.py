"""The orders of a rollout's target as a record, and the dictionary in which they are stored and shown."""

from collections.abc import Mapping
from dataclasses import dataclass, fields, replace

from nanny_ops.protocol.rollout import TargetStep

#: What the stored names of the orders in ``first`` begin with.
_FIRST = "first_"


@dataclass(frozen=True, kw_only=True)
class TargetOrders:
    """The ID of a target's last order for each purpose; empty where it has had none.

    The names of the fields are stored, and the API shows them. They stand in the order of time, since the CLI shows the
    last ID.
    """

    #: The orders with which the target had failed, once the search on clones has taken it over.
    first: "TargetOrders | None" = None
    #: The patch that followed that search, once it is ordered again, as after a lock or by a retry.
    second_patch: str = ""
    #: The first dry run of the last round that has checked the guests which use the target.
    clients: str = ""
    #: A dry run that had to precede the patch. While it runs, ``patch`` has its ID too.
    check: str = ""
    patch: str = ""
    reboot: str = ""
    #: The health check after the reboot or the bake time. While a rollback or the check after it runs, that order.
    probe: str = ""
    #: The order that showed the guest broken: a health check, a reboot that it did not survive, or the patch itself.
    failed_check: str = ""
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
        first = {name.removeprefix(_FIRST): key for name, key in stored.items() if name.startswith(_FIRST)}
        own = {name: stored[name] for name in _NAMES if name in stored}
        return cls(first=cls.from_stored(first) if first else None, **own)

    def to_stored(self) -> dict[str, str]:
        """Return the stored form, which has only the orders that there are."""
        stored = {}
        if self.first is not None:
            stored = {_FIRST + name: key for name, key in self.first.to_stored().items()}
        for name in _NAMES:
            if key := getattr(self, name):
                stored[name] = key
        return stored

    def ids(self) -> list[str]:
        """Return the IDs of all these orders."""
        return list(self.to_stored().values())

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


NO_ORDERS = TargetOrders()
_NAMES = tuple(field.name for field in fields(TargetOrders) if field.name != "first")
