"""The two promises of a night, judged by the simulator's truth and by the mails; no record of the product is read.

1. A guest that worked in the evening works in the morning, or the report's subject or attention part names it.
2. A sound guest has its updates in the morning, and neither that part of the report nor a mail names it as a problem.

A guest is sound unless an update is harmful to it, or a fault has cut off its dpkg. No other fault lasts longer than
ten minutes, except those that ``Morning._excuse`` names.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from nanny_ops.control.notifications.message import Message
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import Harm, Inside
from tests.fakes.night.health import RESOLVER
from tests.fakes.night.scenario import THIN

#: The failures that the careful defaults allow among six guests, once the canary has passed.
BUDGET = 1


class Verdict(StrEnum):
    """What the judge can find about a guest; the value is the name of its figure."""

    #: It worked in the evening and does not now, and the report neither names it first nor asks for attention to it.
    DOWN_UNTOLD = "1: down, and the report is silent"
    #: It is sound, and lacks an update.
    NOT_UPDATED = "2: sound, and not updated"
    #: It is sound, and the report or a mail names it as a problem.
    FALSE_ALARM = "2: sound, and named as a problem"
    #: dpkg had stopped in it, and the next night has not installed the other updates.
    STAYS_BEHIND = "behind after dpkg and the next night"

    # These break no promise.
    DOWN_BESIDE_SNAPSHOT = "down, and a rollback would save it"
    DOWN = "down for another reason"
    DISK_LOST = "without its disk"
    HALTED = "excused by a rightful halt"
    NO_WAY_BACK = "excused by a full pool"
    NO_RESOLVER = "excused by a lost name server"
    SPARED = "spared only a truly harmful version"
    STILL_SEARCHED = "harmed, behind after the next night"
    NEEDLESS_SNAPSHOT = "needless snapshots"


PROMISE_1 = (Verdict.DOWN_UNTOLD,)
PROMISE_2 = (Verdict.NOT_UPDATED, Verdict.FALSE_ALARM)
BROKEN = (*PROMISE_1, *PROMISE_2, Verdict.STAYS_BEHIND)


@dataclass(frozen=True)
class Finding:
    """A verdict on a guest in the first or second morning."""

    night: int
    verdict: Verdict
    guest: str
    detail: str = ""

    def __str__(self) -> str:
        return f"night {self.night}: {self.guest}: {self.verdict} {f'({self.detail})' if self.detail else ''}".strip()


@dataclass(frozen=True)
class Evening:
    """The truth before a night, by the names of guests."""

    at: float
    working: set[str]
    #: Those that an update or a fault had damaged in an earlier night.
    damaged: set[str]
    mails: int


def trouble_of(cluster: NightCluster, guest: Inside) -> str:
    """Return why a guest does not work; empty if it does."""
    if not cluster.has_disk(guest):
        return "it has no disk"
    if guest.started_at is None:
        return "it is stopped"
    if not guest.serves:
        return "it does not serve"
    return f"it is locked ({guest.entry.lock})" if guest.entry.lock else ""


def is_damaged(guest: Inside) -> bool:
    return guest.has_met_harm or guest.was_cut_off


def evening(cluster: NightCluster, mails: list[Message]) -> Evening:
    guests = cluster.guests.values()
    working = {guest.name for guest in guests if not trouble_of(cluster, guest)}
    return Evening(cluster.stage.seconds(), working, {guest.name for guest in guests if is_damaged(guest)}, len(mails))


@dataclass
class Morning:
    """The truth after a night, and the mails of that night."""

    night: int
    cluster: NightCluster
    before: Evening
    mails: list[Message]
    #: The nodes whose thin pool was short of metadata until the morning.
    short_pools: set[str]

    def findings(self) -> Iterator[Finding]:
        for guest in self.cluster.guests.values():
            for verdict, detail in (*self._promise_1(guest), *self._promise_2(guest), *self._aftermath(guest)):
                yield Finding(self.night, verdict, guest.name, detail)

    def _promise_1(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        trouble = trouble_of(self.cluster, guest)
        if not trouble or guest.name not in self.before.working:
            return
        report = self._report()
        if report is None or not (_names(report.title, guest) or self._needs_attention(report, guest)):
            yield Verdict.DOWN_UNTOLD, trouble if report else f"{trouble}; no report has come"
        if not self.cluster.has_disk(guest):
            yield Verdict.DISK_LOST, trouble
        elif self._rollback_would_save(guest):
            yield Verdict.DOWN_BESIDE_SNAPSHOT, trouble
        else:
            yield Verdict.DOWN, trouble

    def _promise_2(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if guest.harm or guest.was_cut_off or guest.name not in self.before.working:
            return
        if excuse := self._excuse(guest):
            yield excuse, ""
            return
        if lacking := self._lacking(guest):
            # Where a halt would be right, it is also right to go on without a version that is only suspected.
            yield Verdict.HALTED if self._may_halt() else Verdict.NOT_UPDATED, ", ".join(lacking)
        elif guest.pending():
            yield Verdict.SPARED, ", ".join(guest.pending())
        if alarm := self._alarm(guest):
            yield Verdict.FALSE_ALARM, alarm

    def _aftermath(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if self.night == 1:
            needless = [name for name, snapshot in guest.snapshots.items() if not snapshot.is_used]
            yield from ((Verdict.NEEDLESS_SNAPSHOT, name) for name in needless)
            return
        lacking = self._lacking(guest)
        if lacking and guest.name in self.before.damaged and not self._excuse(guest):
            is_promised = guest.harm is Harm.DPKG_STOPS and not guest.was_cut_off and guest.name in self.before.working
            yield Verdict.STAYS_BEHIND if is_promised else Verdict.STILL_SEARCHED, ", ".join(lacking)

    def _excuse(self, guest: Inside) -> Verdict | None:
        """Return why no patcher with these defaults could have updated a guest in this night."""
        resolver = self.cluster.named(RESOLVER)
        is_beyond_help = RESOLVER not in self.before.working or not self._rollback_would_save(resolver)
        if guest is not resolver and not resolver.serves and is_damaged(resolver) and is_beyond_help:
            return Verdict.NO_RESOLVER
        if not guest.pending() or (guest.changed_at is not None and guest.changed_at >= self.before.at):
            return None
        if self._is_on_short_pool(guest):
            return Verdict.NO_WAY_BACK
        return Verdict.HALTED if self._may_halt() else None

    def _may_halt(self) -> bool:
        """Return whether the canary, which is the first to be changed, or more than the budget have truly broken."""
        changed = [guest for guest in self.cluster.guests.values() if (guest.changed_at or 0) > self.before.at]
        changed.sort(key=lambda guest: guest.changed_at or 0)
        broken = [guest for guest in changed if (guest.damaged_at or 0) > self.before.at]
        return bool(broken) and (broken[0] is changed[0] or len(broken) > BUDGET)

    def _lacking(self, guest: Inside) -> list[str]:
        """Return the updates that a guest lacks, except those that have truly harmed a guest."""
        harmful = {other.harmful for other in self.cluster.guests.values() if other.has_met_harm}
        return [name for name in guest.pending() if name not in harmful]

    def _is_on_short_pool(self, guest: Inside) -> bool:
        return self.cluster.storage_of(guest).name == THIN and guest.entry.node in self.short_pools

    def _rollback_would_save(self, guest: Inside) -> bool:
        if not guest.harm or not guest.suffers(guest.harm, guest.disk.versions) or self._is_on_short_pool(guest):
            return False
        return any(not guest.suffers(guest.harm, snapshot.disk.versions) for snapshot in guest.snapshots.values())

    def _report(self) -> Message | None:
        return next((mail for mail in reversed(self.mails) if mail.type == "digest"), None)

    def _needs_attention(self, report: Message, guest: Inside) -> str:
        """Return the item of a report's part "Needs attention" that is about a guest."""
        part = next((block for block in report.body.split("\n\n") if block.startswith("NEEDS ATTENTION")), "")
        heads = [line for line in part.splitlines() if line.startswith("- ")]
        return next((head for head in heads if _names(head, guest)), "")

    def _alarm(self, guest: Inside) -> str:
        for mail in self.mails:
            if mail.type == "digest":
                if item := self._needs_attention(mail, guest):
                    return f"report {item}"
            elif mail.severity in ("warning", "failure"):
                # A mail about several events has a paragraph for each, which begins with its title.
                paragraphs = mail.body.split("\n\n") if "\n\n" in mail.body else []
                for title in (mail.title, *(paragraph.partition("\n")[0] for paragraph in paragraphs)):
                    if _names(title, guest):
                        return f"mail {title}"
        return ""


def _names(text: str, guest: Inside) -> bool:
    return re.search(rf"(?<![\w-]){guest.name}(?![\w-])", text) is not None
