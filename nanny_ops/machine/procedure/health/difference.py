"""The list of the kinds of evidence, and their findings in one look.

For example, a public port that is now open only on loopback is ``firm`` evidence after 90 seconds. ``judgement.py``
keeps the time, and ``finding.py`` explains the weights.
"""

from collections.abc import Collection, Iterable
from dataclasses import replace

from nanny_ops.diagnosis.comparison import Observation
from nanny_ops.diagnosis.profile import Item
from nanny_ops.machine.procedure.health import suppressions
from nanny_ops.machine.procedure.health.finding import Finding
from nanny_ops.machine.procedure.health.kinds import (
    addresses,
    answers,
    containers,
    jobs,
    log_errors,
    next_start,
    own_checks,
    ports,
    services,
    signs,
    user_managers,
    web_pages,
    web_paths,
)
from nanny_ops.machine.procedure.health.kinds.kind import Kind
from nanny_ops.machine.procedure.health.network import outage
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.health.sample_context import SampleContext
from nanny_ops.machine.procedure.health.sample_history import Course

#: Causes stand before their symptoms: an excuse sees the earlier findings, and a reason names them in this order.
KINDS = (
    addresses.KIND,
    services.KIND,
    user_managers.KIND,
    containers.KIND,
    ports.KIND,
    jobs.KIND,
    next_start.KIND,
    web_pages.KIND,
    answers.KIND,
    own_checks.KIND,
    signs.KIND,
    log_errors.LINES,
    log_errors.KIND,
    web_paths.KIND,
)
#: These need a series of looks, or say nothing of how the target works now.
_ONLY_IN_A_WATCH = (next_start.KIND, signs.KIND, log_errors.LINES, log_errors.KIND, web_paths.KIND)
#: The logs of a node also tell of the reboot of its neighbours, of its guests, and of sessions that have expired.
_NOT_ON_A_NODE = (log_errors.LINES, log_errors.KIND)


def observe(look: Sample) -> list[Observation]:
    """Return the observations of all kinds."""
    return [seen for kind in KINDS for seen in kind.observe(look)]


def find(
    course: Course, now: Sample, unsteady: Collection[tuple[str, str]], kinds: Iterable[Kind] = KINDS
) -> list[Finding]:
    """Return the findings of a look that nothing excuses; :class:`SampleContext` explains the arguments."""
    scene = SampleContext(course, now, unsteady)
    found: list[Finding] = []
    taken_along: list[Item] = []
    for kind in kinds:
        if course.before.is_node and kind in _NOT_ON_A_NODE:
            continue
        for finding in kind.find(scene):
            excuse = next((rule for rule in (suppressions.is_told, *kind.excuses) if rule(finding, found, scene)), None)
            if excuse is None:
                found.append(finding)
            elif excuse is suppressions.went_with_its_service and finding.change.item not in taken_along:
                taken_along.append(finding.change.item)
    return outage.excuse([_with_parts(one, taken_along) for one in found], course.before.network, now.network)


def lost_states(before: Sample, now: Sample, unsteady: Collection[tuple[str, str]]) -> list[Finding]:
    """Return the states that one look shows as lost, such as a service or a page; for a check that does not watch."""
    course = Course(before)
    course.add(now, 0)
    kinds = [kind for kind in KINDS if kind not in _ONLY_IN_A_WATCH]
    return [finding for finding in find(course, now, unsteady, kinds) if finding.change.lost]


def without_quotes(look: Sample) -> Sample:
    """Return a look without the texts of pages, errors and replies: they may hold secrets, and are never compared."""
    unquote = {tag: function for kind in KINDS for tag, function in kind.quotes.items()}
    rows = []
    for row in look.rows:
        tag, *fields = row.split("\t")
        if fields and tag in unquote:
            fields[-1] = unquote[tag](fields[-1])
        rows.append("\t".join([tag, *fields]))
    replies = {name: answer.without_quotes() for name, answer in look.answers.items()}
    return replace(look, rows=rows, texts={}, answers=replies)


def _with_parts(finding: Finding, taken_along: list[Item]) -> Finding:
    """Return the finding about a service that is down with the ports and sockets that went with it."""
    change = finding.change
    if not change.lost or change.how not in ("gone", "failed", "crashing", "stopped"):
        return finding
    parts = tuple(item for item in taken_along if item.unit == change.item.name)
    return replace(finding, change=replace(change, parts=parts))
