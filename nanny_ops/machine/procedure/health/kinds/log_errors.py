"""Logs during the watch: errors that keep coming, permanent errors, and refusals in place of regular work."""

import re
from collections.abc import Iterator

from nanny_ops.diagnosis.comparison import Failure, Observation
from nanny_ops.machine.procedure.health import permanent_errors, suppressions
from nanny_ops.machine.procedure.health.activity import requests
from nanny_ops.machine.procedure.health.finding import (
    RETRYING,
    Finding,
    loss,
)
from nanny_ops.machine.procedure.health.kinds.kind import Kind, emptied
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.web import pages

#: Errors in the journal of one look that count; as many in the hour before the patch show that they are usual.
ERRORS = 3
#: Seconds since its last error for which a log counts as still getting errors: a file, and at most the journal.
ERRING, SLOWEST = 30, 60
#: Services that log an error for each failed login from the internet.
_OF_STRANGERS = re.compile(r"sshd?(\.|$)|fail2ban|crowdsec")


def _observe(look: Sample) -> Iterator[Observation]:
    for name, count in look.errors.items():
        yield Observation("service", name, "logs no errors", count < ERRORS)
    for path in look.erring:
        yield Observation("log", path, "logs no errors", works=False)


def _weigh(scene: SampleContext, lost: Failure) -> Finding | None:
    if lost.seen.kind == "log":
        return _of_file(scene, lost.seen.name)
    return _of_journal(scene, lost.seen.name)


def _of_journal(scene: SampleContext, name: str) -> Finding | None:
    item = scene.before.served.find("service", name)
    # If the patch has restarted nothing, the errors are not put down to it.
    if item is None or not item.works or not scene.before.has_journal or not scene.course.up_since:
        return None
    return loss(item, "changed", "keeps logging errors, unlike before the patch", "weak", RETRYING)


def _of_file(scene: SampleContext, path: str) -> Finding | None:
    course, before, now = scene.course, scene.before, scene.now
    if not course.up_since or not before.has("signs") or path not in course.erring_at:
        return None
    if (course.last_at or 0) - course.erring_at[path] > ERRING or now.erring[path].third_last < before.logs.get(
        path, 0
    ):
        return None
    services = (item for item in before.services if not _OF_STRANGERS.match(item.name))
    owner = next((item for item in services if now.is_log_of(item.name, path)), None)
    # A web server logs an error for each look at a page that it refuses.
    if owner is None or any(page.port.unit == owner.name for page in pages.choose(before)):
        return None
    return loss(owner, "changed", f"keeps writing errors to {path}, unlike before the patch", "weak", RETRYING)


def _slow_errors(scene: SampleContext) -> Iterator[Finding]:
    """Yield the services that have logged three errors since the patch, while the next one is not overdue."""
    for name, times in scene.now.error_times.items():
        are_new = times.third_last > scene.before.time and scene.before.errors.get(name, 0) < ERRORS
        go_on = scene.now.time - times.last <= min(times.last - times.third_last, SLOWEST)
        if are_new and go_on and scene.course.errors_in_pauses[name] >= 2 and (finding := _of_journal(scene, name)):
            yield finding


def _decisive_lines(scene: SampleContext) -> Iterator[Finding]:
    if scene.before.has("signs"):
        yield from permanent_errors.find(scene.course, scene.now)
    yield from requests.find(scene.before, scene.now, scene.course.up_since)


#: These go by the times and the rhythm of single lines, and not by the abilities of one look.
LINES = Kind(
    remarks=(_decisive_lines,),
    excuses=suppressions.OF_SIGNS,
    quotes=dict.fromkeys(("telling_journal", "telling_file", "repeats"), emptied),
)
KIND = Kind(_observe, _weigh, (_slow_errors,), suppressions.OF_SIGNS)
