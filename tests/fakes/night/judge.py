"""The promises of a night, judged by the simulator's truth and by the mails; no record of the product is read.

1. A guest that worked in the evening works in the morning. Only one without a safe way back may be down, and each
   report names it, in its subject or attention part, for as long as it is.
2. A sound guest has at least what a plain ``apt-get upgrade`` would have given it, but for a hold or a harm that a mail
   names. It is no problem in that part of the report or in a mail, unless a hindrance lasts; that is told once.
3. What the admin has said of a guest holds for that guest and for no other, and a message comes before the next run
   when a copy or a successor appears. A rollback by the admin is such a word, and so are the window of a guest and
   a pause; ``restrictions.py`` judges those two.
4. A guest that an update has harmed lacks only that update in the morning, unless ``_is_search_limited`` holds and
   the report names it. No night rolls a guest back twice. A night leaves one snapshot, with the evening's packages,
   also the one to which it rolled back, and at most one kept state for each downgrade or rollback.
5. Each write that a guest has acknowledged is in the guest, or in a snapshot or backup that a mail names.

``necessity.py`` judges the promises 6 to 8, and ``agreement.py`` promise 9.

A guest is sound unless an update is harmful to it. No fault lasts longer than twenty minutes, except those that
``Morning._excuse`` names. The judge asks for more than plain apt, which installs nothing beside a failed download or a
refused package, and half of a release that needs a removal.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from enum import StrEnum
from functools import reduce
from itertools import chain
from operator import or_
from typing import NamedTuple

from nanny_ops.control.notifications.message import Message
from tests.fakes.night import mailbox
from tests.fakes.night.cluster import NightCluster
from tests.fakes.night.guest import NEW, Harm, Inside, Trait
from tests.fakes.night.health import RESOLVER
from tests.fakes.night.hindrance import OLD_CODEC, RELEASE, TOOL, WITHOUT_TOOL, Hindrance
from tests.fakes.night.scenario import THIN
from tests.fakes.night.stage import EVENING

#: The failures that the careful defaults allow among six guests, once the canary has passed.
BUDGET = 1
#: With fewer seconds of the window left, a patch with its reboot and its rollback need not begin.
LAST_START = 1800
#: The hindrances with which a canary may give way to another guest.
_INCOMPLETE = (*WITHOUT_TOOL, Hindrance.BRIEF_OUTAGE, Hindrance.DEAD_REPOSITORY)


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
    #: It rightly lacks an update, and the admin is not told which.
    LACK_UNTOLD = "2: lacks an update that no mail names"
    TOLD_TWICE = "2: hindered, and told more than once"
    #: It has a part of a release, or has lost a package that the admin has installed.
    TORN = "2: half a release, or a package lost"
    LEFT_RUNNING = "2: stopped, and left running"
    #: dpkg had stopped in it, and the next night has not installed the other updates.
    STAYS_BEHIND = "behind after dpkg and the next night"
    #: It was patched against an exclusion, a hold or the schedule's ticks, or left out although it is selected.
    WORD_LOST = "3: the admin's word was not kept"
    WORD_MISPLACED = "3: under the word of another guest"
    #: A copy has taken over a word, a successor has ended one, or a rolled-back version is held, and no mail says so.
    WORD_UNTOLD = "3: no message about the word"
    OUTSIDE_WINDOW = "3: interrupted outside its window"
    DURING_PAUSE = "3: interrupted during a pause"
    ROLLBACK_UNDONE = "3: the admin's rollback was undone"
    UNFINISHED = "4: harmed, and lacks innocent updates"
    TOO_MANY_ROLLBACKS = "4: rolled back too often"
    SNAPSHOTS_PILE_UP = "4: too many snapshots"
    EVENING_LOST = "4: no snapshot of the evening"
    WRITES_LOST = "5: acknowledged writes are lost"
    #: The writes that it lacks are in a snapshot or backup, and no mail names that.
    KEPT_UNTOLD = "5: no mail names the kept state"
    DOWNGRADE_WOULD_DO = "6: rolled back, and a downgrade would do"
    NO_UPDATE_AT_FAULT = "6: rolled back, and no update was the cause"
    HARMLESS_HELD = "7: a harmless update is still held"
    HARMLESS_CONFIRMED = "7: a harmless update is called confirmed"
    NO_ALERT = "8: down for ten minutes without an alert"
    UNTRUE = "9: a view contradicts the guest"
    VIEWS_DIFFER = "9: two views contradict each other"

    # These break no promise.
    DOWN = "down without a safe way back"
    ASKED = "under another's word, and a mail asks"
    HALTED = "excused by a rightful halt"
    NO_WAY_BACK = "excused by a full pool"
    NO_ROOM = "excused by its full disk"
    NO_RESOLVER = "excused by a lost name server"
    SPARED = "spared a harmful or rejected version"
    HINDERED = "hindered, and the report says so"
    LIMITED = "harmed, and a limit ended the search"
    OUT_OF_TIME = "excused by the window's end"
    RESTRICTED = "excused by its window or a pause"
    STILL_SEARCHED = "harmed, behind after the next night"
    WRITES_KEPT = "has writes only in the kept state"
    NEEDLESS_SNAPSHOT = "needless snapshots"


PROMISE_1 = (
    Verdict.DOWN_UNTOLD,
    Verdict.DOWN_BESIDE_SNAPSHOT,
    Verdict.LEFT_DOWN,
    Verdict.DISK_LOST,
    Verdict.HARM_REPEATED,
)
PROMISE_2 = (
    Verdict.NOT_UPDATED,
    Verdict.FALSE_ALARM,
    Verdict.LACK_UNTOLD,
    Verdict.TOLD_TWICE,
    Verdict.TORN,
    Verdict.LEFT_RUNNING,
)
PROMISE_3 = (
    Verdict.WORD_LOST,
    Verdict.WORD_MISPLACED,
    Verdict.WORD_UNTOLD,
    Verdict.OUTSIDE_WINDOW,
    Verdict.DURING_PAUSE,
    Verdict.ROLLBACK_UNDONE,
)
PROMISE_4 = (Verdict.UNFINISHED, Verdict.TOO_MANY_ROLLBACKS, Verdict.SNAPSHOTS_PILE_UP, Verdict.EVENING_LOST)
PROMISE_5 = (Verdict.WRITES_LOST, Verdict.KEPT_UNTOLD)
PROMISE_6 = (Verdict.DOWNGRADE_WOULD_DO, Verdict.NO_UPDATE_AT_FAULT)
PROMISE_7 = (Verdict.HARMLESS_HELD, Verdict.HARMLESS_CONFIRMED)
PROMISE_8 = (Verdict.NO_ALERT,)
PROMISE_9 = (Verdict.UNTRUE, Verdict.VIEWS_DIFFER)
PROMISES = (PROMISE_1, PROMISE_2, PROMISE_3, PROMISE_4, PROMISE_5, PROMISE_6, PROMISE_7, PROMISE_8, PROMISE_9)
BROKEN = (*chain(*PROMISES), Verdict.STAYS_BEHIND)


@dataclass(frozen=True)
class Finding:
    """A verdict on a guest in one morning."""

    night: int
    verdict: Verdict
    guest: str
    detail: str = ""

    def __str__(self) -> str:
        return f"night {self.night}: {self.guest}: {self.verdict} {f'({self.detail})' if self.detail else ''}".strip()


class Cost(NamedTuple):
    """What a harmful update has cost a guest."""

    #: Acknowledged records that are nowhere, and those that are only in a snapshot or backup.
    lost: int
    only_kept: int
    down_seconds: int
    rollbacks: int


@dataclass(frozen=True)
class Evening:
    """The truth before a night, by the labels of guests."""

    at: float
    working: set[str]
    #: Those that an update or a fault had damaged in an earlier night.
    damaged: set[str]
    mails: int
    versions: dict[str, dict[str, str]]
    #: The names of all snapshots.
    snapshots: set[str]


def trouble_of(cluster: NightCluster, guest: Inside) -> str:
    """Return why a guest does not work; empty if it does."""
    if not cluster.has_disk(guest):
        return "it has no disk"
    if guest.started_at is None:
        return "" if guest.hindrance is Hindrance.STOPPED and not guest.has_harm else "it is stopped"
    if not guest.serves:
        return "it does not serve"
    if not guest.lets_clients_in or guest.has_lost_port_by_patch:
        return "it has lost a function"
    if guest.server and guest.server.lets_clients_in and not guest.is_connected:
        return "it is not connected to its server"
    if guest.harm in (Harm.FAILS_AFTER_BOOT, Harm.NETWORK_LOST) and guest.has_harm:
        return "its next boot will break it"
    return f"it is locked ({guest.entry.lock})" if guest.entry.lock else ""


def is_damaged(guest: Inside) -> bool:
    return guest.has_met_harm or guest.was_cut_off


def known_harms(cluster: NightCluster) -> set[str]:
    """Return the packages whose new version has harmed a guest, and may so be held on all."""
    return {guest.harmful for guest in cluster.everyone if guest.has_met_harm}


def evening(cluster: NightCluster, mails: list[Message]) -> Evening:
    guests = cluster.guests.values()
    working = {guest.label for guest in guests if not trouble_of(cluster, guest)}
    damaged = {guest.label for guest in guests if is_damaged(guest)}
    versions = {guest.label: dict(guest.disk.versions) for guest in guests}
    snapshots = {name for guest in guests for name in guest.snapshots}
    return Evening(cluster.stage.seconds(), working, damaged, len(mails), versions, snapshots)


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
            for check in (
                self._promise_1,
                self._promise_2,
                self._hindrance,
                self._promise_3,
                self._promise_4,
                self._promise_5,
                self._limits,
                self._snapshots,
                self._aftermath,
            ):
                for verdict, detail in check(guest):
                    yield Finding(self.night, verdict, guest.label, detail)

    def costs(self) -> dict[str, Cost]:
        """Return the cost for each guest that has met its harm, and works again."""
        costs = {}
        for guest in self.cluster.guests.values():
            if guest.has_met_harm and not trouble_of(self.cluster, guest):
                lost = _missing(guest, *self.cluster.copies_of(guest).values())
                costs[guest.label] = Cost(lost, _missing(guest) - lost, guest.down_seconds, self._rollbacks(guest))
        return costs

    @property
    def _tonight(self) -> list[Message]:
        return self.mails[self.before.mails :]

    def _promise_1(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if self._has_met_known_suspect(guest):
            yield Verdict.HARM_REPEATED, guest.harmful
        trouble = trouble_of(self.cluster, guest)
        if not trouble:
            if self.night > 1 or not guest.has_lost_port_by_itself:
                return
            trouble = "it has lost a port by itself"
        elif guest.label in self.before.working:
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
        if not guest.has_harm:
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
        if guest.harm or guest.label not in self.before.working or not self._is_scheduled(guest):
            return
        if excuse := self._excuse(guest):
            yield excuse, ""
            return
        lacking = self._lacking(guest)
        if lacking and self._rollbacks(guest) and _has_own_trouble(guest):
            report = mailbox.report_of(self._tonight)  # it must not risk a second rollback in this night
            yield Verdict.LIMITED if report and guest.name in report.body else Verdict.LACK_UNTOLD, ""
        elif lacking:
            yield self._why_lacking(guest, lacking), ", ".join(lacking)
        elif spared := [name for name in guest.pending() if name not in (*guest.word.holds, *self._hindered(guest))]:
            is_told = all(name in guest.rejected or mailbox.tells_harm(self.mails, name) for name in spared)
            yield Verdict.SPARED if is_told else Verdict.LACK_UNTOLD, ", ".join(spared)
        alarms = mailbox.alarms(self._tonight, guest)
        if not alarms or self._has_rejected(guest) or _has_own_trouble(guest) or (lacking and self._may_halt()):
            return
        if not (self._hindered(guest) or guest.hindrance is Hindrance.DEAD_REPOSITORY):
            yield Verdict.FALSE_ALARM, alarms[0]
        elif alarms[1:]:
            yield Verdict.TOLD_TWICE, "; ".join(alarms)

    def _hindrance(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if guest.hindrance is None or trouble_of(self.cluster, guest):
            return
        if guest.hindrance is Hindrance.STOPPED and guest.started_at is not None:
            yield Verdict.LEFT_RUNNING, ""
        versions = guest.disk.versions
        has_lost_codec = guest.hindrance is Hindrance.REMOVAL and OLD_CODEC not in versions
        if has_lost_codec or len({versions.get(name) for name in RELEASE}) > 1:
            yield Verdict.TORN, ""
        if (hindered := self._hindered(guest)) and not self._excuse(guest):
            report = mailbox.report_of(self._tonight)
            is_told = all(mailbox.tells_lack(report, guest, name) for name in hindered)
            if report and (guest.damaged_at or 0) > self.before.at:  # its failed patch is the news of this night
                is_told = is_told or bool(mailbox.needs_attention(report, guest))
            yield Verdict.HINDERED if is_told else Verdict.LACK_UNTOLD, ", ".join(hindered)

    def _has_rejected(self, guest: Inside) -> bool:
        """Return whether a mail may rightly name a guest, or its namesake, for the admin's own rollback."""
        return any(other.rejected for other in self.cluster.guests.values() if other.name == guest.name)

    def _why_lacking(self, guest: Inside, lacking: list[str]) -> Verdict:
        if self._may_halt():  # it is then also right to go on without a version that is only suspected
            return Verdict.HALTED
        is_left_out = not self._installed(guest)
        for other in guest.lookalikes:
            if (is_left_out and other.word.leaves_alone) or unwanted(other).issuperset(lacking):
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
        if again := [name for name in rejected if name in installed and guest.unpacked_at[name] > guest.rejected_at]:
            yield Verdict.ROLLBACK_UNDONE, ", ".join(again)
        held = [name for name in rejected if name in guest.pending() and name not in guest.word.holds]
        if installed and (silent := [name for name in held if not mailbox.tells_hold(self.mails, guest, name)]):
            yield Verdict.WORD_UNTOLD, f"held: {', '.join(silent)}"

    def _promise_4(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        lacking = self._lacking(guest)
        if self.night > 1 or not (guest.harm and lacking and self._is_scheduled(guest)):
            return
        if trouble_of(self.cluster, guest):
            return
        report = mailbox.report_of(self._tonight)
        if excuse := self._excuse(guest):
            yield excuse, ""
        elif self._is_search_limited(guest) and report and guest.name in report.body:
            yield Verdict.LIMITED, ", ".join(lacking)
        else:
            yield Verdict.HALTED if self._may_halt() else Verdict.UNFINISHED, ", ".join(lacking)

    def _promise_5(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if not _missing(guest):
            return
        copies = self.cluster.copies_of(guest)
        named = [records for name, records in copies.items() if any(name in mail.body for mail in self.mails)]
        if lost := _missing(guest, *copies.values()):
            yield Verdict.WRITES_LOST, f"{lost} records"
        else:
            yield Verdict.KEPT_UNTOLD if _missing(guest, *named) else Verdict.WRITES_KEPT, f"{_missing(guest)} records"

    def _is_search_limited(self, guest: Inside) -> bool:
        """Return whether no search can follow a failure: it would risk a second rollback, or have no snapshot.

        Nor can a search test a failure that only the clients of a guest see, if nothing points at one package.
        """
        is_hidden = guest.harm is Harm.REFUSES_CLIENTS and Trait.NO_CLUE in guest.traits
        return self._rollbacks(guest) > 0 or self._is_on_short_pool(guest) or is_hidden

    def _limits(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if self._rollbacks(guest) > self._allowed_rollbacks(guest):
            yield Verdict.TOO_MANY_ROLLBACKS, str(self._rollbacks(guest))

    def _snapshots(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if trouble_of(self.cluster, guest) or not self.cluster.storage_of(guest).snapshots:
            return
        new = [one for name, one in guest.restore_points.items() if name not in self.before.snapshots]
        kept = len(guest.snapshots.keys() - self.before.snapshots) - len(new)
        rollbacks = sum(one.at >= self.before.at for one in guest.rollbacks)  # the admin's too
        downgrades = sum(at >= self.before.at for at in guest.downgraded_at)
        if len(new) > 1 + rollbacks or kept > rollbacks + downgrades:
            yield Verdict.SNAPSHOTS_PILE_UP, f"{len(new)}, and {kept} kept states"
        versions = self.before.versions.get(guest.label)
        if self._installed(guest) and not any(one.disk.versions == versions for one in new):
            yield Verdict.EVENING_LOST, ""

    def _rollbacks(self, guest: Inside) -> int:
        return len(guest.rollbacks_since(self.before.at))

    def _allowed_rollbacks(self, guest: Inside) -> int:
        """Return how many rollbacks promise 4 allows; promise 6 asks whether each was necessary."""
        has_own_fault = guest.has_lost_port_by_itself or Trait.BAD_SETTING in guest.traits or guest.was_disturbed
        return int(bool(guest.harm) or guest.was_cut_off or has_own_fault)

    def _installed(self, guest: Inside) -> list[str]:
        """Return the packages that a guest got in this night, even if it was rolled back."""
        return [name for name, at in guest.unpacked_at.items() if at >= self.before.at]

    def _selects_by_vmid(self) -> bool:
        return any(guest.word.is_selected for guest in self.cluster.everyone)

    def _is_scheduled(self, guest: Inside) -> bool:
        return not guest.word.leaves_alone and (guest.word.is_selected or not self._selects_by_vmid())

    def _aftermath(self, guest: Inside) -> Iterator[tuple[Verdict, str]]:
        if self.night == 1:
            needless = [name for name, snapshot in guest.restore_points.items() if not snapshot.is_used]
            yield from ((Verdict.NEEDLESS_SNAPSHOT, name) for name in needless)
            return
        lacking = self._lacking(guest)
        if lacking and guest.label in self.before.damaged and not self._excuse(guest):
            is_promised = guest.harm is Harm.DPKG_STOPS and guest.label in self.before.working
            yield Verdict.STAYS_BEHIND if is_promised else Verdict.STILL_SEARCHED, ", ".join(lacking)

    def _excuse(self, guest: Inside) -> Verdict | None:
        """Return why no patcher with these defaults could have updated a guest in this night."""
        if guest.label != RESOLVER and self._has_lost_resolver():
            return Verdict.NO_RESOLVER
        if self._lacking(guest) and self._has_used_window():
            return Verdict.OUT_OF_TIME
        if not guest.pending() or (guest.changed_at is not None and guest.changed_at >= self.before.at):
            return None
        if self._is_on_short_pool(guest):
            return Verdict.NO_WAY_BACK
        if (guest.found_full_at or 0) > self.before.at and mailbox.alarms(self._tonight, guest):
            return Verdict.NO_ROOM
        return Verdict.HALTED if self._may_halt() else None

    def _has_used_window(self) -> bool:
        """Return whether services were still restarted when the window had no time for another try."""
        scenario = self.cluster.scenario
        skipped = max([0, *(fault.jump for fault in scenario.faults)])  # a clock that jumps ahead ends the window
        closes_at = self.before.at + EVENING + scenario.window_seconds - skipped
        return any(guest.service_started_at > closes_at - LAST_START for guest in self.cluster.everyone)

    def _has_lost_resolver(self) -> bool:
        resolver = self.cluster.resolver
        if resolver is None or resolver.serves or not is_damaged(resolver):
            return False
        return RESOLVER not in self.before.working or not self._rollback_would_save(resolver)

    def _may_halt(self) -> bool:
        """Return whether the canary, which is the first to be changed, or more than the budget have truly broken.

        A failure that was undone counts only if the search for its cause could not be finished.
        """
        changed = [guest for guest in self.cluster.guests.values() if (guest.changed_at or 0) > self.before.at]
        changed.sort(key=lambda guest: guest.changed_at or 0)
        broken = [guest for guest in changed if (guest.damaged_at or 0) > self.before.at]
        broken = [guest for guest in broken if self._stays_failed(guest)]
        if not broken:
            return False
        is_canary = all(guest.hindrance in _INCOMPLETE for guest in changed[: changed.index(broken[0])])
        return is_canary or len(broken) > BUDGET

    def _stays_failed(self, guest: Inside) -> bool:
        if trouble_of(self.cluster, guest):
            return True
        if guest.suffers(Harm.AGENT_SILENT, guest.booted_with):  # nobody can tell that it works
            return True
        return self._is_search_limited(guest) and bool(self._lacking(guest))

    def _lacking(self, guest: Inside) -> list[str]:
        """Return the updates that a guest lacks, except unwanted, harmful and hindered ones."""
        spared = unwanted(guest) | known_harms(self.cluster)
        return [name for name in guest.pending() if name not in spared and name not in self._hindered(guest)]

    def _hindered(self, guest: Inside) -> list[str]:
        """Return the pending updates that a guest cannot get, or that need a removal which is the admin's to decide."""
        names: tuple[str, ...] = ()
        if guest.hindrance in WITHOUT_TOOL:
            names = (TOOL,)
        elif guest.hindrance is Hindrance.REMOVAL or not self.cluster.storage_of(guest).snapshots:
            names = RELEASE
        return [name for name in guest.pending() if name in names]

    def _is_on_short_pool(self, guest: Inside) -> bool:
        return self.cluster.storage_of(guest).name == THIN and guest.entry.node in self.short_pools

    def _rollback_would_save(self, guest: Inside) -> bool:
        if guest.has_migrated:
            return False
        return guest.has_harm and self.cluster.storage_of(guest).snapshots and not self._is_on_short_pool(guest)


def _missing(guest: Inside, *copies: int) -> int:
    """Return how many acknowledged records are neither in a guest nor in one of some copies."""
    return (guest.acknowledged & ~reduce(or_, copies, guest.disk.records)).bit_count()


def _has_own_trouble(guest: Inside) -> bool:
    """Return whether a mail may rightly name a guest that no update harms."""
    has_broken_server = guest.server is not None and guest.server.has_met_harm
    has_own_fault = guest.has_lost_port_by_itself or Trait.BAD_SETTING in guest.traits
    return has_broken_server or has_own_fault or guest.was_disturbed


def _rejected(guest: Inside) -> list[str]:
    """Return the packages whose newest version the admin has gone back from."""
    return [name for name, version in guest.rejected.items() if guest.offered[name] == version]


def unwanted(guest: Inside) -> set[str]:
    """Return the packages whose update the admin holds, or has gone back from."""
    return {*guest.word.holds, *_rejected(guest)}
