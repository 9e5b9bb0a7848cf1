"""The patched targets of a report: each by itself, and in brief, where what they share stands once."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence

from nanny_ops.control.reports import notes
from nanny_ops.control.reports.results import DONE, Result
from nanny_ops.control.reports.target_item import item_of, names_of, package_lines, verdict_of
from nanny_ops.protocol.logic.health import NO_NEW_FAULT
from nanny_ops.protocol.report import ReportItem, ReportSection, ReportTarget
from nanny_ops.protocol.text.plural import counted, first_of

HEADING = "Patched"
CHANGED = (Result.PATCHED, Result.REBOOTED, Result.NOT_REBOOTED, Result.FAILED_LATER)
#: Facts of a patch that went as planned; the brief form counts protection and checks, lists the restarts, and
#: omits the others.
_ROUTINE = frozenset({"snapshot", "backup", "rehearsed", "checked", "observed", "unwatched", "rechecked", "restarted"})


def section(targets: Sequence[ReportTarget]) -> ReportSection:
    """Return the section, with its brief form."""
    changed = [item for item in targets if item.result in CHANGED]
    brief = [totals(changed), *groups((item, "") for item in changed)] if changed[1:] else []
    return ReportSection(heading=HEADING, items=[_item(item) for item in changed], brief=brief)


def totals(targets: Sequence[ReportTarget]) -> ReportItem:
    """Return what was installed on some targets, and how they were protected and checked."""
    lines = [" ".join(filter(None, [_protection(targets), _checks(targets), _observation(targets)]))]
    return ReportItem(name=packages(targets) or "No package was changed", lines=lines)


def packages(targets: Sequence[ReportTarget]) -> str:
    """Return a line on the packages of some targets; each counts once, and the most frequent are named."""
    security = _by_count(item.security for item in targets)
    others = [name for name in _by_count(item.others for item in targets) if name not in security]
    removed = _by_count(item.removed for item in targets)
    parts = [f"{counted(len(security), 'security fix')}: {first_of(security, notes.NAMED)}"] if security else []
    if others and security:
        parts.append(counted(len(others), "other update"))
    elif others:
        parts.append(f"{counted(len(others), 'update')}: {first_of(others, notes.NAMED)}")
    if removed:
        parts.append(f"removed: {first_of(removed, notes.NAMED)}")
    return "; ".join(parts)


def groups(targets: Iterable[tuple[ReportTarget, str]]) -> Iterator[ReportItem]:
    """Yield one item for the targets with the same kinds of remarks; each comes with a word on what is pending."""
    found: dict[tuple[str, tuple[str, ...]], list[ReportTarget]] = {}
    for item, pending in targets:
        status = ", ".join(filter(None, ["rebooted" if item.rebooted else "", pending]))
        found.setdefault((status, tuple(kind for kind in item.facts if kind not in _ROUTINE)), []).append(item)
    for (status, _), group in sorted(found.items(), key=lambda pair: (bool(pair[0][1]), pair[0])):
        yield ReportItem(name=names_of(group), status=status, tone="ok", lines=[*_restarts(group), *remarks(group)])


def interruptions(item: ReportTarget) -> str:
    """Return whether a target was rebooted and which services were restarted; empty if neither happened."""
    restarted = {"restarted": item.facts["restarted"]} if item.facts.get("restarted") else {}
    return " ".join([*(["Rebooted."] if item.rebooted else []), *notes.sentences(restarted)])


def _restarts(group: Sequence[ReportTarget]) -> list[str]:
    """Return one line with the restarted services of a group, the most frequent first; the full report has them all."""
    counts = Counter(service for item in group for service in item.facts.get("restarted", ()))
    names = [
        service if count == len(group) else f"{service} (on {count:,} of {len(group):,})"
        for service, count in counts.most_common()
    ]
    return notes.sentences({"restarted": names}) if names else []


def remarks(group: Sequence[ReportTarget]) -> list[str]:
    """Return a sentence for each fact that is not routine, with what it names on any of the targets."""
    facts = {
        kind: _most_frequent(name for item in group for name in item.facts.get(kind, ()))
        for kind in notes.SENTENCES
        if kind not in _ROUTINE and any(kind in item.facts for item in group)
    }
    return notes.sentences(facts)


def all_notes(item: ReportTarget) -> str:
    """Return all facts of a target in one line, the routine ones too."""
    said = ["Rebooted."] if item.rebooted else []
    sentences = notes.sentences(item.facts, in_full={"restarted"})
    return " ".join([*said, *sentences, item.reason if item.result in DONE else ""]).strip()


def _item(item: ReportTarget) -> ReportItem:
    return item_of(item, *package_lines(item.security, item.others, item.removed), all_notes(item))


def _protection(targets: Sequence[ReportTarget]) -> str:
    guests = [item for item in targets if item.target != "host" and item.result != Result.REBOOTED]
    words = {"snapshot": "a snapshot", "backup": "a backup", "earlier_backup": "an earlier backup"}
    kinds = Counter(next((words[kind] for kind in words if kind in item.facts), "no protection") for item in guests)
    if len(kinds) == 1:
        return f"{'Each' if guests[1:] else 'The'} guest had {next(iter(kinds))}."
    return ", ".join(f"{number:,} had {kind}" for kind, number in kinds.most_common()) + "." if kinds else ""


def _checks(targets: Sequence[ReportTarget]) -> str:
    healthy = sum("checked" in item.facts and verdict_of(item).tone != "bad" for item in targets)
    if healthy == len(targets):
        return f"{NO_NEW_FAULT}."
    if healthy:
        return f"{NO_NEW_FAULT} on {healthy:,} of {len(targets):,}."
    return "No check has shown the services to be healthy."


def _observation(targets: Sequence[ReportTarget]) -> str:
    observed = sum("observed" in item.facts for item in targets)
    if not observed:
        return ""
    where = "" if observed == len(targets) else f" on {observed:,} of {len(targets):,}"
    return f"Services are watched for a week{where}.{_unwatched(targets)}"


def _unwatched(targets: Sequence[ReportTarget]) -> str:
    """Return the most frequent limit of the watch; the full report has those of each target."""
    limits = _most_frequent(text for item in targets for text in item.facts.get("unwatched", ()))
    if not limits:
        return ""
    return f" On {names_of([item for item in targets if limits[0] in item.facts.get('unwatched', ())])}: {limits[0]}"


def _by_count(lists: Iterable[Sequence[str]]) -> list[str]:
    return _most_frequent(text.partition(" ")[0] for texts in lists for text in texts)


def _most_frequent(names: Iterable[str]) -> list[str]:
    return [name for name, _ in Counter(names).most_common()]
