"""The verdict on a patched target: a level, and reasons whose codes have their level, sentence and remedy here."""

import shlex
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal, NamedTuple, get_args

from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.search import SearchRecord
from nanny_ops.protocol.text.duration import in_words
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.updater import spelled_out

Level = Literal["degraded", "unknown", "failed", "warning", "pending", "success", "skipped"]
#: ``outcome``: only a patch that ends badly stops the work. ``verdict``: so does a degraded or unknown target.
HaltOn = Literal["outcome", "verdict"]
Tone = Literal["ok", "warn", "bad", "plain"]

#: The worst first.
LEVELS: tuple[Level, ...] = get_args(Level)
MEANINGS: dict[Level, str] = {
    "degraded": "It works less well than before, or needs repair.",
    "unknown": "Its state is not known.",
    "failed": "It is not patched, or only in part.",
    "warning": "No harm is known, and something remains to do.",
    "pending": "A step is still to come.",
    "success": "Everything that was asked for is done.",
    "skipped": "It was left out on purpose.",
}
TONES: dict[Level, Tone] = {
    "degraded": "bad",
    "unknown": "bad",
    "failed": "bad",
    "warning": "warn",
    "pending": "plain",
    "success": "ok",
    "skipped": "plain",
}
#: Levels at which a target may not be serving, and those at which its patch has gone well.
DOWN: frozenset[Level] = frozenset({"degraded", "unknown"})
PASSED: frozenset[Level] = frozenset({"success", "warning"})
#: Reasons that tell the way back of a guest that stays broken.
WAY_BACK = ("state_outside", "serves_storage", "restorable")
#: Services and packages that a sentence names.
NAMED = 5


class Code(NamedTuple):
    """A code of a reason. ``words`` follow a number of targets; a remedy may have GUEST, ORDER and PACKAGES."""

    level: Level
    words: str
    sentence: str
    remedy: str = ""
    #: What its remedy sends the admin to, where that may be of no use: a guest may lack a snapshot.
    advises: Literal["", "rollback", "order"] = ""


