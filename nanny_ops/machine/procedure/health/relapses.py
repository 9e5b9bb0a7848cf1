"""Find the pages and checks that fail now and then during a watch, so that a good answer erases no bad one.

Failures before the first good answer are those of a start. Only one that follows a good answer is a relapse.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from nanny_ops.diagnosis.comparison import Observation, compare, usual
from nanny_ops.machine.procedure.health.course import Course
from nanny_ops.machine.procedure.health.finding import SILENT, WRONG, Finding, Weight, loss
from nanny_ops.machine.procedure.health.kinds import own_checks, web_pages
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.web import pages

#: Relapses of a page that make a lost function; fewer only need attention.
OFTEN = 3


@dataclass
class Relapses:
    """The results of pages and checks since the last orderly start of a server."""

    _results: list[Observation] = field(default_factory=list)
    #: The last failure of each subject, by its kind and name.
    _failures: dict[tuple[str, str], Finding] = field(default_factory=dict)
    _last: Look | None = None

    def add(
        self, course: Course, now: Look, findings: Sequence[Finding], is_excused: Callable[[Finding], bool]
    ) -> None:
        """Count the results of a look, without the failures that something else explains."""
        if self._last is not None and _has_started_a_server(course, self._last, now):
            self._results.clear()
        self._last = now
        is_job_at_work = any(unit.is_at_work for unit in now.units.values())
        failures = {one.key[:2]: one for one in findings if _is_own_failure(one)}
        for seen in _observe(now):
            failure = failures.get((seen.kind, seen.name))
            if failure is None and seen.works:
                self._results.append(seen)
            elif failure is not None and not is_job_at_work and not is_excused(failure):
                self._results.append(replace(seen, works=False))
                self._failures[seen.kind, seen.name] = failure

    def find(self, before: Look) -> Iterator[Finding]:
        """Yield a finding for each subject that has come back from a relapse; its patience prolongs the watch."""
        for lost in compare(usual(_observe(before)), self._results):
            tally = lost.recent
            if not tally.relapses or (tally.relapses == 1 and not lost.has_ended):
                continue
            change = self._failures[lost.seen.kind, lost.seen.name].change
            result = lost.seen.value
            what = f"gave {pages.describe(result)}" if lost.seen.kind == "page" else f"was {result}"
            predicate = f"fails now and then: it {what} at {tally.failures} of {tally.failures + tally.successes} looks"
            # A check may measure something that hovers around its limit, such as the load.
            weight: Weight = "lost" if lost.seen.kind == "page" and tally.relapses >= OFTEN else "weak"
            yield loss(change.item, "unsteady", predicate, weight, WRONG * min(tally.relapses, 2))


def _observe(look: Look) -> list[Observation]:
    observed = (*web_pages.KIND.observe(look), *own_checks.KIND.observe(look))
    return [seen for seen in observed if seen.ability in ("answers", "not critical")]


def _is_own_failure(finding: Finding) -> bool:
    """Return whether a finding is more than a warning, a page in maintenance, or the error of another machine."""
    return finding.weight == "firm" or (finding.weight == "lost" and finding.patience < SILENT)


def _has_started_a_server(course: Course, earlier: Look, now: Look) -> bool:
    """Return whether a service that listens has got a new process without a crash, as by a restart of the watch."""
    for name in {item.unit for item in now.served.items if item.kind in ("port", "socket")} | course.remedied:
        old, unit = earlier.find(name), now.find(name)
        if old is not None and unit is not None and unit.pid != old.pid and unit.restarts <= old.restarts:
            return True
    return False
