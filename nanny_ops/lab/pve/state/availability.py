"""High availability: which guests are managed, and in which state the manager wants them."""

from dataclasses import dataclass


@dataclass(frozen=True)
class HaResource:
    """One managed guest; ``sid`` is ``ct:101`` or ``vm:201``, ``state`` what the manager reports."""

    sid: str
    state: str = "started"
    wanted: str = "started"
    group: str = ""
    max_restart: int = 1
    max_relocate: int = 1
    #: Seconds that a stop was asked for with, which the manager has not seen yet; and those of the stop under way.
    requested_timeout: int | None = None
    timeout: int | None = None
    #: Where it is to move, and the node in maintenance mode that it returns to.
    target: str = ""
    maintenance_node: str = ""

    @property
    def managed(self) -> bool:
        """Return whether the manager manages it; one that it is to ignore is started and stopped directly."""
        return self.wanted != "ignored"

    @property
    def vmid(self) -> int:
        """Return the guest's id."""
        return int(self.sid.partition(":")[2])


@dataclass(frozen=True)
class HaGroup:
    """One group of nodes of 8.x, such as ``pve1:2,pve2``."""

    name: str
    nodes: str
    restricted: bool = False
    nofailback: bool = False