_ROLL_BACK = "`nanny-ops snapshot rollback GUEST`"
_SHOW = "`nanny-ops patch show ORDER`"
_OUTCOME_LEVELS: dict[Outcome, Level] = {
    **dict.fromkeys((Outcome.UNHEALTHY, Outcome.ROLLBACK_FAILED, Outcome.QUARANTINED), "degraded"),
    Outcome.NOT_REBOOTED: "degraded",
    **dict.fromkeys((Outcome.UNKNOWN, Outcome.TARGET_LOST, Outcome.TIMED_OUT), "unknown"),
}
_OUTCOME_WORDS = {
    Outcome.ROLLED_BACK: "rolled back",
    Outcome.ROLLBACK_FAILED: "not healthy after a rollback",
    Outcome.UNHEALTHY: "not healthy",
    Outcome.REFUSED: "refused",
    Outcome.EARLIER_FAILURE: "left out",
    Outcome.REHEARSAL_FAILED: "stopped by a rehearsal",
    Outcome.NOT_REHEARSED: "not rehearsed",
    Outcome.PARTIAL: "partly done",
    Outcome.CANCELLED: "cancelled",
}
#: An outcome outside ``GOOD`` is a code of the same name.
_OF_OUTCOMES = {
    outcome.value: Code(
        _OUTCOME_LEVELS.get(outcome, "failed"), _OUTCOME_WORDS.get(outcome, "failed"), outcome.meaning, outcome.remedy
    )
    for outcome in Outcome
    if outcome not in GOOD
}
_PREPARE = "Put a script that repairs this into the guest's /etc/nanny-ops/repairs.d"
#: The remedies of a release upgrade, where those of a patch name a step or an option that it does not have.
UPGRADE_REMEDIES: dict[str, str] = {
    Outcome.ROLLED_BACK: f"{_PREPARE}, and try it with `nanny-ops release-upgrade run GUEST --rehearse`. "
    "Or upgrade with `--wait-for-repair 4h`, and repair the guest by hand.",
    Outcome.REHEARSAL_FAILED: f"{_PREPARE}, and rehearse again.",
    Outcome.NOT_REBOOTED: "Fix what the reason names, and reboot the guest with `nanny-ops reboot GUEST`.",
    Outcome.UNHEALTHY: f"Repair it, or go back with {_ROLL_BACK}.",
    Outcome.QUARANTINED: "Run `nanny-ops patch GUEST --repair`, and upgrade again.",
    Outcome.UNPROTECTED: "Fix what the reason names, or upgrade with `--override no-snapshot`.",
    Outcome.TARGET_STOPPED: "Start the guest.",
}
CODES: dict[str, Code] = _OF_OUTCOMES | {
    "rollback_failed": _OF_OUTCOMES["rollback_failed"]._replace(sentence="It is not healthy: its rollback failed."),
    "rolled_back": _OF_OUTCOMES["rolled_back"]._replace(sentence="It was rolled back."),
    "unhealthy": _OF_OUTCOMES["unhealthy"]._replace(sentence="It is not healthy since its patch."),
    "service_lost": Code(
        "degraded",
        "lost a service",
        "It has lost a service since its patch.",
        f"Unless that is intended, repair it, or go back with {_ROLL_BACK}.",
        "rollback",
    ),
    "check_worse": Code(
        "degraded",
        "with a worse check",
        "One of its own checks is worse than before its patch.",
        f"Repair what the check names, or go back with {_ROLL_BACK}.",
        "rollback",
    ),
    "would_not_start": Code(
        "degraded",
        "would lose a service at the next start",
        "It would lose a service at its next start.",
        f"Repair it before its next reboot, or go back with {_ROLL_BACK}.",
        "rollback",
    ),
    "failed_later": Code(
        "degraded",
        "failed later",
        "It was healthy after its patch, and has lost a service since.",
        f"Repair it, or go back with {_ROLL_BACK}, which first says what would be lost.",
        "rollback",
    ),
    "down_after_patch": Code(
        "degraded",
        "failed after the patch",
        "It did not pass the check after its patch.",
        f"Start or repair it, or go back with {_ROLL_BACK}.",
        "rollback",
    ),
    "wrong_kernel": Code(
        "degraded",
        "with the wrong kernel",
        "It does not start its newest kernel.",
        "Correct its boot loader, or pin the kernel that runs.",
    ),
    "health_unknown": Code(
        "unknown",
        "with health unknown",
        "Whether it is as healthy as before its patch is not known.",
        f"Check its services. Its snapshot is kept for {_ROLL_BACK}.",
        "rollback",
    ),
    "moved": Code("failed", "moved", "It was not on the node that got its order, and is unchanged.", "Order again."),
    "interrupted": Code(
        "unknown",
        "interrupted",
        "Its order was interrupted after it had begun.",
        "Check the target, and order again.",
    ),
    "no_protection": Code(
        "warning",
        "unprotected",
        "It was patched without a snapshot or backup.",
        "It could not have been rolled back. Give it a storage with snapshots, or a backup.",
    ),
    "reboot_required": Code(
        "warning", "waiting for a reboot", "It needs a reboot.", "Its updates take effect after a reboot."
    ),
    "next_boot": Code(
        "warning",
        "not ready for a reboot",
        "Its next boot is not safe.",
        "Repair that before its next boot; nanny-ops does not reboot it until then.",
    ),
    "kernel_withheld": Code(
        "failed",
        "left unpatched for its next boot",
        "It was neither drained nor patched, since its next boot would not be safe.",
        "Repair that, and order the maintenance again.",
    ),
    "reboot_unknown": Code(
        "warning",
        "perhaps in need of a reboot",
        "There was no reboot, since the system does not report whether it needs one.",
        "Reboot by hand, or choose `--reboot always` or `--reboot never`.",
    ),
    "restart_required": Code(
        "warning",
        "waiting for a restart",
        "Services still use replaced files after their restart.",
        "Restart them, or reboot it.",
    ),
    "security_updates_left": Code(
        "warning",
        "with security updates left",
        "Security updates were left.",
        f"{_SHOW} says why each was left.",
        "order",
    ),
    "repository_missing": Code("warning", "without a repository", "Some of its updates cannot be found."),
    "other_release": Code(
        "warning",
        "with sources of another release",
        "Its sources offer another release of its distribution, which a patch does not install.",
    ),
    "left_for_node": Code("warning", "waiting for the node", "It has updates that would not work on its node."),
    "replacement_left": Code(
        "warning",
        "waiting for a removal",
        "It has updates that would remove a package.",
        "If you agree, run `nanny-ops patch GUEST --dist-upgrade --only PACKAGES`. Otherwise hold that update.",
    ),
    "updates_withheld": Code(
        "warning",
        "with all updates withheld",
        "It has updates, and none was installed.",
        f"{_SHOW} says why each was left.",
        "order",
    ),
    "images_left": Code(
        "warning",
        "with images left",
        "Images were not updated.",
        f"{_SHOW} says why each was left.",
        "order",
    ),
    "application_not_updated": Code(
        "warning",
        "with an application left",
        "An application was not updated.",
        f"{_SHOW} says why.",
        "order",
    ),
    "not_verified": Code(
        "warning",
        "not verified",
        "No probe has shown that it is healthy after its patch.",
        "Check it, and correct the probes that failed before the patch too.",
    ),
    "check_failing": Code(
        "warning",
        "with a failing check",
        "A check of its own proves nothing, since it was critical before the patch too.",
        "Repair what the check names, or correct the check.",
    ),
    "not_watched": Code(
        "warning",
        "not watched",
        "Its services came back, but were to be watched only after the reboot.",
        "Check that they have stayed up.",
    ),
    "client_unwell": Code(
        "warning",
        "with a failing client",
        "A guest that uses it has not worked since its restart.",
        "Restart or repair the application in that guest.",
    ),
    "client_unchecked": Code(
        "warning",
        "with an unchecked client",
        "A guest that uses it could not be checked after its restart.",
        "Check that the application in that guest works.",
    ),
    "restarted_later": Code(
        "warning",
        "needed a later restart",
        "It lost a function some time after its patch, and a restart has brought that back.",
        "Check that it still serves, since the fault may return.",
    ),
    "not_rechecked": Code(
        "warning",
        "not checked again",
        "It was healthy after its patch, but could not be checked again before the report.",
        "Check that it runs and serves.",
    ),
    "downgraded": Code(
        "warning",
        "with a downgraded update",
        "Its patch broke it, and it could not be rolled back. A downgrade has repaired it, and has kept its data.",
    ),
    "rolled_back_first": Code("warning", "rolled back first", "Its first patch of this run was rolled back."),
    "clone_broke_first": Code("warning", "first stopped by a rehearsal", "Its first patch of this run broke a clone."),
    "repaired_first": Code("warning", "with a refused package", "Its first patch of this run stopped at a package."),
    "search_resumed": Code("warning", "searched further", "This run went on with the search after an earlier failure."),
    "loss_stays": Code(
        "warning",
        "with a loss that no update caused",
        "It has lost a function that a rollback did not bring back, so its updates are not the cause of that loss.",
        "Find the cause, and repair it.",
    ),
    "state_outside": Code(
        "warning",
        "with data outside the snapshot",
        "Its snapshot is kept.",
        "Before you roll it back, restore that data from your own backup.",
    ),
    "serves_storage": Code(
        "warning",
        "with data of other guests",
        "Its snapshot is kept.",
        "Before you roll it back, stop the guests with disks on it, and save what others have stored there since.",
    ),
    "restorable": Code("warning", "with a backup to restore", "It has a backup from before the patch."),
    "lock_left": Code(
        "warning",
        "left locked",
        "The failed removal of a snapshot has left the guest locked, so it can neither start nor be backed up.",
        "Run the command that the reason names.",
    ),
    "pending_discarded": Code(
        "warning",
        "with pending changes discarded",
        "The rollback has discarded its pending changes in Proxmox VE.",
        "Make those changes again that you still want.",
    ),
    "clone_left": Code(
        "warning",
        "with a clone left",
        "The clone of its rehearsal could not be removed.",
        "Its node keeps trying. Fix what the reason names.",
    ),
    "upgrade_to_do": Code(
        "warning",
        "with work left after the upgrade",
        "Its release upgrade has left something to do.",
        f"{_SHOW} says how.",
        "order",
    ),
    "left_out": Code("warning", "left out", "It could not be patched.", "Fix what the reason names, or exclude it."),
    "queued": Code("pending", "not started", "Its next step has not started."),
    "running": Code("pending", "still running", "A step is running."),
    "skipped": Code("skipped", "skipped", "It was skipped."),
}
#: Stands for a code or an outcome of a later release.
_UNFAMILIAR = _OF_OUTCOMES["unknown"]._replace(sentence="This release does not know its result.", remedy="Check it.")
#: Codes whose detail would repeat what broke, among much else.
_TOLD_BY_BREAKAGE = frozenset(
    {"rehearsal_failed", "rolled_back", "unhealthy", "service_lost", "check_worse", "would_not_start", "failed_later"}
)
#: Codes of a target that has had tries after a failure.
SEARCHED = ("rolled_back_first", "clone_broke_first", "repaired_first", "search_resumed", "loss_stays")
#: Words with which a node begins a text for the middle of a sentence; any other may be a name, whose case must stay.
_SMALL_WORDS = frozenset({"the", "page", "socket", "it", "its"})
#: How sure it is that a package has broken a target, by the reason for the suspicion.
CERTAINTY = {
    "installation": "certain: its installation failed",
    "downgraded": "certain: its downgrade has ended the failure",
    "named": "likely: the error names a part of it",
    "updater": "possible: its updater has changed it",
    "unit": "possible: it owns the failing service",
    "logged": "possible: the log names one of its files near the error",
    "configuration": "possible: it changed a file that the service reads",
    "called": "possible: the failing job or service runs its program",
    "module": "possible: the code of the service imports it",
    "boot": "possible: it takes part in the start",
    "network": "possible: it sets up the network",
    "port": "possible: it serves a port that clients use",
    "script": "possible: its installation restarts the service",
    "runtime": "possible: it belongs to the language of the service",
    "library": "possible: the service loads or needs it",
    "dependency": "a guess: the service needs it indirectly",
    "neighbour": "a guess: it belongs to another service there",
    "updater_ran": "a guess: its updater has run, and left the same version",
    "untested": "a guess: no healthy target has that version",
    "elsewhere": "a guess: that version runs well elsewhere",
}


