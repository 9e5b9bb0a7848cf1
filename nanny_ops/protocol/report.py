"""Reports: what a schedule's run, a rollout or a node maintenance has done, for people and for programs."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import ClassVar

from nanny_ops.protocol import data_loss, record_text, result_record
from nanny_ops.protocol.action import Action, Advice, OfferedAction
from nanny_ops.protocol.answer import BUILT_ON_USE
from nanny_ops.protocol.notification import Severity
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases, printed_command
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.verdict import TargetVerdict, Tone

TONE_OF: dict[Severity, Tone] = {"info": "plain", "success": "ok", "warning": "warn", "failure": "bad"}
#: Items of a shortened section, and names of one item in it.
MAX_ITEMS, MAX_NAMES = 12, 40
#: Columns of the text form.
WIDTH = 100
SEE_FULL_REPORT = Advice.of("run ", Action.SHOW_FULL_REPORT(), " for the details of each guest or host")


@dataclass(frozen=True, kw_only=True)
class ReportItem:
    """An entry about a guest, a host or the whole run; ``path`` is its page in the console."""

    name: str
    #: Such as ``CT 101 on pve1``.
    place: str = ""
    status: str = ""
    tone: Tone = "plain"
    lines: list[str] = field(default_factory=list)
    advice: str = ""
    #: The commands that ``advice`` names.
    actions: list[OfferedAction] = field(default_factory=list)
    #: The number of first lines that describe a failure or a data loss.
    headlines: int = 0
    #: The line that names the faulty or suspected update.
    suspect: str = ""
    path: str = ""
    #: The same as labelled fields. Null for a general remark.
    record: ResultRecord | None = None

    def with_record(self, record: ResultRecord) -> "ReportItem":
        """Return the item with a record, from which its status and its text fields are derived."""
        failure = record.only("status", "failure", "log", "cause", "data_loss")
        has_failed = bool(record.values("failure") or record.values("data_loss"))
        first = record_text.labelled(failure) if has_failed else []
        lines = [*first, *(line for line in record_text.labelled(record.replacing(action=None)) if line not in first)]
        return replace(
            self,
            record=record,
            status=record.headline,
            lines=lines,
            advice=phrases.sentences(record.values("action")),
            actions=[action for one in record.advice() for action in one.actions],
            headlines=len(first),
            suspect=next(iter(record_text.labelled(record.only("cause"))), ""),
        )

    def with_advice(self, advice: Advice) -> "ReportItem":
        """Return a general remark with other advice."""
        return replace(self, advice=str(advice), actions=advice.actions)

    def offered(self) -> Advice:
        """Return its advice with the actions."""
        return Advice.restored(self.advice, self.actions)

    @property
    def has_data_loss(self) -> bool:
        """Return whether its record says that a rollback discarded changes."""
        return self.record is not None and bool(self.record.values("data_loss"))


@dataclass(frozen=True, kw_only=True)
class ReportSection:
    """Items under a heading."""

    heading: str
    items: list[ReportItem]
    #: The same in fewer items, with equal results together; empty if there is no shorter form.
    brief: list[ReportItem] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ReportTarget:
    """The result of a host or guest; packages are written as name and version."""

    name: str
    #: ``host``, ``lxc:<vmid>`` or ``qemu:<vmid>``.
    target: str
    node: str
    #: Such as ``patched``, ``rolled back`` or ``skipped``.
    result: str
    outcome: str = ""
    reason: str = ""
    order_id: str = ""
    #: What its order has installed, would install, or has undone: security fixes, other updates, and removals.
    security: list[str] = field(default_factory=list)
    others: list[str] = field(default_factory=list)
    removed: list[str] = field(default_factory=list)
    rebooted: bool = False
    #: Why it was patched without the snapshot or backup that was asked for.
    unprotected: str = ""
    #: What the target no longer serves although the patch succeeded, as a sentence; otherwise empty.
    lost: str = ""
    notes: list[str] = field(default_factory=list)
    #: What the notes say, for programs: each kind, such as ``snapshot`` or ``restarted``, with its names.
    facts: dict[str, list[str]] = field(default_factory=dict)
    #: Null if unknown.
    verdict: TargetVerdict | None = None
    #: The commands that the reason names.
    actions: list[OfferedAction] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class ReportSummary:
    """A report in a list; its ID is that of a schedule's run, or of a rollout or node maintenance without one."""

    id: str
    team_id: str
    name: str
    started_at: str
    #: Whether it is about a rollout of one target without a schedule, as ``nanny-ops patch GUEST`` starts it.
    single: bool = False
    #: False for a plan that has not begun, such as one that awaits its approval.
    begun: bool = True
    #: Whether it is about a dry run that no schedule has started.
    dry_run: bool = False


