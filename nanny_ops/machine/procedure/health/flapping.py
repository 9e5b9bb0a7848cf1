"""Find the pages and checks that fail now and then after a patch, so that a good answer erases no bad one.

Failures before the first good answer are those of a start. Only one that follows a good answer is a relapse.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace

from nanny_ops.diagnosis.comparison import Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health.answer_count import AnswerCount
from nanny_ops.machine.procedure.health.finding import SILENT, WRONG, Finding, Weight, loss
from nanny_ops.machine.procedure.health.kinds import own_checks, web_pages
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_history import Course
from nanny_ops.machine.procedure.health.web import pages
from nanny_ops.protocol.text.plural import counted

#: Relapses of a page that make a lost function; fewer only need attention.
OFTEN = 3


class Relapses:
    """The count of one check, which goes on from that of the earlier checks of its patch."""

    def __init__(self, course: Course) -> None:
        """Begin with a course that has no look of this check yet."""
        self._course = course
        self._last = course.last
        self._earlier = {(one.kind, one.name): one for one in course.earlier_counts}
        self._counts = dict(self._earlier)
        #: The subjects that have failed in this check, each with its last bad result.
        self._failures: dict[tuple[str, str], tuple[Item, str]] = {}

    @property
    def counts(self) -> list[AnswerCount]:
        """Return the counts for the next check."""
        return list(self._counts.values())

    def add(self, now: Sample, findings: Sequence[Finding], is_excused: Callable[[Finding], bool]) -> None:
        """Count the results of a look, without the failures that something else explains."""
        # A restart explains the failures of this check, and those until the next good answer.
        if self._last is None or _has_started_a_server(self._course, self._last, now):
            self._counts = {key: replace(one, works=False) for key, one in self._earlier.items()}
            self._failures.clear()
        self._last = now
        is_job_at_work = any(unit.is_at_work for unit in now.units.values())
        failures = {one.key[:2]: one for one in findings if _is_own_failure(one)}
        for seen in _observe(now):
            key = seen.kind, seen.name
            count, failure = self._counts.get(key, AnswerCount(*key)), failures.get(key)
            if failure is None and seen.works:
                self._counts[key] = count.after(works=True)
            elif failure is not None and not is_job_at_work and not is_excused(failure):
                self._counts[key] = count.after(works=False)
                self._failures[key] = failure.change.item, seen.value

    def find(self, unsteady: Collection[tuple[str, str]]) -> Iterator[Finding]:
        """Yield a finding for each subject that has come back from a relapse; its patience prolongs the watch.

        It takes a relapse in this check, since no check could show a repair otherwise.
        """
        worked = {(seen.kind, seen.name) for seen in _observe(self._course.before) if seen.works}
        for key, (item, result) in self._failures.items():
            if key not in worked or key in unsteady or ("service", item.unit) in unsteady:
                continue
            count, earlier = self._counts[key], self._earlier.get(key, AnswerCount(*key))
            if count.relapses == earlier.relapses or (count.relapses == 1 and not count.works):
                continue
            answer = f"gave {pages.describe(result)}" if count.kind == "page" else f"was {result}"
            predicate = f"fails intermittently: it {answer} in {count.failures} of {counted(count.looks, 'sample')}"
            # A check may measure something that hovers around its limit, such as the load.
            weight: Weight = "lost" if count.kind == "page" and count.relapses >= OFTEN else "weak"
            yield loss(item, "unsteady", predicate, weight, WRONG * min(count.relapses, 2))


def _observe(look: Sample) -> list[Observation]:
    observed = (*web_pages.KIND.observe(look), *own_checks.KIND.observe(look))
    return [seen for seen in observed if seen.ability in ("answers", "not critical")]


def _is_own_failure(finding: Finding) -> bool:
    """Return whether a finding is more than a warning, a page in maintenance, or the error of another machine."""
    return finding.weight == "firm" or (finding.weight == "lost" and finding.patience < SILENT)


def _has_started_a_server(course: Course, earlier: Sample, now: Sample) -> bool:
    """Return whether a service that listens has got a new process without a crash, as by a restart of the watch."""
    if earlier.boot != now.boot:
        return True
    for name in {item.unit for item in now.served.items if item.kind in ("port", "socket")} | course.remedied:
        old, unit = earlier.find(name), now.find(name)
        if old is not None and unit is not None and unit.pid != old.pid and unit.restarts <= old.restarts:
            return True
    return False