@dataclass(frozen=True, kw_only=True)
class VerdictReason:
    """A reason for a verdict: a code, the services or packages that it is about, and what the node said."""

    code: str
    names: list[str] = field(default_factory=list)
    detail: str = ""

    @property
    def entry(self) -> Code:
        """Return level, sentence and remedy of its code."""
        return CODES.get(self.code, _UNFAMILIAR)

    def describe(self) -> str:
        """Return its sentence with the names that the detail lacks, and the detail."""
        names = first_of([name for name in self.names if name not in self.detail], NAMED)
        sentence = f"{self.entry.sentence.removesuffix('.')}: {names}." if names else self.entry.sentence
        detail = _capitalized(self.detail)
        return detail if sentence in detail else f"{sentence} {detail}".strip()


@dataclass(frozen=True, kw_only=True)
class Breakage:
    """What a patch broke, the decisive ``line`` that its ``subject`` logged, and the likeliest package."""

    what: str = ""
    subject: str = ""
    line: str = ""
    package: str = ""
    version: str = ""
    #: As in ``Suspect``, or ``untested`` for a version that no canary got.
    why: str = ""
    #: Further packages with the same reason.
    alike: list[str] = field(default_factory=list)
    #: The pending changes that its reboot has applied; with any, no package is suspected.
    changes: list[str] = field(default_factory=list)

    @property
    def symptom(self) -> str:
        """Return what broke, as the beginning of a line."""
        return _capitalized(self.what)

    @property
    def suspect(self) -> str:
        """Return the sentence about the suspect; empty if there is none."""
        if self.changes:
            return f"Suspect: the pending changes that its reboot has applied ({pending_changes.listed(self.changes)})."
        name = f"{spelled_out(self.package)} {short(self.version)}".strip()
        certainty = CERTAINTY.get(self.why, "a guess")
        alike = f" As likely: {first_of(self.alike, NAMED)}." if self.alike else ""
        return f"Suspect: {name} ({certainty}).{alike}" if self.package else ""

    def lines(self) -> list[str]:
        """Return a line for each part that is known."""
        is_told = self.line.rstrip(".") in self.what
        said = "" if is_told else f'{self.subject} said: "{self.line}"'
        return [text for text in (self.symptom, said, self.suspect) if text]


