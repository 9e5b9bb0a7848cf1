"""Decide from successive looks whether a target is healthy; this module runs nothing and reads no clock."""

from collections.abc import Collection
from dataclasses import dataclass, field, replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Change
from nanny_ops.machine.procedure.health import difference
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.finding import ONCE_MORE, Finding
from nanny_ops.machine.procedure.health.look import Look

#: Seconds for which a service that was restarted must stay up, and all must stay well after the last finding.
STEADY, SETTLED = 45, 15
#: Seconds after which a watch ends whatever it has seen, and for which a target may be unreadable.
LIMIT, UNREADABLE = 900, 120
#: Seconds for which a reboot waits for jobs in progress; after them it is left for later.
JOBS = 300
#: Shortest and longest pause between two looks in seconds; systemd counts the crashes in between.
MIN_PAUSE, MAX_PAUSE = 4, 25


@dataclass
class Judgement:
    """The state of one watch; ``result`` is empty until it has ended."""

    course: Course
    began: float
    unsteady: Collection[tuple[str, str]] = ()
    #: Whether a reboot and a further watch follow, and whether the old versions run again.
    reboot_follows: bool = False
    is_rolled_back: bool = False
    #: Whether the target is a clone without a network.
    is_clone: bool = False
    findings: list[Finding] = field(default_factory=list)
    result: str = ""
    reason: str = ""
    #: Seconds until the next look is worth its cost.
    pause: float = MIN_PAUSE
    _since: dict[tuple[str, str, str], float] = field(default_factory=dict)
    _troubled_at: float | None = None
    _unread_since: float | None = None

    @property
    def changes(self) -> list[Change]:
        """Return the differences of the last look, losses first."""
        return sorted((one.change for one in self.findings), key=lambda change: not change.lost)

    @property
    def is_quiet(self) -> bool:
        """Return whether all is back, and only has to stay so."""
        return not self.result and self._unread_since is None and not self._open()

    @property
    def jobs(self) -> list[str]:
        """Return the jobs in progress that the reboot would cut off."""
        units = self.course.last.units if self.course.last and self.reboot_follows else {}
        return [name for name, unit in units.items() if unit.is_at_work]

    def to_start(self) -> list[str]:
        """Return the services to start once more; what they need has come up by now."""
        if any(one.weight == "starting" for one in self.findings):
            return []
        return [one.unit for one in self.findings if one.startable and one.unit not in self.course.started]

    def to_restart(self) -> list[str]:
        """Return the services whose port has moved; a restart shows whether they draw a new one at each start."""
        units = (one.unit for one in self.findings if one.may_be_drawn)
        return [name for name in dict.fromkeys(units) if name not in self.course.ports.restarted]

    def see(self, look: Look, at: float, *, may_start: bool = False) -> None:
        """Take a look into account."""
        self._unread_since = None
        self.course.add(look, at)
        self.findings = difference.find(self.course, look, self.unsteady)
        if self.is_rolled_back or self.is_clone:
            self.findings = [_without_doubts(one) for one in self.findings]
        open_ = self._open()
        self._since = {one.key: self._since.get(one.key, at) for one in open_}
        for one in open_:
            if self._is_excused(one, at) or (may_start and one.startable and one.unit not in self.course.started):
                self._since[one.key] = at
        due = [one for one in open_ if self._left(one, at) <= 0]
        waits = [self._left(one, at) for one in open_ if one not in due]
        if waits:
            self._troubled_at = at
        if firm := [one for one in due if one.weight == "firm"]:
            self._end("broken", [*firm, *(one for one in open_ if one.change.lost and one not in firm)])
        elif not waits and (left := self._unsteady_for(at)) > 0 and at - self.began < LIMIT:
            self.pause = min(max(left, 1), MAX_PAUSE)
        elif not waits:
            self._end(_result_of(due), due)
        elif at - self.began >= LIMIT:
            self._end_in_doubt(open_)
        else:
            self.pause = min(max((at - self.began) / 4, MIN_PAUSE), max(min(waits), MIN_PAUSE), MAX_PAUSE / 2)

    def miss(self, why: str, at: float, *, stopped: bool) -> None:
        """Take into account that a look has failed; ``stopped`` if the guest does not run any more."""
        since = self._unread_since = at if self._unread_since is None else self._unread_since
        self.pause = MAX_PAUSE / 2
        if at - since >= UNREADABLE or at - self.began >= LIMIT:
            self.findings, self.result = [], "broken" if stopped else "unknown"
            self.reason = "The guest has stopped." if stopped else f"Its services cannot be read. {why}"[:1000]

    def give_up(self, why: str) -> None:
        """End without a look, since there is nothing to compare it with."""
        self.result, self.reason = "unknown", why[:1000]

    def _open(self) -> list[Finding]:
        return [one for one in self.findings if one.weight != "note"]

    def _left(self, finding: Finding, at: float) -> float:
        return LIMIT if finding.weight == "starting" else self._since[finding.key] + finding.patience - at

    def _is_excused(self, finding: Finding, at: float) -> bool:
        """Return whether something is still starting that would explain a finding, whose time then begins anew."""
        if finding.patience <= ONCE_MORE:
            return False
        serving = {item.unit for item in self.course.before.served.items if item.kind in ("port", "socket")}
        if self.course.busy & ({finding.unit} if finding.explains else serving):
            return True
        # Two listeners that are missing must not wait for each other.
        return any(
            one.weight == "starting" or (not finding.explains and self._left(one, at) > 0)
            for one in self._open()
            if one.explains and one is not finding
        )

    def _unsteady_for(self, at: float) -> float:
        """Return the seconds until each restarted service has stayed up long enough, or the wait for jobs is over."""
        course, ends = self.course, [self.began + JOBS if self.jobs else at]
        steady = 0 if self.is_rolled_back or (self.reboot_follows and not self.jobs) else STEADY
        excused = {one.unit for one in self.findings if one.change.how in ("changed", "crashing")}
        for name, since in course.up_since.items():
            if name.startswith(CONTAINER) and course.before.served.find("service", name) is None:
                continue  # a job, or one that was down or crashing before
            # A look reads the profile a moment before the units, and may catch a service between two starts.
            items = (look.served.find("service", name) for look in (course.before, course.last) if look)
            if any(item and item.state == "running" for item in items) and not (
                name in excused and course.restarts[name]
            ):
                ends.append(since + max(steady, 2 * course.longest_life.get(name, 0)))
        if self._troubled_at is not None and not self._open():
            ends.append(self._troubled_at + min(SETTLED, steady))
        return max(ends) - at

    def _end(self, result: str, findings: list[Finding]) -> None:
        self.result = result
        self.reason = f"{profile.listed([one.change.text for one in findings], '; ')}."[:2000] if findings else ""
        self.findings = [*findings, *(one for one in self.findings if one not in findings)]

    def _end_in_doubt(self, open_: list[Finding]) -> None:
        """End at the time limit: what may still be starting is unknown, and nothing is firm."""
        unknown = {
            one: replace(one, change=replace(one.change, how="unknown", lost=False)) for one in open_ if one.explains
        }
        self.findings = [unknown.get(one, one) for one in self.findings]
        lost = [one for one in self.findings if one.change.lost]
        unchecked = [one for one in open_ if one.weight == "unknown"]
        self._end("degraded" if lost else "unknown", [*lost, *unknown.values(), *unchecked])
        self.reason = f"After {LIMIT // 60} minutes: {self.reason}"


def _result_of(due: list[Finding]) -> str:
    """Return the result of a watch without firm evidence."""
    if any(one.weight == "weak" for one in due):
        return "degraded"
    return "unknown" if due else "healthy"


def _without_doubts(finding: Finding) -> Finding:
    """Return a note for what says nothing against a rollback, or against the patch of a clone.

    That is a check which could not run before either, and what any restart may bring.
    """
    was_unchecked = finding.weight == "unknown" and not finding.patience
    is_of_restart = finding.change.how == "deserted" or (finding.may_be_drawn and finding.weight == "weak")
    if was_unchecked or is_of_restart:
        return replace(finding, change=replace(finding.change, lost=False), weight="note")
    return finding
