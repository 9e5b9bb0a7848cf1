"""What successive looks have shown of each service: crashes, time up, and work."""

from collections import Counter
from dataclasses import dataclass, field

from nanny_ops.machine.procedure.health.activity import databases
from nanny_ops.machine.procedure.health.answer_count import AnswerCount
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.drawn_ports import DrawnPorts
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.unit import Unit

#: The share of a CPU above which a service that was just started counts as still loading or migrating.
BUSY = 0.03


@dataclass
class Course:
    """The course of a watch; its times are those of the node's monotonic clock."""

    before: Sample
    #: The latest look, at first that of an earlier watch of the same patch, if there was one.
    last: Sample | None = None
    last_at: float | None = None
    #: The first look of this watch.
    first: Sample | None = None
    #: How often each service has been started anew between the looks.
    restarts: Counter[str] = field(default_factory=Counter)
    #: The services that have shown a failure in any look; a start by an order erases the signs of one.
    crashed: set[str] = field(default_factory=set)
    #: The longest time that a service has stayed up before it ended again.
    longest_life: dict[str, float] = field(default_factory=dict)
    #: Since when each service that was started after the patch began has been up.
    up_since: dict[str, float] = field(default_factory=dict)
    busy: set[str] = field(default_factory=set)
    #: Whether a database has been at work since the look before the last.
    is_database_busy: bool = False
    #: The services whose restart for a lost function was considered, and those that were restarted.
    considered: set[str] = field(default_factory=set)
    remedied: set[str] = field(default_factory=set)
    #: The services that the watch has started once more.
    started: set[str] = field(default_factory=set)
    #: The units whose last finished run has failed; systemd forgets that while the next one is in progress.
    failed: set[str] = field(default_factory=set)
    #: The IDs of the images that the patch has replaced.
    replaced_images: tuple[str, ...] = ()
    #: The containers that an earlier watch has seen ended while their engine still ran.
    ended: set[str] = field(init=False)
    ports: DrawnPorts = field(default_factory=DrawnPorts)
    #: The ports that have had a client since the patch, or since the boot after it.
    visited: set[str] = field(default_factory=set)
    #: When each log file was last seen to get a further error.
    erring_at: dict[str, float] = field(default_factory=dict)
    #: In how many pauses each service has logged an error; the questions of a look cannot have caused those.
    errors_in_pauses: Counter[str] = field(default_factory=Counter)
    #: For the log and the line of each permanent error: the times or places at which the looks have seen its last one.
    permanent_errors: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    #: The results of pages and checks in the earlier watches of the same patch.
    earlier_counts: list[AnswerCount] = field(default_factory=list)

    def __post_init__(self) -> None:
        """Remember what the first look will replace."""
        earlier = self.last.containers if self.last and self.last.engine == self.before.engine else {}
        self.ended = {name for name, container in earlier.items() if not container.is_up}
        if self.last is not None:
            self.ports.add(self.before, self.last)
            self.visited |= _with_clients(self.last)

    def add(self, look: Sample, at: float, pause: float = 0) -> None:
        """Take a further look into account, which has followed a ``pause`` of so many seconds."""
        if self.first is None:
            self.first = look
        else:
            paused_at = look.time - pause + 1
            self.errors_in_pauses.update(name for name, times in look.error_times.items() if times.last > paused_at)
        rows = (*look.fields("telling_journal", 5), *look.fields("telling_file", 5), *look.fields("telling_file", 6))
        for source, _kind, _first, last, *_, line in rows:
            self.permanent_errors.setdefault((source, line), set()).add(last)
        earlier = self.last.units if self.last and self.last.boot == look.boot else {}
        self.busy = set()
        self.crashed.update(name for name, unit in look.units.items() if unit.shows_failure)
        for name, unit in look.units.items():
            old = earlier.get(name)
            if old is not None:
                self._compare(old, unit, at)
            if unit.active == "failed":
                self.failed.add(name)
            elif not unit.is_at_work:
                self.failed.discard(name)
            if not (unit.is_up and self.is_new(unit, look)):
                self.up_since.pop(name, None)
            elif name not in self.up_since or old is None or old.pid != unit.pid:
                self.up_since[name] = at - (max(0.0, look.time - unit.started) if unit.started else 0)
        if self.last is not None and self.last_at is not None:
            self.is_database_busy = databases.is_at_work(self.before, self.last, look, at - self.last_at)
        self.ports.add(self.before, look)
        self._add_signs(look, at)
        self.last, self.last_at = look, at

    def _add_signs(self, look: Sample, at: float) -> None:
        earlier = self.last or self.before
        if earlier.boot != look.boot:
            self.visited = set()
        self.visited |= _with_clients(look)
        for path, errors in look.erring.items():
            if earlier.erring.get(path) != errors:
                self.erring_at[path] = at

    def is_new(self, unit: Unit, look: Sample) -> bool:
        """Return whether the main process of a service is another one than before the patch."""
        old = self.before.units.get(unit.name)
        return bool(unit.pid) and (old is None or old.pid != unit.pid or look.boot != self.before.boot)

    def _compare(self, old: Unit, unit: Unit, at: float) -> None:
        # The counter of restarts may have been reset. A sound service may change its process during its first start.
        has_ended = old.is_up or old.sub == "auto-restart" or (old.sub == "start" and unit.restarts > 0)
        is_another = old.pid not in (0, unit.pid) and bool(unit.pid) and has_ended
        if count := max(unit.restarts - old.restarts, int(is_another)):
            self.restarts[unit.name] += count
        if self.last_at is None:
            return
        if count or (unit.name in self.up_since and not unit.is_up):
            life = (at - self.up_since.get(unit.name, at)) / max(1, count)
            self.longest_life[unit.name] = max(life, self.longest_life.get(unit.name, 0))
        used = (unit.cpu_seconds or 0) - (old.cpu_seconds or 0)
        has_crashed = self.restarts[unit.name] > int(unit.name in self.remedied)
        if unit.name in self.up_since and not has_crashed and used > BUSY * (at - self.last_at):
            self.busy.add(unit.name)


def _with_clients(look: Sample) -> set[str]:
    return {name for name, traffic in look.traffic.items() if traffic.clients}


def begin_course(baseline: Baseline, *, is_rolled_back: bool) -> Course:
    """Return the course of a new watch of a patch."""
    return Course(
        baseline.before,
        None if is_rolled_back else baseline.last,  # that look was at the versions which the rollback has removed
        replaced_images=tuple(one.old_image_id for one in baseline.images),
        ports=DrawnPorts(set(baseline.drawing)),
        earlier_counts=[] if is_rolled_back else baseline.counts,
    )