@dataclass(frozen=True, kw_only=True)
class TargetVerdict:
    """How a patch has left its target. The level is that of the first reason, which is the worst."""

    level: Level
    reasons: list[VerdictReason] = field(default_factory=list)
    #: Whether its packages differ from before; null if that is unknown.
    changed: bool | None = False
    breakage: Breakage | None = None
    #: Seconds from the snapshot to the rollback; what the guest wrote in that time is lost.
    discarded_seconds: int | None = None
    #: Of a rollout's target: its tries after a failure; null if it has had none.
    search: SearchRecord | None = None

    @property
    def tone(self) -> Tone:
        """Return its colour."""
        return "bad" if self.has_lasting_loss else TONES[self.level]

    @property
    def has_lasting_loss(self) -> bool:
        """Return whether a loss has outlasted its rollback. The level hides that, since no update is at fault."""
        return self.reason("loss_stays") is not None

    @property
    def is_restored(self) -> bool:
        """Return whether a rollback has ended what its patch broke."""
        return self.reason(Outcome.ROLLED_BACK) is not None and self.level not in DOWN and not self.has_lasting_loss

    @property
    def may_go_back(self) -> bool:
        """Return whether a rollback could mend its target, and none was tried or may be under way."""
        return self.level in DOWN and not self.reason(Outcome.ROLLED_BACK, Outcome.ROLLBACK_FAILED, "running")

    def without(self, *codes: str) -> "TargetVerdict":
        """Return it without some reasons, at the level of the others."""
        reasons = [reason for reason in self.reasons if reason.code not in codes]
        if reasons == self.reasons:
            return self
        return replace(self, level=reasons[0].entry.level if reasons else "success", reasons=reasons)

    def repair_only(self) -> "TargetVerdict":
        """Return it with only the reasons that speak of a repair, or of the way back."""
        reasons = [reason for reason in self.reasons if reason.entry.level in DOWN or reason.code in WAY_BACK]
        return replace(self, reasons=reasons)

    def reason(self, *codes: str) -> VerdictReason | None:
        """Return its first reason with one of these codes."""
        return next((reason for reason in self.reasons if reason.code in codes), None)

    def marks(self) -> list[str]:
        """Return a few words for each reason that needs attention, and that its outcome does not show."""
        shown = [reason for reason in self.reasons if reason.code not in _OF_OUTCOMES]
        return [reason.entry.words for reason in shown if TONES[reason.entry.level] != "plain"]

    def is_at_least(self, level: Level) -> bool:
        """Return whether it has this level or a worse one; a level of a later control plane counts as ``unknown``."""
        own: Level = self.level if self.level in LEVELS else "unknown"
        return LEVELS.index(own) <= LEVELS.index(level)

    def summary(self) -> str:
        """Return its worst reason, without a detail that would repeat what broke."""
        if not self.reasons:
            return ""
        first = self.reasons[0]
        if self.breakage and self.breakage.lines() and first.code in _TOLD_BY_BREAKAGE:
            return first.entry.sentence
        return first.describe()

    def headlines(self) -> list[str]:
        """Return what no summary may cut: its state, what broke, the decisive line, the suspect, and the lost time."""
        if not self.reasons:
            return []
        lines = [self.summary(), *(self.breakage.lines() if self.breakage else ())]
        if self.discarded_seconds is not None:
            lines.append(self.lost_data())
        return lines + [reason.describe() for reason in self.reasons[1:] if reason.code in WAY_BACK]

    def lost_data(self) -> str:
        """Return the sentence about the data that a rollback has discarded; empty if that time is unknown."""
        if self.discarded_seconds is None:
            return ""
        return f"Data written in the {in_words(self.discarded_seconds)} between the snapshot and the rollback is lost."

    def lines(self) -> list[str]:
        """Return the headlines, then each further reason."""
        return [*self.headlines(), *self.further()]

    def further(self) -> list[str]:
        """Return a line for each reason but the first, without a detail that an earlier line has."""
        told, lines = " ".join(self.headlines()).lower(), []
        for reason in self.reasons[1:]:
            if reason.code in WAY_BACK:
                continue
            is_told = bool(reason.detail) and reason.detail.rstrip(".").lower() in told
            is_told |= reason.code == Outcome.ROLLED_BACK and self.breakage is not None
            lines.append(reason.entry.sentence if is_told else reason.describe())
            told += lines[-1].lower()
        return lines

    def remedy(
        self,
        target: str,
        order_id: str,
        snapshot: str | None = None,
        *,
        is_shown: bool = False,
        is_upgrade: bool = False,
        guest: str = "",
    ) -> str:
        """Return what to do about its reasons; ``target`` is ``host`` or a guest such as ``lxc:101``.

        ``snapshot`` is that of its patch: empty if there is none, and None if unknown. Without it the advice names the
        guest, which means its newest snapshot. With ``is_shown`` the reader looks at the order, and is not sent there.
        ``guest`` stands in commands in place of the VMID.
        """
        lacks_snapshot = target.startswith("host") or self.reason("no_protection") is not None or snapshot == ""
        remedies, names_rollback = [], False
        for reason in self.reasons:
            if reason.code == "no_protection" and target.startswith("host"):  # nanny-ops can protect only guests
                continue
            remedy = reason.entry.remedy.replace("PACKAGES", shlex.quote(",".join(reason.names)))
            advises = reason.entry.advises
            if is_upgrade and remedy and reason.code in UPGRADE_REMEDIES:
                remedy = UPGRADE_REMEDIES[reason.code]
                advises = "rollback" if reason.code == Outcome.UNHEALTHY else ""
            names_rollback |= advises == "rollback"
            if advises == "rollback" and self.reason("running"):  # the step may be that rollback, or the check after it
                remedies.append("Wait for the end of that step; 'nanny-ops status' then says what is left to do.")
            elif advises == "rollback" and lacks_snapshot:
                remedies.append("Check and repair it.")
            elif remedy and not (advises == "order" and is_shown):
                remedies.append(remedy)
        if self.may_go_back and snapshot and not (lacks_snapshot or names_rollback):
            remedies.insert(1, f"Or go back with {_ROLL_BACK}.")
        elif self.may_go_back and self.reason("restorable"):
            remedies.insert(1, "Or restore its backup from before the patch.")
        guest, text = guest or target.partition(":")[2] or "HOST", " ".join(dict.fromkeys(remedies))
        text = text.replace("snapshot rollback GUEST", f"snapshot rollback {snapshot or guest}")
        return text.replace("GUEST", guest).replace("ORDER", order_id or "ORDER").replace("`", "'")