@dataclass(frozen=True, kw_only=True)
class WorkReport(ReportSummary):
    """A report. Its texts have local times; what they call pending is pending now."""

    __pydantic_config__: ClassVar[dict[str, bool]] = BUILT_ON_USE

    title: str
    severity: Severity
    #: When the work took place, and whether it needs attention.
    lead: str
    sections: list[ReportSection]
    targets: list[ReportTarget]
    #: The number of targets by the level of their verdict, the worst first.
    verdict_counts: dict[str, int] = field(default_factory=dict)
    #: What people get first: each target once, in few lines.
    summary: list[ReportSection] = field(default_factory=list)
    #: Whether it has a section "Needs attention".
    needs_attention: bool | None = None
    #: Whether a target lacks a security update that is held after a failure, and not by an admin.
    holds_security_updates: bool = False
    #: The title without the name of the run.
    headline: str = ""

    def in_brief(self) -> list[ReportSection]:
        """Return the shortest form that it has."""
        return self.summary or shorten(self.sections)


def newest(summaries: Sequence[ReportSummary]) -> ReportSummary | None:
    """Return the newest report of work that has begun and is no dry run, if there is one; else the newest."""
    return min(summaries, key=lambda summary: (not summary.begun, summary.dry_run), default=None)


def last_night(summaries: Sequence[ReportSummary]) -> ReportSummary | None:
    """Return the newest report that is not about a single patch, if there is one; else as :func:`newest`."""
    return min(summaries, key=lambda summary: (not summary.begun, summary.dry_run, summary.single), default=None)


def shorten(sections: Sequence[ReportSection]) -> list[ReportSection]:
    """Return sections that stay readable for any fleet: equal items of a long one are merged, the rest only named."""
    return [replace(section, items=shorten_items(section.brief or section.items), brief=[]) for section in sections]


def as_text(sections: Sequence[ReportSection], address: str, width: int = WIDTH) -> str:
    """Write sections as plain text; ``address`` is the control plane's. Advice and general warnings have links."""
    blocks = []
    for section in sections:
        lines = [section.heading.upper()]
        for item in section.items:
            head = f"{item.name} ({item.place})" if item.place else item.name
            if item.status:
                head += f": {item.status}"
            lines.append(printed_command.wrap(head, width, "- "))
            if item.record is not None:
                lines += record_text.lines(item.record, width, "  ")
            else:
                lines += [printed_command.wrap(line, width) for line in (*item.lines, item.advice) if line]
            if item.path and (item.advice or (item.tone == "warn" and not item.status)):
                lines.append(f"  {address}{item.path}")
        blocks.append("\n".join(lines))
    return "\n\n".join(blocks)


def guests_and_hosts(total: int, hosts: int) -> str:
    """Write a number of targets, some of which are hosts, as ``2 guests and 1 host``."""
    return " and ".join(counted(number, noun) for number, noun in ((total - hosts, "guest"), (hosts, "host")) if number)


def shorten_items(items: list[ReportItem]) -> list[ReportItem]:
    """Return at most a dozen different items as they are, and the others merged by status and suspected update."""
    if len(items) <= MAX_ITEMS:
        return items
    groups: dict[tuple[str, ...], list[ReportItem]] = {}
    for item in items:
        groups.setdefault((item.status, *item.lines), []).append(item)
    alike = list(groups.values())
    rest: dict[tuple[str, ...], list[ReportItem]] = {}
    for item in (_abridged(item) for group in alike[MAX_ITEMS:] for item in group):
        rest.setdefault((item.status, *item.lines), []).append(item)
    return [merge(group) for group in (*alike[:MAX_ITEMS], *rest.values())]


def merge(group: list[ReportItem]) -> ReportItem:
    """Return one item for several that have the same status and lines."""
    if len(group) == 1:
        return group[0]
    names = first_of([item.name for item in group], MAX_NAMES)
    has_same_advice = all(item.advice == group[0].advice for item in group)
    name = guests_and_hosts(len(group), sum(item.place == "host" for item in group))
    first = replace(group[0], name=name, place="", path="")
    if first.record is None:
        return replace(first if has_same_advice else first.with_advice(Advice()), lines=[names, *first.lines])
    record = first.record if has_same_advice else first.record.replacing(action=SEE_FULL_REPORT)
    return first.with_record(record.adding(note=f"applies to {names}"))


def _abridged(item: ReportItem) -> ReportItem:
    """Return an item with only its suspected update and the fact of a data loss, so that many become equal."""
    if item.record is None:
        lines = [*filter(None, [item.suspect]), "The full report has the details."]
        return replace(item, lines=lines).with_advice(Advice())
    loss = "rollbacks discarded recent changes; the full report lists the periods" if item.has_data_loss else None
    if data_loss.UNCERTAIN in item.record.values("data_loss"):
        loss = data_loss.UNCERTAIN
    cause = item.record.values("cause")[:1]
    return item.with_record(result_record.of(item.status, cause=cause, data_loss=loss, action=SEE_FULL_REPORT))
