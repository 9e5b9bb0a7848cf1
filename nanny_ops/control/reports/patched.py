"""The updated guests and hosts of a report: each by itself, and in groups that share the same facts."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from nanny_ops.control.reports.results import DONE, Result
from nanny_ops.control.reports.target_item import item_of, names_of, place_of, result_words, verdict_of
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.logic.patch_facts import Facts, Packages
from nanny_ops.protocol.report import ReportItem, ReportSection, ReportTarget
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.plural import counted

HEADING = "Patched"
CHANGED = (Result.PATCHED, Result.REBOOTED, Result.NOT_REBOOTED, Result.FAILED_LATER)
#: The summary states only one limit of the monitoring, and does not mention a repeated health check that passed.
_ONLY_IN_FULL = ("unwatched", "rechecked")


def section(targets: Sequence[ReportTarget]) -> ReportSection:
    """Return the section of the full report, with its brief form."""
    changed = [item for item in targets if item.result in CHANGED]
    brief = list(groups((item, "") for item in changed)) if changed[1:] else []
    items = [item_of(item, in_full(item).replacing(_headline([item]))) for item in changed]
    return ReportSection(heading=HEADING, items=items, brief=brief)


def in_full(target: ReportTarget) -> ResultRecord:
    """Return all facts of a target, with the versions of its security updates."""
    installed = packages([target])._replace(security=target.security)
    record = patch_facts.as_record(_facts(target), installed, rebooted=target.rebooted, in_full={"restarted"})
    return record.adding(note=phrases.value(target.reason) if target.result in DONE else None)


def in_brief(group: Sequence[ReportTarget], *, with_packages: bool = True) -> ResultRecord:
    """Return the facts of one target, or of a group with the same kinds of facts."""
    own = [patch_facts.without(_facts(item), *_ONLY_IN_FULL) for item in group]
    facts = {kind: _most_frequent(name for one in own for name in one.get(kind, ())) for kind in own[0]}
    if restarted := _restarted(group):
        facts["restarted"] = restarted
    if limit := _limit_of_monitoring(group):
        facts["unwatched"] = limit
    installed = packages(group) if with_packages else patch_facts.NO_PACKAGES
    record = patch_facts.as_record(facts, installed, rebooted=group[0].rebooted)
    if any(packages([item]).updates < installed.updates for item in group):
        listed, *others = record.values("installed")
        return record.replacing(installed=[f"{listed}; not all of these on every system", *others])
    return record


def groups(targets: Iterable[tuple[ReportTarget, str]]) -> Iterator[ReportItem]:
    """Yield one item for the targets with the same kinds of facts; each target comes with its pending updates."""
    found: dict[tuple[bool, bool, str, str, tuple[str, ...]], list[ReportTarget]] = {}
    for item, pending in targets:
        kinds = tuple(patch_facts.without(item.facts, "restarted", *_ONLY_IN_FULL))
        is_unusual = not patch_facts.ROUTINE.issuperset(kinds)
        found.setdefault((is_unusual, item.rebooted, pending, item.result, kinds), []).append(item)
    for (_, _, pending, _, _), group in sorted(found.items()):
        record = in_brief(group).replacing(_headline(group)).adding(pending=pending)
        place = "" if group[1:] else place_of(group[0])
        yield ReportItem(name=names_of(group), place=place, tone="ok").with_record(record)


def packages(targets: Sequence[ReportTarget]) -> Packages:
    """Return the names of the packages of some targets, each once, and the most frequent first."""
    security = _by_count(item.security for item in targets)
    others = [name for name in _by_count(item.others for item in targets) if name not in security]
    return Packages(security, others, _by_count(item.removed for item in targets))


def _limit_of_monitoring(group: Sequence[ReportTarget]) -> list[str]:
    """Return the most frequent limit of the monitoring, with the targets that have it unless all do."""
    for limit in _most_frequent(text for item in group for text in item.facts.get("unwatched", ()))[:1]:
        affected = [item for item in group if limit in item.facts.get("unwatched", ())]
        return [limit if len(affected) == len(group) else f"on {names_of(affected)}: {phrases.value(limit)}"]
    return []


def _headline(group: Sequence[ReportTarget]) -> str:
    first = group[0]
    updates = len(first.security) + len(first.others)
    if first.result == Result.PATCHED and updates and not group[1:]:
        return f"{counted(updates, 'update')} installed"
    return result_words(first.result)


def _facts(target: ReportTarget) -> Facts:
    """Return the facts of a target that its health result does not state as a warning."""
    is_warned = verdict_of(target).reason("no_protection") is not None
    return patch_facts.without(target.facts, "no_snapshot") if is_warned else target.facts


def _restarted(group: Sequence[ReportTarget]) -> list[str]:
    counts = Counter(service for item in group for service in item.facts.get("restarted", ()))
    return [
        service if count == len(group) else f"{service} (on {count:,} of {len(group):,})"
        for service, count in counts.most_common()
    ]


def _by_count(lists: Iterable[Sequence[str]]) -> list[str]:
    return _most_frequent(text.partition(" ")[0] for texts in lists for text in texts)


def _most_frequent(names: Iterable[str]) -> list[str]:
    return [name for name, _ in Counter(names).most_common()]
