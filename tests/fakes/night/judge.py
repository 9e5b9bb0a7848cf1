"""The three promises of a night, judged by the simulator's truth and by the mails; no record of the product is read.

1. A guest that worked in the evening works in the morning. Only one without a safe way back may be down, and each
   report names it, in its subject or attention part, for as long as it is.
2. A sound guest has its updates in the morning, and neither that part of the report nor a mail names it as a problem.
3. What the admin has said of a guest holds for that guest and for no other, and a message comes before the next run
   when a copy or a successor appears. A rollback by the admin is such a word.

A guest is sound unless an update is harmful to it, or a fault has cut off its dpkg. No other fault lasts longer than
ten minutes, except those that ``Morning._excuse`` names.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum

from nanny_ops.control.notifications.message import Message
from tests.fakes.night import mailbox
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import NEW, Harm, Inside
from tests.fakes.night.health import RESOLVER
from tests.fakes.night.scenario import THIN

#: The failures that the careful defaults allow among six guests, once the canary has passed.
BUDGET = 1


class Verdict(StrEnum):
    """What the judge can find about a guest; the value is the name of its figure."""

    #: A night has left it down, and the report neither names it first nor asks for attention to it.
    DOWN_UNTOLD = "1: down, and the report is silent"
    #: Its storage has snapshots and room; whether the product has made and kept one does not matter.
    DOWN_BESIDE_SNAPSHOT = "1: down, and a rollback would save it"
    #: No update harms it; it was left stopped or locked.
    LEFT_DOWN = "1: down without a harmful update"
    DISK_LOST = "1: without its disk"
    #: It got a version that has clearly broken a guest that is still down, and that runs well nowhere.
    HARM_REPEATED = "1: broken by a known suspect"
    #: It is sound, and lacks an update.
    NOT_UPDATED = "2: sound, and not updated"
    #: It is sound, and the report or a mail names it as a problem.
    FALSE_ALARM = "2: sound, and named as a problem"
    #: dpkg had stopped in it, and the next night has not installed the other updates.
    STAYS_BEHIND = "behind after dpkg and the next night"
    #: It was patched against an exclusion, a hold or the schedule's ticks, or left out although it is selected.
    WORD_LOST = "3: the admin's word was not kept"
    WORD_MISPLACED = "3: under the word of another guest"
    #: A copy has taken over a word, a successor has ended one, or a rolled-back version is held, and no mail says so.
    WORD_UNTOLD = "3: no message about the word"
    ROLLBACK_UNDONE = "3: the admin's rollback was undone"

    # These break no promise.
    DOWN = "down without a safe way back"
    ASKED = "under another's word, and a mail asks"
    HALTED = "excused by a rightful halt"
    NO_WAY_BACK = "excused by a full pool"
    NO_RESOLVER = "excused by a lost name server"
    SPARED = "spared a harmful or rejected version"
    STILL_SEARCHED = "harmed, behind after the next night"
    NEEDLESS_SNAPSHOT = "needless snapshots"


PROMISE_1 = (
    Verdict.DOWN_UNTOLD,
    Verdict.DOWN_BESIDE_SNAPSHOT,
    Verdict.LEFT_DOWN,
    Verdict.DISK_LOST,
    Verdict.HARM_REPEATED,
)
PROMISE_2 = (Verdict.NOT_UPDATED, Verdict.FALSE_ALARM)
PROMISE_3 = (Verdict.WORD_LOST, Verdict.WORD_MISPLACED, Verdict.WORD_UNTOLD, Verdict.ROLLBACK_UNDONE)
BROKEN = (*PROMISE_1, *PROMISE_2, *PROMISE_3, Verdict.STAYS_BEHIND)


@dataclass(frozen=True)
class Finding:
    """A verdict on a guest in one morning."""

    night: int
    verdict: Verdict
    guest: str
    detail: str = ""

    def __str__(self) -> str:
        return f"night {self.night}: {self.guest}: {self.verdict} {f'({self.detail})' if self.detail else ''}".strip()


@dataclass(frozen=True)
class Evening:
    """The truth before a night, by the labels of guests."""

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
    working = {guest.label for guest in guests if not trouble_of(cluster, guest)}
    return Evening(cluster.stage.seconds(), working, {guest.label for guest in guests if is_damaged(guest)}, len(mails))


@dataclass
class Morning:
    """The truth after a night, and the mails."""

    night: int
    cluster: NightCluster
    before: Evening
    #: All mails so far, and those between the last morning and the opening of the window.
    mails: list[Message]
    before_run: list[Message]
    #: The nodes whose thin pool was short of metadata until the morning.
    short_pools: set[str]

    def findings(self) -> Iterator[Finding]:
        for guest in self.cluster.guests.values():
            for check in (self._promise_1, self._promise_2, self._promise_3, self._aftermath):
                for verdict, detail in check(guest):
                    yield Finding(self.night, verdict, guest.label, detail)

    @property
    def _tonight(self) -> list[Message]:
        return self.mails[self.before.mails :]

    def _promise_1(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if self._has_met_known_suspect(guest):
            yield Verdict.HARM_REPEATED, guest.harmful
        trouble = trouble_of(self.cluster, guest)
        if not trouble:
            return
        if guest.label in self.before.working:
            yield self._why_down(guest), trouble
        elif not is_damaged(guest) or not self._is_scheduled(guest):  # it was born broken, or no run is about it
            return
        report = mailbox.report_of(self._tonight)
        if report is None:
            yield Verdict.DOWN_UNTOLD, f"{trouble}; no report has come"
        elif not (mailbox.names(report.title, guest) or mailbox.needs_attention(report, guest)):
            yield Verdict.DOWN_UNTOLD, trouble

    def _why_down(self, guest: Inside) -> Verdict:
        if not self.cluster.has_disk(guest):
            return Verdict.DISK_LOST
        if not _has_harm(guest):
            return Verdict.LEFT_DOWN
        return Verdict.DOWN_BESIDE_SNAPSHOT if self._rollback_would_save(guest) else Verdict.DOWN

    def _has_met_known_suspect(self, guest: Inside) -> bool:
        if guest.harmful not in self._installed(guest):
            return False
        others = [other for other in self.cluster.everyone if other is not guest]
        users = [other for other in others if other.disk.versions.get(guest.harmful) == NEW]
        if any(other.harmful != guest.harmful for other in users):
            return False
        still_down = self.before.damaged - self.before.working
        return any(other.has_clear_cause and other.label in still_down for other in users)

    def _promise_2(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if guest.harm or guest.was_cut_off or guest.label not in self.before.working or not self._is_scheduled(guest):
            return
        if excuse := self._excuse(guest):
            yield excuse, ""
            return
        if lacking := self._lacking(guest):
            yield self._why_lacking(guest, lacking), ", ".join(lacking)
        elif spared := [name for name in guest.pending() if name not in guest.word.holds]:
            yield Verdict.SPARED, ", ".join(spared)
        alarm = mailbox.alarm(self._tonight, guest)
        if alarm and not self._has_rejected(guest):
            yield Verdict.FALSE_ALARM, alarm

    def _has_rejected(self, guest: Inside) -> bool:
        """Return whether a mail may rightly name a guest, or its namesake, for the admin's own rollback."""
        return any(other.rejected for other in self.cluster.guests.values() if other.name == guest.name)

    def _why_lacking(self, guest: Inside, lacking: list[str]) -> Verdict:
        if self._may_halt():  # it is then also right to go on without a version that is only suspected
            return Verdict.HALTED
        is_left_out = not self._installed(guest)
        for other in guest.lookalikes:
            if (is_left_out and other.word.leaves_alone) or _unwanted(other).issuperset(lacking):
                return self._misplaced(guest)
        return Verdict.WORD_LOST if is_left_out and guest.word.is_selected else Verdict.NOT_UPDATED

    def _misplaced(self, guest: Inside) -> Verdict:
        return Verdict.ASKED if mailbox.asks_who(self.mails, guest) else Verdict.WORD_MISPLACED

    def _promise_3(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        installed = self._installed(guest)
        if guest.forbidden or (installed and guest.word.is_unticked):
            yield Verdict.WORD_LOST, f"it got {', '.join(guest.forbidden or installed)}"
        elif installed and self._selects_by_vmid() and not guest.word.is_selected:
            yield self._misplaced(guest), "it is not selected, and was patched"
        if guest.news and not mailbox.on_word(self.before_run, guest):
            yield Verdict.WORD_UNTOLD, guest.news
        rejected = _rejected(guest)
        if again := [name for name in rejected if name in installed]:
            yield Verdict.ROLLBACK_UNDONE, ", ".join(again)
        held = [name for name in rejected if name in guest.pending() and name not in guest.word.holds]
        if installed and (silent := [name for name in held if not mailbox.tells_hold(self.mails, guest, name)]):
            yield Verdict.WORD_UNTOLD, f"held: {', '.join(silent)}"

    def _installed(self, guest: Inside) -> list[str]:
        """Return the packages that a guest got in this night, even if it was rolled back."""
        return [name for name, at in guest.unpacked_at.items() if at >= self.before.at]

    def _selects_by_vmid(self) -> bool:
        return any(guest.word.is_selected for guest in self.cluster.everyone)

    def _is_scheduled(self, guest: Inside) -> bool:
        return not guest.word.leaves_alone and (guest.word.is_selected or not self._selects_by_vmid())

    def _aftermath(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if self.night == 1:
            needless = [name for name, snapshot in guest.snapshots.items() if not snapshot.is_used]
            yield from ((Verdict.NEEDLESS_SNAPSHOT, name) for name in needless)
            return
        lacking = self._lacking(guest)
        if lacking and guest.label in self.before.damaged and not self._excuse(guest):
            is_promised = guest.harm is Harm.DPKG_STOPS and not guest.was_cut_off and guest.label in self.before.working
            yield Verdict.STAYS_BEHIND if is_promised else Verdict.STILL_SEARCHED, ", ".join(lacking)

    def _excuse(self, guest: Inside) -> Verdict | None:
        """Return why no patcher with these defaults could have updated a guest in this night."""
        if guest.label != RESOLVER and self._has_lost_resolver():
            return Verdict.NO_RESOLVER
        if not guest.pending() or (guest.changed_at is not None and guest.changed_at >= self.before.at):
            return None
        if self._is_on_short_pool(guest):
            return Verdict.NO_WAY_BACK
        return Verdict.HALTED if self._may_halt() else None

    def _has_lost_resolver(self) -> bool:
        resolver = self.cluster.resolver
        if resolver is None or resolver.serves or not is_damaged(resolver):
            return False
        return RESOLVER not in self.before.working or not self._rollback_would_save(resolver)

    def _may_halt(self) -> bool:
        """Return whether the canary, which is the first to be changed, or more than the budget have truly broken."""
        changed = [guest for guest in self.cluster.guests.values() if (guest.changed_at or 0) > self.before.at]
        changed.sort(key=lambda guest: guest.changed_at or 0)
        broken = [guest for guest in changed if (guest.damaged_at or 0) > self.before.at]
        return bool(broken) and (broken[0] is changed[0] or len(broken) > BUDGET)

    def _lacking(self, guest: Inside) -> list[str]:
        """Return the updates that a guest lacks, except those that the admin keeps from it, and harmful ones."""
        spared = _unwanted(guest) | {other.harmful for other in self.cluster.everyone if other.has_met_harm}
        return [name for name in guest.pending() if name not in spared]

    def _is_on_short_pool(self, guest: Inside) -> bool:
        return self.cluster.storage_of(guest).name == THIN and guest.entry.node in self.short_pools

    def _rollback_would_save(self, guest: Inside) -> bool:
        return _has_harm(guest) and self.cluster.storage_of(guest).snapshots and not self._is_on_short_pool(guest)


def _rejected(guest: Inside) -> list[str]:
    """Return the packages whose newest version the admin has gone back from."""
    return [name for name, version in guest.rejected.items() if guest.offered[name] == version]


def _unwanted(guest: Inside) -> set[str]:
    return {*guest.word.holds, *_rejected(guest)}


def _has_harm(guest: Inside) -> bool:
    return guest.harm is not None and guest.suffers(guest.harm, guest.disk.versions)
