"""Decide from successive looks whether a target is healthy; this module runs nothing and reads no clock.

A look is one reading of the target, and a watch is a series of looks. ``difference.find`` turns each look into
findings, such as "nginx.service has failed". A finding counts only once it has lasted for its patience, since a good
update also takes services down for a while.
"""

from collections.abc import Callable, Collection
from dataclasses import dataclass, field, replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Change
from nanny_ops.machine.procedure.health import difference
from nanny_ops.machine.procedure.health.activity import requests, timers
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.finding import ONCE_MORE, SILENT, Finding
from nanny_ops.machine.procedure.health.flapping import Relapses
from nanny_ops.machine.procedure.health.remedy import restart
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.protocol.patch_report import LATENT
from nanny_ops.protocol.text.plural import counted

#: Seconds for which a service that was restarted must stay up.
STEADY = 45
#: Seconds for which all must stay well after the last finding has gone.
SETTLED = 15
#: Seconds after which a watch ends, unless the target is at work.
LIMIT = 900
#: Seconds for which a target that is at work, as in a migration, is waited for.
AT_WORK = 1800
#: Seconds within which a function must be back after the restart of its service.
AFTER_RESTART = 45
#: Seconds for which a target may be unreadable.
UNREADABLE = 120
#: Seconds for which a reboot waits for jobs in progress, such as a backup; after them the reboot is left for later.
JOBS = 300
#: Shortest and longest pause between two looks in seconds; systemd counts the crashes in between.
MIN_PAUSE = 4
MAX_PAUSE = 25


def any_service(name: str, look: Sample) -> bool:
    """Allow the start of every service that ran before; the default of :attr:`Judgement.allows_start`."""
    del name, look
    return True


