"""Compare the services and other units of a target with those before the patch."""

import signal
from collections.abc import Iterator
from dataclasses import dataclass, replace

from nanny_ops.diagnosis import profile
from nanny_ops.diagnosis.profile import Change, Item
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.finding import ONCE_MORE, RETRYING, Finding, Weight, loss, note, starting
from nanny_ops.machine.procedure.health.look import Look, NativeModule
from nanny_ops.machine.procedure.health.unit import Unit
from nanny_ops.protocol.text.plural import counted

#: Restarts during a watch that make a crash loop.
LOOP = 3
#: A service was unsteady before the patch if it had two automatic restarts, the last within so many seconds.
RECENT = 900
#: If its last restart was even within so many seconds, a crash loop after the patch is no worse.
FLAPPING = 120
#: Seconds within which a service that fails has failed to start, rather than crashed.
START = 10
#: Errors in the log of one look that count; as many in the hour before the patch show that they are usual.
ERRORS = 3
#: Seconds since its last error for which a service that logs them slowly still counts as doing so, at most.
SLOWEST = 60
#: The name under which ``next_start.sh`` checks the first process.
_INIT = "init"
#: Units whose start runs no job.
_NO_JOBS = (".mount", ".socket", ".path")


@dataclass(frozen=True)
class Services:
    """The comparison of the services in one look with those before the patch."""

    course: Course
    now: Look
    #: The items that the profile has now and did not have before.
    new: list[Item]

    @property
    def before(self) -> Look:
        """Return the look before the patch."""
        return self.course.before

    @property
    def booted(self) -> bool:
        """Return whether the target has booted since the patch began."""
        return self.now.boot != self.before.boot

    def of(self, item: Item) -> Finding | None:
        """Return the finding about a service that worked before the patch; None if it works as it did."""
        old, unit = self.before.units.get(item.name), self.now.find(item.name)
        change = profile.change_of(item, self.before.served.items, self.now.served, self.new)
        if old is None or not old.has_status:
            return self._of_process(item, change)
        if heir := self.heir(item):
            return self.running(item, heir) or note(item, "replaced", f"was replaced by {heir.name}")
        if unit is not None and (unit.is_up or unit.is_on_its_way):
            return self.running(item, unit)
        if change is None or not change.lost:
            return Finding(change, "note") if change else None
        return self._down(item, old, unit)

    def _of_process(self, item: Item, change: Change | None) -> Finding | None:
        """Return the finding about a service of which only the process was known, by its PID file."""
        old, unit = self.before.units.get(item.name), self.now.find(item.name)
        if change is None:
            return self._crashing(item, unit) if unit else None
        # Releases up to 0.5.0 have named a service of OpenRC after its PID file.
        heirs = [self.now.find(new.name) for new in self.new if new.works and new.program == item.program]
        if any(heir and heir.has_script for heir in heirs):
            return None
        may_start = change.lost and old is not None and old.is_enabled
        return Finding(change, "firm" if change.lost else "note", 2 * ONCE_MORE, startable=may_start)

    def heir(self, item: Item) -> Unit | None:
        """Return the successor of a service that an update has renamed, as ``php8.4-fpm`` is of ``php8.2-fpm``."""
        unit = self.now.find(item.name)
        if unit is not None and unit.name != item.name:
            return unit if unit.is_up or unit.is_on_its_way else None
        if unit is not None and (unit.is_up or unit.is_on_its_way):
            return None
        successor = profile.successor(item, self.before.served.items, self.now.served, self.new)
        if successor is None and (unit is None or unit.load in ("not-found", "masked")):
            # Its unit file went with the update, and the update has brought a service of a similar name or program.
            successor = next((other for other in self.new if _resembles(item, other)), None)
        return self.now.units.get(successor.name) if successor else None

    def others(self) -> Iterator[Finding]:
        """Yield the findings that :meth:`of` does not cover.

        Those are failed timers, sockets and one-shot units, missing mounts, and services that would not start again,
        for example because the test of their configuration fails now.
        """
        for name, old in self.before.units.items():
            unit, item = self.now.find(name), Item("timer" if name.endswith(".timer") else "service", name, "")
            if unit is None or not old.is_up or not old.file_state:
                continue
            is_listed = self.before.served.find(item.kind, name) is not None
            if unit.active == "failed" and not is_listed and old.sub != "running" and old.is_enabled:
                weight: Weight = "weak" if "wait-online" in name else "lost"  # that one only delays a boot
                yield loss(item, "failed", "has failed", weight, ONCE_MORE, startable=name.endswith(_NO_JOBS))
            elif name.endswith(".mount") and old.at_boot and not (unit.is_up or unit.is_on_its_way):
                yield loss(item, "gone", "is no longer mounted", "lost", RETRYING, startable=True)
            elif unit.is_up and (finding := self._next_start(item, old, unit)):
                yield finding
        for name in self.before.frequent_jobs:
            if name in self.course.failed and (job := self.now.units.get(name)):
                yield self._failed_job(Item("service", name, "failed", unit=name), job)
        yield from self._failed_checks()

    def _failed_checks(self) -> Iterator[Finding]:
        """Yield one finding for each service that lacks something for its next start, and had it before the patch."""
        problems: dict[str, str] = {}
        passed = self.before.checks
        if not self.before.has_signs:  # an earlier release did not look behind "#!/usr/bin/env"
            passed = {key: problem for key, problem in passed.items() if key[1] != "program"}
        for (name, kind), problem in self.now.checks.items():
            if problem and passed.get((name, kind)) == "":
                problems.setdefault(name, problem)
        for (name, package), module in self.now.native_modules.items():
            if (name, package) in self.before.unloaded_modules:
                continue
            if problem := _misfit(self.before.native_modules.get((name, package)), module):
                problems.setdefault(name, problem)
        for name, problem in problems.items():
            is_awake = name == _INIT or self.now.served.find("service", name) is not None
            how = "runs, but would not start again" if is_awake else "would not start when it is called"
            if is_awake and (unit := self.now.find(name)) and self.course.is_new(unit, self.now):
                how = "was restarted, and may not work or start again"
            predicate = f"{how}: {problem.rstrip('.')}"
            yield replace(loss(Item("service", name, ""), "cannot_start", predicate, "lost", ONCE_MORE), line=problem)

    def complaints(self) -> Iterator[Finding]:
        """Yield the services that write errors to the journal now, and did not in the hour before the patch.

        If the patch has restarted nothing, the errors are not put down to it.
        """
        if not self.course.up_since or not self.before.has_journal:
            return
        for name in self.now.errors | self.now.error_times:
            item = self.before.served.find("service", name)
            if item is None or not item.works or self.before.errors.get(name, 0) >= ERRORS:
                continue
            if self.now.errors.get(name, 0) >= ERRORS or self._errs_slowly(name):
                yield loss(item, "changed", "keeps logging errors, unlike before the patch", "weak", RETRYING)

    def _errs_slowly(self, name: str) -> bool:
        """Return whether a service has logged three errors since the patch, and the next one is not overdue."""
        times = self.now.error_times.get(name)
        if times is None or times.third_last <= self.before.time or self.course.errors_in_pauses[name] < 2:
            return False
        return self.now.time - times.last <= min(times.last - times.third_last, SLOWEST)

    def arrival(self, item: Item) -> Finding | None:
        """Return the finding about a service that did not run before the patch and has failed since."""
        old, unit = self.before.units.get(item.name), self.now.units.get(item.name)
        patience = RETRYING if unit is not None and unit.is_on_its_way else ONCE_MORE
        if self._is_new_rival(item.name):
            predicate = "is newly enabled and has failed for a port in use, which it may take at the next boot"
            return loss(item, "failed", predicate, "lost", patience)
        if item.state != "failed" or (old is not None and (old.is_up or self.booted)):
            return None  # a boot starts what its admin had stopped, and what has failed at each boot
        if old is not None and unit is not None and self._has_just_run_well(old):
            return self._failed_job(item, unit)
        return loss(item, "failed", "has failed", "weak", patience)

    def _is_new_rival(self, name: str) -> bool:
        """Return whether the update has enabled a service that will compete with another for its port at a boot."""
        old = self.before.find(name)
        if name not in self.now.port_rivals or self.booted or (old is not None and old.at_boot):
            return False
        # It may be the successor of a server that the next boot no longer starts.
        for port in self.before.served.items:
            owner, present = self.before.find(port.unit), self.now.find(port.unit)
            was_enabled = port.kind == "port" and owner is not None and owner.at_boot
            if was_enabled and (present is None or not present.at_boot or present.load != "loaded"):
                return False
        return True

    def _failed_job(self, item: Item, unit: Unit) -> Finding:
        # Its first failure may only have met the update, so a later run has to fail too.
        has_failed_again = unit.started > (self.course.first or self.now).time
        return loss(item, "failed", "has failed", "lost" if has_failed_again else "weak", RETRYING)

    def _has_just_run_well(self, old: Unit) -> bool:
        """Return whether a unit that has run since the patch had also run well just before it."""
        return old.result == "success" and bool(old.ended) and self.before.time - old.ended < RETRYING

    def of_timer(self, change: Change) -> Finding:
        """Return the finding about a timer that has stopped."""
        old, unit = self.before.units.get(change.item.name), self.now.find(change.item.name)
        if old is None or not old.is_enabled or self._may_be_replaced():
            return Finding(change, "weak", ONCE_MORE)
        return Finding(change, "lost", ONCE_MORE, startable=unit is not None and unit.is_enabled)

    def _may_be_replaced(self) -> bool:
        """Return whether the update has enabled a new unit, which may do the work of one that is gone."""
        units = self.now.units.values()
        return any(unit.is_enabled and unit.is_up and self.before.find(unit.name) is None for unit in units)

    def _was_cut_off(self, old: Unit, unit: Unit) -> bool:
        """Return whether an enabled service that has ended without a failure is no finished job."""
        if not old.is_enabled or old.is_at_work or self._may_be_replaced():
            return False
        if unit.exit_status == signal.SIGTERM or not unit.is_enabled:
            return True
        return self.before.time - old.started > RECENT or (self.course.is_new(unit, self.now) and not self.booted)

    def running(self, item: Item, unit: Unit) -> Finding | None:
        """Return the finding about a service that runs or is starting, such as a crash loop; None if it is well."""
        if finding := self._crashing(item, unit):
            return finding
        if unit.active == "deactivating" and unit.name in self.course.remedied:
            return loss(item, "stopped", "hangs in its restart", "lost", RETRYING)
        if unit.is_on_its_way and item.state == "running":
            return starting(item, "is waiting for its restart" if "restart" in unit.sub else "is still starting")
        if self.booted and unit.name in self.course.started:
            if self.before.units[item.name].at_boot:
                return loss(item, "cannot_start", "did not start at the boot, and was started afterwards", "weak", 0)
            return note(item, "changed", "is not enabled, and was started again after the boot")
        return None

    def _crashing(self, item: Item, unit: Unit) -> Finding | None:
        """Return the finding about a service that ends again and again, unless it has stayed up since."""
        count, old = self.course.restarts[unit.name], self.before.units.get(item.name)
        was_unsteady = old is not None and self.was_unsteady(old)
        if count and old is not None and was_unsteady and self.before.time - old.started < FLAPPING:
            return note(item, "changed", "is restarted again and again, as before the patch")
        if count < LOOP or item.state != "running":
            return None
        # Restarts since an earlier watch tell nothing of how long it stays up.
        at, life = self.course.last_at or 0, self.course.longest_life.get(unit.name, RECENT / 2)
        if at - self.course.up_since.get(unit.name, at) > 2 * max(life, START):
            return None
        # Without a failure in the journal, it may be a worker that now ends after each task.
        weight: Weight = "firm" if (unit.failures or unit.result != "success") and not was_unsteady else "weak"
        return loss(item, "crashing", f"keeps ending, and was started {counted(count, 'time')} again", weight, RETRYING)

    def was_unsteady(self, old: Unit) -> bool:
        """Return whether a service was restarted again and again before the patch."""
        return old.restarts >= 2 and self.before.time - old.started < RECENT

    def _down(self, item: Item, old: Unit, unit: Unit | None) -> Finding:
        """Return the finding about a service that has failed or stopped."""
        listened = any(other.unit == item.name for other in self.before.served.items if other.kind != "service")
        is_service = listened or old.restarts_itself or old.at_boot
        if unit is None or unit.load == "not-found":
            weight: Weight = "lost" if old.is_enabled and not self._may_be_replaced() else "weak"
            return loss(item, "gone", "no longer runs", "firm" if listened else weight, ONCE_MORE)
        if unit.on_demand and unit.active != "failed":
            return note(item, "replaced", "is now started by its socket")
        if not is_service and unit.active != "failed":
            return note(item, "gone", "has ended; it was started by hand, and listened on nothing")
        how, predicate = ("failed", "has failed") if unit.active == "failed" else ("gone", "no longer runs")
        # A service that exited with 0 and listened on nothing may be a finished job. It is not started again, and its
        # end is only weak evidence. OpenRC calls a service stopped also if its start has failed.
        is_daemon = listened or old.restarts_itself or (old.at_boot and (how == "failed" or old.has_script))
        # A boot does not start a service that is not enabled, and a rollback would not either.
        is_left_by_boot = self.booted and not old.at_boot
        weight = "firm" if is_daemon and not is_left_by_boot and not self.was_unsteady(old) else "weak"
        if not is_daemon and self._was_cut_off(old, unit):
            is_daemon, weight = True, "lost"
        has_crashed = how == "failed" and self.course.is_new(unit, self.now) and unit.ended - unit.started > START
        is_wanted = unit.at_boot or not old.at_boot
        may_start = is_daemon and is_wanted and not has_crashed and unit.load == "loaded"
        can_start = self.before.has_systemd or old.has_script
        return loss(item, how, predicate, weight, ONCE_MORE, startable=may_start and can_start)

    def _next_start(self, item: Item, old: Unit, unit: Unit) -> Finding | None:
        """Return the finding about a unit that is up, but that the next boot would not start."""
        if unit.load != "loaded" and old.load == "loaded" and self.before.served.find(item.kind, item.name):
            if profile.successor(item, self.before.served.items, self.now.served, self.new):
                return None
            return loss(item, "cannot_start", f"runs, but its unit is {unit.load} now", "lost", ONCE_MORE)
        if old.is_enabled and unit.file_state == "disabled" and not (unit.at_boot or unit.on_demand):
            return loss(item, "disabled", "is no longer enabled, so the next boot does not start it", "lost", ONCE_MORE)
        return None


def _misfit(old: NativeModule | None, module: NativeModule) -> str:
    """Return why a native module no longer loads; empty if it does, or did not before the patch either."""
    if old is None or old.fits == "no":
        return ""
    # A module that does not name its ABI had that of the old runtime, unless it has been built again.
    is_left_behind = module.fits == "unknown" and module.stamp == old.stamp and module.abi != old.abi
    if module.fits != "no" and not is_left_behind:
        return ""
    if module.path.endswith(".node"):
        return f"its module {module.path} was not built for NODE_MODULE_VERSION {module.abi}, which Node.js has now"
    return f"its module {module.path} was not built for cpython-{module.abi}, which Python is now"


def _resembles(item: Item, other: Item) -> bool:
    """Return whether ``other`` is a working service with the same program, or with a word of the same name."""
    words = [set(name.removesuffix(".service").replace("_", "-").split("-")) for name in (item.name, other.name)]
    is_alike = bool(words[0] & words[1]) or (bool(item.program) and item.program == other.program)
    return other.kind == "service" and other.works and is_alike