def _capitalized(text: str) -> str:
    return text[0].upper() + text[1:] if text.partition(" ")[0] in _SMALL_WORDS else text


def count(verdicts: Iterable[TargetVerdict]) -> dict[str, int]:
    """Return the number of targets by level, the worst first."""
    return in_order(Counter(verdict.level for verdict in verdicts))


def remarks(verdicts: Iterable[TargetVerdict], *, outcomes: bool = False) -> list[str]:
    """Return texts such as ``2 lost a service``, the worst first; with ``outcomes`` also what outcomes say already."""
    found = Counter(
        (LEVELS.index(reason.entry.level), reason.entry.words)
        for verdict in verdicts
        for reason in verdict.reasons
        if TONES[reason.entry.level] != "plain" and (outcomes or reason.code not in _OF_OUTCOMES)
        if reason.code not in WAY_BACK
    )
    return [f"{number:,} {words}" for (_, words), number in sorted(found.items())]


def in_order(counts: Mapping[Level, int] | Mapping[str, int]) -> dict[str, int]:
    """Return numbers by level with the worst first, and without zeros."""
    return {level: counts[level] for level in LEVELS if counts.get(level)}


def worst(counts: Mapping[str, int]) -> Level:
    """Return the worst level that has a target; ``success`` without any."""
    return next((level for level in LEVELS if counts.get(level)), "success")