@dataclass
class Judgement:
    """The state of one watch; ``result`` is empty until it has ended."""

    course: Course
    #: When the watch began, by the node's monotonic clock, as are all times here.
    began: float
    #: The kind and name of what comes and goes by itself on this target, such as ``("port", "tcp/8200")``.
    unsteady: Collection[tuple[str, str]] = ()
    #: Whether a reboot and a further watch follow, so that this one need not see services stay up.
    reboot_follows: bool = False
    #: Whether a reboot may follow, so that jobs in progress matter although the watch is not shortened.
    reboot_may_follow: bool = False
    #: Whether the target was rolled back, so that the old versions run again.
    is_rolled_back: bool = False
    #: Whether the target is a clone without a network.
    is_clone: bool = False
    #: Whether a lost function gets a restart, and is firm evidence if it lasts; see ``PatchOptions.undo_losses``.
    undoes_losses: bool = False
    #: Says whether the watch may start or restart a service, given its name and the present look.
    allows_start: Callable[[str, Sample], bool] = any_service
    #: Those of the last look. Once the watch has ended, the findings that ended it come first.
    findings: list[Finding] = field(default_factory=list)
    #: healthy, degraded, broken or unknown, as in ``Watch``.
    result: str = ""
    reason: str = ""
    #: The services that the caller is to restart now, since a function of theirs has stayed lost.
    to_remedy: list[str] = field(default_factory=list)
    #: Seconds until the next look is worth its cost.
    pause: float = MIN_PAUSE
    #: Since when each open finding has lasted, by its ``timer``.
    _since: dict[tuple[str, str, str], float] = field(default_factory=dict)
    #: The same, whether it was excused or not.
    _seen_since: dict[tuple[str, str, str], float] = field(default_factory=dict)
    #: Seconds after which the watch ends.
    _limit: float = LIMIT
    #: When a finding was last waited for.
    _troubled_at: float | None = None
    #: Since when all looks have failed; None if the last one was read.
    _unread_since: float | None = None
    relapses: Relapses = field(init=False)

    def __post_init__(self) -> None:
        """Go on with the count of the earlier watches."""
        self.relapses = Relapses(self.course)

    @property
    def changes(self) -> list[Change]:
        """Return the differences of the last look, losses first."""
        changes = [finding.change for finding in self.findings]
        return sorted(changes, key=lambda change: not change.lost)

    @property
    def is_quiet(self) -> bool:
        """Return whether all services are back, and the watch only waits to see them stay up."""
        return not self.result and self._unread_since is None and not self._open()

    @property
    def jobs(self) -> list[str]:
        """Return the jobs in progress that the reboot would cut off, such as ``backup.service``."""
        if not (self.reboot_follows or self.reboot_may_follow) or self.course.last is None:
            return []
        return self.course.last.running_jobs

    def to_start(self) -> list[str]:
        """Return the services that are down, and that the watch has not yet tried to start."""
        # An application would only fail again while its database is still starting.
        if any(finding.weight == "starting" for finding in self.findings):
            return []
        return [finding.unit for finding in self.findings if self._awaits_start(finding)]

    def to_restart(self) -> list[str]:
        """Return the services whose port has moved; a restart shows whether they draw a new one at each start."""
        names: list[str] = []
        for finding in self.findings:
            is_tried = finding.unit in self.course.ports.restarted or finding.unit in names
            if finding.may_be_drawn and not is_tried and self._is_start_allowed(finding.unit):
                names.append(finding.unit)
        return names

    def see(self, look: Sample, at: float, *, may_start: bool = False, may_remedy: bool = False) -> None:
        """Judge a further look: end the watch, or set the pause until the next one.

        Each finding that is no mere note is either *due*, once it has lasted for its patience, or still *waited for*.
        The first row that fits decides:

        ====================  ===============  =======================  ==============================================
        due                   waited for       time                     the watch
        ====================  ===============  =======================  ==============================================
        a firm finding        any              any                      ends ``broken``
        no firm one           some             within :data:`LIMIT`     goes on
        no firm one           a firm one       over                     goes on if that can still become due
        no firm one           some             over                     ends ``degraded`` with a loss, or ``unknown``
        no firm one           none             within, not yet steady   goes on
        a weak finding        none             steady, or over          ends ``degraded``
        only unchecked ones   none             steady, or over          ends ``unknown``
        none                  none             steady, or over          ends ``healthy``
        ====================  ===============  =======================  ==============================================

        It is steady once each restarted service has stayed up long enough. With ``may_start``, the caller will start
        the services of :meth:`to_start`, so their patience begins only after that.

        With :attr:`undoes_losses` a lost function is firm too, once no job is in progress and the services of
        :attr:`to_remedy` were restarted in vain. ``may_remedy`` allows those restarts without ``may_start``.
        """
        self._unread_since = None
        self.course.add(look, at, self.pause)
        self.findings = difference.find(self.course, look, self.unsteady)
        if self.is_rolled_back or self.is_clone:
            self.findings = [_as_note_if_harmless(finding) for finding in self.findings]
        else:
            self.relapses.add(look, self.findings, lambda finding: self._is_excused(finding, at))
            self.findings += self.relapses.find(self.unsteady)
        self._update_timers(at, may_start=may_start)
        self._extend_limit(at)

        due = [finding for finding in self._open() if self._patience_left(finding, at) <= 0]
        is_over = at - self.began >= self._limit
        self.to_remedy = []
        if self._goes_back and is_over:
            due += [finding for finding in self._never_back(look, at) if finding not in due]
            due = [finding for finding in due if not self._may_be_taken_by_job(finding, look, at)]
        elif self._goes_back:
            due = self._without_remedies(due, look, may_restart=may_start or may_remedy)
        waited_for = [finding for finding in self._open() if finding not in due]
        firm = [finding for finding in due if self._is_firm(finding)]
        if waited_for:
            self._troubled_at = at

        if firm:
            self._end_broken(firm)
        elif waited_for and (not is_over or self._is_decided_soon(waited_for, at)):
            self.pause = self._pause_for(waited_for, at)
        elif waited_for:
            self._end_in_doubt()
        elif not is_over and (seconds := self._seconds_until_steady(at)) > 0:
            self.pause = min(max(seconds, 1), MAX_PAUSE)
        else:
            self._end(_result_of(due), due)

    def note_restarts(self, names: Collection[str], at: float) -> None:
        """Record which of :attr:`to_remedy` could be restarted, and give their functions time to come back."""
        self.course.considered.update(self.to_remedy)
        self.course.remedied.update(names)
        if not names:
            return
        self._limit = max(self._limit, at - self.began + SILENT)
        for finding in self._open():
            self._since[finding.timer] = max(self._since[finding.timer], at + AFTER_RESTART - finding.patience)

    def miss(self, why: str, at: float, *, stopped: bool) -> None:
        """Take into account that a look has failed; ``stopped`` if the guest does not run any more."""
        if self._unread_since is None:
            self._unread_since = at
        self.pause = MAX_PAUSE / 2
        if at - self._unread_since < UNREADABLE and at - self.began < max(self._limit, AT_WORK):
            return
        self.findings = []  # those of an earlier look may be over by now
        if stopped:
            self.result = "broken"
            self.reason = "The guest stopped."
        else:
            self.give_up(f"The state of the services could not be read. {why}")

    def give_up(self, why: str) -> None:
        """End as unknown, since there is nothing to compare."""
        self.result = "unknown"
        self.reason = why[:1000]

    def _open(self) -> list[Finding]:
        """Return the findings that may count against the target: all but the notes."""
        return [finding for finding in self.findings if finding.weight != "note"]

    @property
    def _goes_back(self) -> bool:
        """Return whether a lost function breaks the target. After a rollback each is waited for, to see what stays."""
        return self.undoes_losses and not self.is_rolled_back

    def _is_firm(self, finding: Finding) -> bool:
        return finding.weight == "firm" or (finding.weight == "lost" and self._goes_back)

    def _without_remedies(self, due: list[Finding], look: Sample, *, may_restart: bool) -> list[Finding]:
        """Return the findings that are due although a job may end or a restart may help; set :attr:`to_remedy`."""
        # A backup may have taken the function away for its time, and a restart or a rollback would cut it off.
        if any(unit.is_at_work for unit in look.units.values()):
            return [finding for finding in due if finding.weight != "lost"]
        if not may_restart:
            return due
        names: list[str] = []
        for finding in filter(self._is_firm, due):
            services = restart.services_for(finding, self.findings, look)
            names += [name for name in services if name not in self.course.considered and self._is_start_allowed(name)]
        self.to_remedy = list(dict.fromkeys(names))
        return [] if names else due

    def _may_be_taken_by_job(self, finding: Finding, look: Sample, at: float) -> bool:
        """Return whether a job that began between the patch and a loss still runs, as a backup of an hour does."""
        if finding.weight != "lost" or finding.change.how in LATENT:
            return False
        lost_at = look.time - (at - self._seen_since.get(finding.timer, at))
        for name, unit in look.units.items():
            old = self.course.before.units.get(name)
            was_idle = old is None or not (old.is_up or old.is_at_work)
            if unit.is_at_work and was_idle and unit.started <= lost_at + MAX_PAUSE:
                return True
        return False

    def _never_back(self, look: Sample, at: float) -> list[Finding]:
        """At the time limit, return the losses that were long excused, and the services that never finish a start."""
        lasting = []
        for index, finding in enumerate(self.findings):
            if at - self._seen_since.get(finding.timer, at) < SILENT:
                continue
            unit = look.find(finding.unit)
            if finding.weight == "starting" and unit is not None and unit.is_trying_to_start:
                change = replace(finding.change, how="failed", lost=True)
                self.findings[index] = replace(finding, change=change, weight="lost")
            lasting.append(self.findings[index])
        return [finding for finding in lasting if self._is_firm(finding)]

    def _extend_limit(self, at: float) -> None:
        """While a target works on something that is waited for, leave each finding its whole patience afterwards."""
        is_loading = self._goes_back and any(one.explains and one.unit in self.course.busy for one in self._open())
        if self._open() and at - self.began < AT_WORK and (is_loading or self.course.is_database_busy):
            self._limit = max(self._limit, at - self.began + SILENT + MAX_PAUSE)

    def _is_decided_soon(self, waited_for: list[Finding], at: float) -> bool:
        """Return whether firm evidence lacks only its patience, as when systemd gives up just before the time limit."""
        firm = (finding for finding in waited_for if finding.weight == "firm")
        # With ``_goes_back``, ``_never_back`` ends every excuse.
        return at - self.began < AT_WORK and any(self._goes_back or not self._is_excused(one, at) for one in firm)

    def _awaits_start(self, finding: Finding) -> bool:
        """Return whether a finding is about a service that may be started, which is tried only once."""
        if finding.weight == "lost" and not self.undoes_losses:
            return False
        return finding.startable and finding.unit not in self.course.started and self._is_start_allowed(finding.unit)

    def _is_start_allowed(self, name: str) -> bool:
        return self.course.last is not None and self.allows_start(name, self.course.last)

    def _update_timers(self, at: float, *, may_start: bool) -> None:
        """Record since when each open finding has lasted; one that went away and came back begins anew."""
        self._since = {finding.timer: self._since.get(finding.timer, at) for finding in self._open()}
        self._seen_since = {key: self._seen_since.get(key, at) for key in self._since}
        for finding in self._open():
            if self._is_excused(finding, at) or (may_start and self._awaits_start(finding)):
                self._since[finding.timer] = at

    def _patience_left(self, finding: Finding, at: float) -> float:
        """Return the seconds until a finding is due; a service that is still starting never is."""
        if finding.weight == "starting":
            return LIMIT
        return self._since.get(finding.timer, at) + finding.patience - at

    def _is_excused(self, finding: Finding, at: float) -> bool:
        """Return whether something that is still starting would explain a finding.

        A page that answers 502 is excused while the application behind it loads, for example.
        """
        # A service that has failed, a broken configuration or a relapse does not mend by waiting.
        if finding.patience <= ONCE_MORE or finding.change.how == "unsteady":
            return False
        if self._is_a_server_busy(finding):
            return True
        may_wait_for_it = finding.change.how in ("gone", "changed", "failed", "refusing", "unaccepted")
        if may_wait_for_it and self.course.is_database_busy and at - self.began < AT_WORK:
            return True
        for other in self._open():
            if other is finding or not other.explains:
                continue
            if other.weight == "starting":
                return True
            # A missing listener excuses a failing page, but two missing listeners must not wait for each other.
            if not finding.explains and self._patience_left(other, at) > 0:
                return True
        return False

    def _is_a_server_busy(self, finding: Finding) -> bool:
        """Return whether a restarted service that could cause a finding uses the CPU, as while it migrates its data."""
        if finding.explains:  # such as a missing listener, which only its own service can open
            return finding.unit in self.course.busy
        servers = {item.unit for item in self.course.before.served.items if item.kind in ("port", "socket")}
        return not servers.isdisjoint(self.course.busy)

    def _pause_for(self, waited_for: list[Finding], at: float) -> float:
        """Return the pause while findings are waited for: it grows with the watch, and ends when the first is due."""
        grown = (at - self.began) / 4
        left = [self._patience_left(finding, at) for finding in waited_for]
        until_due = min((seconds for seconds in left if seconds > 0), default=MAX_PAUSE)  # a due one waits for a job
        return max(MIN_PAUSE, min(grown, until_due, MAX_PAUSE / 2))

    def _seconds_until_steady(self, at: float) -> float:
        """Return the seconds until each restarted service has stayed up long enough, and the wait for jobs is over."""
        steady = STEADY
        # The old versions have proven themselves, and after a reboot a further watch sees the new ones stay up. A job
        # in progress may call that reboot off.
        if self.is_rolled_back or (self.reboot_follows and not self.jobs):
            steady = 0
        ends = [self.began + JOBS if self.jobs else at]
        if self.undoes_losses:
            ends.append(at + requests.seconds_until_shown(self.course.before, self.course.first, self.course.last))
            ends.append(at + timers.seconds_until_run(self.course.before, self.course.first, self.course.last, steady))
        for name, since in self.course.up_since.items():
            if self._must_stay_up(name):
                # One that crashes every 40 seconds has shown nothing by 45 seconds of life.
                longest_life = self.course.longest_life.get(name, 0)
                ends.append(since + max(steady, 2 * longest_life))
        if self._troubled_at is not None and not self._open():
            ends.append(self._troubled_at + min(SETTLED, steady))
        return max(ends) - at

    def _must_stay_up(self, name: str) -> bool:
        """Return whether the watch waits for a restarted service or container to stay up."""
        course = self.course
        old = course.before.served.find("service", name)
        if name.startswith(CONTAINER) and old is None:
            return False  # a job, or a container that was down or crashing before
        if course.restarts[name] and any(one.unit == name and _is_about_restarts(one) for one in self.findings):
            return False  # its restarts are known already, and it would never stay up
        # Either look will do: a look reads the profile a moment before the units, and may catch it between two starts.
        present = course.last.served.find("service", name) if course.last else None
        return any(item is not None and item.state == "running" for item in (old, present))

    def _end(self, result: str, causes: list[Finding]) -> None:
        """End the watch; its reason names the ``causes``, and they go to the front of the findings."""
        self.result = result
        self.reason = ""
        if causes:
            texts = [finding.change.text for finding in causes]
            self.reason = f"{profile.listed(texts, '; ')}."[:2000]
        self.findings = [*causes, *(finding for finding in self.findings if finding not in causes)]

    def _end_broken(self, firm: list[Finding]) -> None:
        """End with firm evidence; other losses are named too, although they may not be due yet."""
        others = [finding for finding in self._open() if finding.change.lost and finding not in firm]
        self._end("broken", [*firm, *others])

    def _end_in_doubt(self) -> None:
        """End at the time limit: what may still be starting is unknown, and nothing is firm."""
        unchecked = [finding for finding in self._open() if finding.weight == "unknown"]
        starting = {}
        for finding in self._open():
            if finding.explains:
                starting[finding] = replace(finding, change=replace(finding.change, how="unknown", lost=False))
        self.findings = [starting.get(finding, finding) for finding in self.findings]
        lost = [finding for finding in self.findings if finding.change.lost]
        self._end("degraded" if lost else "unknown", [*lost, *starting.values(), *unchecked])
        self.reason = f"After {counted(int(self._limit // 60), 'minute')}: {self.reason}"


def _result_of(due: list[Finding]) -> str:
    """Return the result of a watch without firm evidence."""
    if any(finding.weight in ("lost", "weak") for finding in due):
        return "degraded"
    if due:
        return "unknown"
    return "healthy"


def _is_about_restarts(finding: Finding) -> bool:
    """Return whether a finding tells of a new crash loop or an old one. An error in a log may only precede a loop."""
    return finding.change.how == "crashing" or (finding.change.how == "changed" and finding.weight == "note")


def _as_note_if_harmless(finding: Finding) -> Finding:
    """After a rollback, and on a clone, turn a harmless finding into a note.

    Harmless is a check that could not run before the patch either, and what any restart may bring: a port whose
    clients have not come back, or one that seems to change at each start.
    """
    was_unchecked_before = finding.weight == "unknown" and not finding.patience
    has_lost_clients = finding.change.how == "deserted"
    seems_drawn = finding.may_be_drawn and finding.weight == "weak"
    if was_unchecked_before or has_lost_clients or seems_drawn:
        return replace(finding, change=replace(finding.change, lost=False), weight="note")
    return finding
