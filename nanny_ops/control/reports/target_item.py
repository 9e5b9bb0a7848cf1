"""The item of one target in a report."""

from collections.abc import Sequence

from nanny_ops.control.reports.results import Result
from nanny_ops.protocol import result_record
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.report import ReportItem, ReportTarget
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.verdict import TargetVerdict

#: Packages and targets that a line names.
NAMED = 10
#: Targets that a line of the summary names.
IN_A_LINE = 7
_KINDS = {"lxc": "CT", "qemu": "VM"}
_WORDS: dict[str, str] = {
    Result.PATCHED: "updated",
    Result.PARTLY_DONE: "partly updated",
    Result.NOT_REBOOTED: "updated but not rebooted",
    Result.LEFT_OUT: "could not be patched",
}


def item_of(item: ReportTarget, record: ResultRecord | None = None) -> ReportItem:
    """Return the item of a target, linked to its task. The headline is its result unless the record has a headline."""
    path, tone = f"/console/orders/{item.order_id}" if item.order_id else "", verdict_of(item).tone
    record = result_record.merged(record, result_record.of(result_words(item.result))).offering(item.actions)
    return ReportItem(name=item.name, place=place_of(item), tone=tone, path=path).with_record(record)


def number_of_updates(count: int, noun: str, fixes: int) -> str:
    """Return the number of a target's updates, with that of its security updates."""
    number = counted(count, noun)
    return f"{number}, including {counted(fixes, 'security update')}" if fixes else number


def result_words(result: str) -> str:
    """Return a result for people; programs read the value of ``Result``."""
    return _WORDS.get(result, result)


def verdict_of(item: ReportTarget) -> TargetVerdict:
    """Return the verdict of a target."""
    return item.verdict or TargetVerdict(level="unknown")


def place_of(item: ReportTarget) -> str:
    """Return what a target is and where it runs."""
    kind, vmid, _ = target_key.parse(item.target)
    return f"{_KINDS[kind]} {vmid} on {item.node}" if kind in _KINDS else "host"


def names_of(targets: Sequence[ReportTarget]) -> str:
    """Return the names of some targets, or of the first few with the number of the others."""
    names = [item.name for item in targets]
    return first_of(names, NAMED // 2 if names[IN_A_LINE:] else IN_A_LINE)
