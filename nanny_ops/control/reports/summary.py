"""The summary of a report. It lists each target once, and the summary of a quiet run fits a phone's screen.

The summary omits nothing that needs attention or is unknown; it only counts what many targets share.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from nanny_ops.control.holds.interface import HeldNames
from nanny_ops.control.reports import patched
from nanny_ops.control.reports.ends import own_item
from nanny_ops.control.reports.ends.entry import PENDING, Entry
from nanny_ops.control.reports.held_back import Spared, in_brief
from nanny_ops.control.reports.results import Result
from nanny_ops.control.reports.target_item import names_of, result_words
from nanny_ops.protocol import kept_by, result_record
from nanny_ops.protocol.finding import Finding, headline
from nanny_ops.protocol.logic import patch_facts
from nanny_ops.protocol.report import MAX_ITEMS, SEE_FULL_REPORT, ReportItem, ReportTarget, shorten_items
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import counted, first_of

#: Packages and findings that a line names, and reasons for one result that get lines of their own.
NAMED = 3
_LEFT_OUT = {"excluded": "Not selected", "stopped": "Not running", "gone": "No longer found"}


def attention(entries: Sequence[Entry], halt: ReportItem | None, *, needs_no_fix: bool = False) -> list[ReportItem]:
    """Return an item for each target that needs attention, the worst first, and one for all with the same trouble.

    ``halt`` is added to the item of the first target that caused it; with ``needs_no_fix``, its actions come first.
    """
    troubled = sorted((entry for entry in entries if entry.needs_attention), key=lambda entry: entry.rank)
    items = [own_item.brief(entry) for entry in troubled]
    if halt is not None and halt.record is not None:
        at = next(at for at, entry in enumerate(troubled) if entry.has_halted)
        items[at] = items[at].with_record(_with_halt(items[at], halt.record, needs_no_fix=needs_no_fix))
    return _merged(list(zip(troubled, items, strict=True)))


def _with_halt(item: ReportItem, halt: ResultRecord, *, needs_no_fix: bool) -> ResultRecord:
    own = result_record.merged(item.record)
    if halt.values("status") and not own.values("failure"):  # Status will list the nodes of a maintenance
        own = own.replacing(status=None, failure=[f"{item.name}: {one}" for one in own.values("status")])
    own = own.adding(note="this failure halted the run")
    if needs_no_fix:  # the run waits for this decision; the target's own advice is for later
        own = result_record.merged(own.replacing(action=None), halt.only("action"), own.only("action"))
    return result_record.merged(own, halt.only("status", "note", "planned", "action"))


def rolled_back(entries: Sequence[Entry]) -> list[ReportItem]:
    """Return the guests that lost changes in a rollback, and need no other attention."""
    return _own_items(entry for entry in entries if entry.was_rolled_back and not entry.needs_attention)


def held_back(entries: Sequence[Entry], spared: Sequence[Spared]) -> list[ReportItem]:
    """Return the held updates that no earlier section lists."""
    own = _own_items(entry for entry in entries if entry.is_only_held and not entry.was_rolled_back)
    return [*own, *in_brief(spared)]


def done(entries: Sequence[Entry], closed: Sequence[ReportItem]) -> list[ReportItem]:
    """Return the updated targets that have no other item, and the CVEs that are ``closed``."""
    changed = [entry for entry in entries if entry.target.result in patched.CHANGED]
    cleared = _own_items(entry for entry in entries if entry.is_cleared and not entry.was_rolled_back)
    if not changed:
        return cleared
    groups = patched.groups((entry.target, _after_patch(entry)) for entry in changed if _is_plain(entry))
    return [*cleared, *groups, *closed]


def checked(entries: Sequence[Entry]) -> list[ReportItem]:
    """Return what a dry run has found, and the targets that have no other item."""
    found = [entry for entry in entries if entry.target.result == Result.CHECKED]
    groups: dict[str, list[Entry]] = {}
    for entry in filter(_is_plain, found):
        target = entry.target
        word = "updates pending" if target.security or target.others or target.removed else "nothing to install"
        groups.setdefault(entry.pending_words or word, []).append(entry)
    return [
        ReportItem(name=_names(group)).with_record(pending_record([entry.target for entry in group]).replacing(word))
        for word, group in groups.items()
    ]


def pending_record(targets: Sequence[ReportTarget]) -> ResultRecord:
    """Return the updates that an update check found on some targets."""
    packages = patched.packages(targets)
    removed = first_of(packages.removed, patch_facts.NAMED)
    return result_record.of(pending=packages.listed(), note=removed and f"the updates would remove {removed}")


def untouched(entries: Sequence[Entry]) -> Iterator[ReportItem]:
    """Yield a line for the targets that had nothing to install, and one for each reason why others were not patched."""
    groups: dict[tuple[str, str], list[Entry]] = {}
    plain = [entry for entry in entries if _is_plain(entry) and entry.left_out not in kept_by.REMARKS]
    reasons = Counter(result for result, _ in {(entry.target.result, entry.target.reason) for entry in plain})
    for entry in plain:
        target = entry.target
        if entry.left_out == "window":  # the reason has the guest's next window
            groups.setdefault(("Outside its window", target.reason), []).append(entry)
        elif entry.left_out:
            groups.setdefault((_LEFT_OUT[entry.left_out], ""), []).append(entry)
        elif target.result == Result.UNCHANGED:
            label = "Nothing to install, but rebooted" if target.rebooted else "Nothing to install"
            groups.setdefault((label, ""), []).append(entry)
        elif target.result not in {*patched.CHANGED, Result.CHECKED}:
            reason = target.reason if reasons[target.result] <= NAMED else "The full report has the reasons."
            groups.setdefault((result_words(target.result).capitalize(), reason), []).append(entry)
    for (label, reason), group in groups.items():
        words = Counter(entry.pending_words for entry in group if entry.pending)
        is_unchanged = group[0].target.result == Result.UNCHANGED and not group[0].left_out
        if not is_unchanged:  # other updates are pending as a matter of course
            del words[PENDING["updates"]]
        remarks = [f"{word} on {number:,}" if group[1:] else word for word, number in words.items()]
        remark = f" ({', '.join(remarks)})" if remarks else ""
        yield ReportItem(name=f"{label}: {_names(group)}{remark}", lines=[reason])


def left_alone(entries: Sequence[Entry]) -> Iterator[ReportItem]:
    """Yield a line for the guests that the run has left alone, and one for those that an admin has excluded since."""
    if guests := [(entry.target.name, entry.left_out) for entry in entries if entry.left_out in kept_by.REMARKS]:
        yield ReportItem(name=f"{kept_by.LABEL}: {kept_by.names(guests)}")
    if since := [entry for entry in entries if entry.is_left_alone and entry.left_out not in kept_by.REMARKS]:
        yield ReportItem(name=f"{kept_by.LABEL} at present: {_names(since)}")


def chosen(entries: Sequence[Entry]) -> Iterator[ReportItem]:
    """Yield a line for the admin's holds, and one for pins; a guest that is left alone has its own."""
    entries = [entry for entry in entries if entry.left_out not in kept_by.REMARKS and not entry.is_excluded]
    held = [entry.chosen for entry in entries]
    if names := _held_names(held, are_pinned=False):
        yield ReportItem(name=f"Held by an admin: {names}", path="/console/holds")
    if names := _held_names(held, are_pinned=True):
        yield ReportItem(name=f"Pinned or held in the package manager: {names}")


