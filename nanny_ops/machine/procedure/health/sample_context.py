"""The circumstances of one look, by which a loss is weighed or excused."""

from collections.abc import Collection
from dataclasses import dataclass
from functools import cached_property

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.comparison import Failure
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.unit import Unit, manager_of

#: A service is unsteady if it has had two automatic restarts, the last within so many seconds.
RECENT = 900


@dataclass(frozen=True)
class SampleContext:
    """One sample after a patch, with the course that has led to it."""

    course: Course
    now: Sample
    #: The kind and name of what comes and goes by itself, such as ``("port", "tcp/8200")``.
    unsteady: Collection[tuple[str, str]] = ()

    @property
    def before(self) -> Sample:
        """Return the look before the patch."""
        return self.course.before

    @property
    def booted(self) -> bool:
        """Return whether the target has booted since the patch began."""
        return self.now.boot != self.before.boot

    @cached_property
    def new(self) -> list[Item]:
        """Return the new items of the profile, without containers and users' units, which succeed no service."""
        arrived = profile.new_items(self.before.served, self.now.served)
        return [item for item in arrived if not item.name.startswith(CONTAINER) and not manager_of(item.name)]

    @property
    def has_new_unit(self) -> bool:
        """Return whether the update has enabled a new unit, which may do the work of one that is gone."""
        units = (unit for unit in self.now.units.values() if not manager_of(unit.name))
        return any(unit.is_enabled and unit.is_up and self.before.find(unit.name) is None for unit in units)

    def has_new_process(self, name: str) -> bool:
        """Return whether a service is known to have another main process than before the patch."""
        unit = self.now.find(name)
        return unit is not None and self.course.is_new(unit, self.now)

    def was_unsteady(self, old: Unit) -> bool:
        """Return whether a service was restarted again and again before the patch."""
        return old.restarts >= 2 and self.before.time - old.started < RECENT

    def change_of(self, lost: Failure) -> Change | None:
        """Return the loss of an item of the profile in words; None if the profile excuses it."""
        item = self.before.served.find(lost.seen.kind, lost.seen.name)
        return profile.describe_loss(item, self.before.served.items, self.now.served, self.new) if item else None