def _held_names(held: Sequence[HeldNames], *, are_pinned: bool) -> str:
    security = {name for one in held for name in one.security if (name in one.pinned) == are_pinned}
    others = {name for one in held for name in one.others if (name in one.pinned) == are_pinned}
    fixes = f" ({counted(len(security), 'security update')})" if security else ""
    return first_of([*sorted(security), *sorted(others - security)], NAMED) + fixes


def findings(by_kind: Sequence[Sequence[Finding]]) -> Iterator[ReportItem]:
    """Yield one line for the open findings, with the link to them."""
    if by_kind:
        titles = [headline(found[0].kind, found[0].name, len(found)) for found in by_kind]
        more = f"; and {counted(len(titles) - NAMED, 'other kind')}" if titles[NAMED:] else ""
        total = counted(sum(map(len, by_kind)), "finding is", "findings are")
        yield ReportItem(name=f"{total} open. {'; '.join(titles[:NAMED])}{more}", tone="warn", path="/console/findings")


def _own_items(entries: Iterable[Entry]) -> list[ReportItem]:
    return _merged([(entry, own_item.brief(entry)) for entry in entries])


def _merged(pairs: Sequence[tuple[Entry, ReportItem]]) -> list[ReportItem]:
    """Return one item for those that say the same; if their actions differ, it refers to the full report."""
    groups: dict[tuple[str, ...], list[tuple[Entry, ReportItem]]] = {}
    for entry, item in pairs:
        groups.setdefault((item.status, *item.lines), []).append((entry, item))
    merged, singles = [], []
    for group in groups.values():
        first = group[0][1]
        if group[1:]:
            if first.record and any(item.advice != first.advice for _, item in group):
                first = first.with_record(first.record.replacing(action=SEE_FULL_REPORT))
            path = first.path if all(item.path == first.path for _, item in group) else "/console/orders"
            first = replace(first, name=_names([entry for entry, _ in group]), place="", path=path)
        else:
            singles.append(first)
        merged.append(first)
    if len(singles) <= MAX_ITEMS:
        return merged
    shared = [item for item in merged if item not in singles]
    return sorted([*shorten_items(singles), *shared], key=lambda item: item.tone != "bad")


def _is_plain(entry: Entry) -> bool:
    return not (entry.needs_attention or entry.has_own_item)


def _after_patch(entry: Entry) -> str:
    pending = entry.left_words
    return f"{pending} (held: {entry.suspects})" if pending and entry.suspects else pending


def _names(entries: Sequence[Entry]) -> str:
    return names_of([entry.target for entry in entries])
