"""The health result of a patched target: a level, and reasons whose codes have their level and their texts here."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal, NamedTuple, cast, get_args

from nanny_ops.protocol import data_loss, held_text, record_text, result_record, search_result
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.agents.kernels import UNPIN, pin_command
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.operation import GOOD, Outcome
from nanny_ops.protocol.pve import pending_changes
from nanny_ops.protocol.repair import Repair
from nanny_ops.protocol.result_record import Facts, FieldName, ResultRecord
from nanny_ops.protocol.search import SearchRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.plural import first_of

Level = Literal["degraded", "unknown", "failed", "warning", "pending", "success", "skipped"]
Tone = Literal["ok", "warn", "bad", "plain"]

#: The worst first.
LEVELS: tuple[Level, ...] = get_args(Level)
MEANINGS: dict[Level, str] = {
    "degraded": "The guest or host works less well than before the patch, or needs repair.",
    "unknown": "The health of the guest or host is unknown.",
    "failed": "Some or all of the updates were not installed.",
    "warning": "No failure is known, but something remains to be done.",
    "pending": "A step has not finished yet.",
    "success": "All requested work was done.",
    "skipped": "The guest or host was skipped on purpose.",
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
WAY_BACK = ("state_outside", "serves_storage", "restorable", "way_out")
#: How many services or packages a value lists.
NAMED = held_text.NAMED


class Code(NamedTuple):
    """The texts for the code of a reason."""

    level: Level
    #: They follow a number of targets, or the name of one target.
    words: str
    #: The field of a result record that shows the fact.
    field: FieldName
    fact: str
    #: They may have the placeholders GUEST, ORDER and PACKAGES.
    actions: tuple[Advice, ...] = ()
    #: What its actions refer the admin to, where that may be of no use: a guest may lack a snapshot.
    advises: Literal["", "rollback", "order"] = ""

    @property
    def sentence(self) -> str:
        """Return its fact as a sentence."""
        return phrases.sentence(self.fact)

    @property
    def remedy(self) -> str:
        """Return its actions as sentences in Markdown."""
        return phrases.sentences(one.markdown for one in self.actions)


def _code(
    level: Level,
    words: str,
    name: FieldName,
    fact: str,
    *actions: str | Advice,
    advises: Literal["", "rollback", "order"] = "",
) -> Code:
    return Code(level, words, name, fact, tuple(map(Advice.of, actions)), advises)


def _as_value(sentence: str) -> str:
    """Return a sentence of this project, which begins with no other name than Proxmox VE, as a value."""
    initial = sentence[:1] if sentence.startswith("Proxmox") else sentence[:1].lower()
    return initial + sentence[1:].removesuffix(".")


_ROLL_BACK = Action.ROLL_BACK("GUEST")
_DISCARDS = ", which discards the changes made since the snapshot"
_OR_ROLL_BACK = Advice.of("or roll back with ", _ROLL_BACK, _DISCARDS)
_SHOW = Action.SHOW_PATCH("ORDER")
_WHY_SKIPPED = Advice.of("run ", _SHOW, " to see why each update was skipped")
_FIX_OR_WAIT = Advice.of(
    "fix the cause and patch again, or wait for a newer version; ", Action.LIST_HOLDS(), " shows what is held"
)
_OUTCOME_LEVELS: dict[Outcome, Level] = {
    **dict.fromkeys((Outcome.QUARANTINED, Outcome.NOT_REBOOTED), "degraded"),
    **dict.fromkeys((Outcome.UNKNOWN, Outcome.TARGET_LOST, Outcome.TIMED_OUT), "unknown"),
}
_OUTCOME_WORDS = {
    Outcome.REFUSED: "refused",
    Outcome.EARLIER_FAILURE: "skipped after an earlier failure",
    Outcome.NOT_REHEARSED: "not rehearsed",
    Outcome.PARTIAL: "partly done",
    Outcome.CANCELLED: "cancelled",
}
#: An outcome outside ``GOOD`` is a code of the same name.
_OF_OUTCOMES = {
    outcome.value: _code(
        _OUTCOME_LEVELS.get(outcome, "failed"),
        _OUTCOME_WORDS.get(outcome, "failed"),
        "status",
        _as_value(outcome.meaning),
        outcome.advice.as_value(),
    )
    for outcome in Outcome
    if outcome not in GOOD
}
_PREPARE = "Put a script that fixes the failure into /etc/nanny-ops/repairs.d in the guest"
#: The remedies of a release upgrade, where those of a patch name a step or an option that it does not have.
UPGRADE_REMEDIES: dict[str, Advice] = {
    Outcome.ROLLED_BACK: Advice.of(
        f"{_PREPARE}, and test the script with ",
        Action.TEST_UPGRADE("GUEST"),
        ". Or upgrade with `--wait-for-repair 4h`, and repair the guest by hand.",
    ),
    Outcome.REHEARSAL_FAILED: Advice.of(f"{_PREPARE}, and rehearse again."),
    Outcome.NOT_REBOOTED: Advice.of("Fix the cause, and reboot the guest with ", Action.REBOOT("GUEST"), "."),
    Outcome.UNHEALTHY: Advice.of("Repair the guest, or roll back with ", _ROLL_BACK, "."),
    Outcome.QUARANTINED: Advice.of("Run ", Action.REPAIR("GUEST"), ", and upgrade again."),
    Outcome.UNPROTECTED: Advice.of("Fix the cause, or upgrade with `--override no-snapshot`."),
    Outcome.TARGET_STOPPED: Advice.of("Start the guest."),
}
CODES: dict[str, Code] = _OF_OUTCOMES | {
    "rollback_failed": _code(
        "degraded",
        "not repaired by a rollback",
        "status",
        "needs repair: the rollback did not restore a healthy state",
        "repair the guest now",
    ),
    "rolled_back": _code(
        "failed", "rolled back", "status", "restored to the snapshot from before the patch", _FIX_OR_WAIT
    ),
    "rehearsal_failed": _code(
        "failed",
        "stopped by a failed rehearsal",
        "status",
        "unchanged: the updates broke a clone, and were not installed on the guest",
        _FIX_OR_WAIT,
    ),
    "unhealthy": _code(
        "degraded",
        "unhealthy after the patch",
        "status",
        "needs repair: the health check failed after the patch",
        "repair the failed service",
    ),
    "service_lost": _code(
        "degraded",
        "degraded by a failed service",
        "status",
        "needs repair: a service failed after the patch",
        "repair the service, unless the change is intended",
        _OR_ROLL_BACK,
        advises="rollback",
    ),
    "check_worse": _code(
        "degraded",
        "failing a custom check",
        "status",
        "needs repair: a custom check has a worse result than before the patch",
        "fix the problem that the custom check reports",
        _OR_ROLL_BACK,
        advises="rollback",
    ),
    "would_not_start": _code(
        "degraded",
        "unable to restart a service",
        "status",
        "needs repair: a service will fail at its next start",
        "repair the service before the next reboot",
        _OR_ROLL_BACK,
        advises="rollback",
    ),
    "failed_later": _code(
        "degraded",
        "failed a later health check",
        "status",
        "needs repair: the health check passed after the patch, but a service failed later",
        "repair the service",
        Advice.of("or roll back with ", _ROLL_BACK, ", which first shows what will be discarded"),
        advises="rollback",
    ),
    "down_after_patch": _code(
        "degraded",
        "failed the health check",
        "status",
        "needs repair: the health check failed after the patch",
        "start or repair the system",
        _OR_ROLL_BACK,
        advises="rollback",
    ),
    "wrong_kernel": _code(
        "degraded",
        "running the wrong kernel",
        "status",
        "the newest installed kernel does not boot",
        "correct the boot loader, or pin the running kernel",
    ),
    "kernel_not_pinned": _code(
        "degraded",
        "back on the old kernel without a pin",
        "status",
        "needs repair: the new kernel failed its trial boot, and the old kernel could not be pinned",
        f"before the next reboot, pin the running kernel with `{pin_command()}` on the node",
    ),
    "missing_after_reboot": _code(
        "degraded",
        "degraded after the reboot",
        "status",
        "needs repair: something that worked before the reboot is missing, also under the old kernel",
        "repair what is missing; the other updates or a changed configuration may be the cause",
    ),
    "health_unknown": _code(
        "unknown",
        "missing a health check result",
        "failure",
        "the health check could not run",
        "check the services",
        Advice.of("if a service is broken, roll back with ", _ROLL_BACK, _DISCARDS),
        advises="rollback",
    ),
    "moved": _code(
        "failed",
        "moved to another node",
        "status",
        "unchanged: the guest was not on the node that received the task",
        "start the task again",
    ),
    "interrupted": _code(
        "unknown",
        "interrupted",
        "status",
        "unknown: the task was interrupted after it started",
        "check the system, and start the task again",
    ),
    "no_protection": _code(
        "warning",
        "patched without a snapshot",
        "safeguards",
        "no snapshot or backup was taken",
        "to make rollbacks possible, move the guest to a storage with snapshots, or set up a backup",
    ),
    "reboot_required": _code(
        "warning", "waiting for a reboot", "pending", "a reboot is required", "reboot to activate the updates"
    ),
    "next_boot": _code(
        "warning",
        "not safe to reboot",
        "note",
        "the next boot may fail",
        "fix the boot problem before the next reboot; nanny-ops does not reboot the system until then",
    ),
    "kernel_withheld": _code(
        "failed",
        "skipped because of a boot problem",
        "status",
        "neither drained nor patched, because the next boot may fail",
        "fix the boot problem, and start the maintenance again",
    ),
    "kernel_failed": _code(
        "failed",
        "back on the old kernel",
        "status",
        "the new kernel failed its trial boot",
        "keep the pin until a newer kernel is available",
        Advice.of(
            f"to try a newer kernel, remove the pin with `{UNPIN}` on the node, and run ",
            Action.PATCH_NODES_WITH_TRIAL("NODE"),
            ", which only shows the plan of a maintenance with a trial boot",
        ),
    ),
    "kernel_not_tried": _code(
        "failed",
        "still on the old kernel",
        "status",
        "the trial boot of the new kernel did not take place",
        "check the boot loader, or start a maintenance without `--kernel-trial` while you can reach the node's console",
    ),
    "reboot_unknown": _code(
        "warning",
        "possibly in need of a reboot",
        "note",
        "not rebooted, because the system does not report whether a reboot is required",
        "reboot by hand, or choose `--reboot always` or `--reboot never`",
    ),
    "restart_required": _code(
        "warning",
        "waiting for a service restart",
        "pending",
        "services still use replaced files",
        "restart these services, or reboot",
    ),
    "security_updates_left": _code(
        "warning",
        "missing security updates",
        "pending",
        "security updates were skipped",
        _WHY_SKIPPED,
        advises="order",
    ),
    "repository_missing": _code("warning", "missing a repository", "note", "some updates cannot be found"),
    "other_release": _code(
        "warning",
        "using repositories of another release",
        "note",
        "the repositories offer another release of the distribution or of Ceph, which a patch does not install",
    ),
    "left_for_node": _code(
        "warning", "waiting for a node update", "pending", "some updates would not work on this node"
    ),
    "vendor_updates_left": _code(
        "warning",
        "waiting for a snapshot or backup",
        "pending",
        "updates from vendors were skipped, because the guest has no snapshot or backup",
        Advice.of(
            "add a backup storage with enough space; to install them without a rollback, run ",
            Action.PATCH_WITH_OPTIONS("GUEST", "--protect", "none"),
        ),
    ),
    "replacement_left": _code(
        "warning",
        "waiting for a package removal",
        "pending",
        "some updates would remove a package",
        Advice.of(
            "to allow the removal, run ",
            Action.PATCH_WITH_OPTIONS("GUEST", "--dist-upgrade", "--only", "PACKAGES"),
            "; otherwise hold the update",
        ),
    ),
    "updates_withheld": _code(
        "warning",
        "missing all updates",
        "pending",
        "all available updates were skipped",
        _WHY_SKIPPED,
        advises="order",
    ),
    "images_left": _code(
        "warning",
        "missing image updates",
        "pending",
        "images were not updated",
        _WHY_SKIPPED,
        advises="order",
    ),
    "application_not_updated": _code(
        "warning",
        "missing an application update",
        "pending",
        "an application was not updated",
        Advice.of("run ", _SHOW, " to see why the application was not updated"),
        advises="order",
    ),
    "not_verified": _code(
        "warning",
        "not verified",
        "safeguards",
        "no probe confirmed that the system is healthy after the patch",
        "check the services, and correct any probe that already failed before the patch",
    ),
    "check_failing": _code(
        "warning",
        "still failing a custom check",
        "note",
        "a custom check was already critical before the patch, so its result was ignored",
        "fix the problem that the custom check reports, or correct the custom check",
    ),
    "not_watched": _code(
        "warning",
        "not fully health-checked",
        "safeguards",
        "the services started, but the full health check was planned for after the reboot",
        "check that the services are still running",
    ),
    "client_unwell": _code(
        "warning",
        "serving a failed client",
        "failure",
        "a client guest stopped working after the service was restarted",
        "restart or repair the application in the client guest",
    ),
    "client_unchecked": _code(
        "warning",
        "serving an unchecked client",
        "note",
        "a client guest could not be checked after the service was restarted",
        "check that the application in the client guest works",
    ),
    "restarted_later": _code(
        "warning",
        "recovered by a service restart",
        "restarted",
        "a service failed some time after the patch, and a restart fixed the failure",
        "check that the service still works, because the failure may recur",
    ),
    "not_rechecked": _code(
        "warning",
        "not checked again",
        "safeguards",
        "the second health check did not run",
        "check that the services are still running",
    ),
    "downgraded": _code(
        "warning",
        "repaired by a downgrade",
        "downgraded",
        "the failure ended after a downgrade",
    ),
    "rolled_back_first": _code(
        "warning", "retried after a rollback", "note", "the first patch of this run was rolled back"
    ),
    "clone_broke_first": _code(
        "warning", "retried after a failed rehearsal", "note", "the first patch of this run broke a clone"
    ),
    "repaired_first": _code(
        "warning",
        "retried after a failed installation",
        "note",
        "a package failed to install in the first patch of this run",
    ),
    "search_resumed": _code(
        "warning", "patched again after an earlier failure", "note", "this run followed a failed patch"
    ),
    "loss_stays": _code(
        "warning",
        "still failing after a rollback",
        "status",
        "the rollback did not fix the failure, so the updates are not the cause",
        "find the cause, and repair the service",
    ),
    "state_outside": _code(
        "warning",
        "storing data outside the snapshot",
        "safeguards",
        "the snapshot is kept",
        "before a rollback, restore the data outside the snapshot from your own backup",
    ),
    "serves_storage": _code(
        "warning",
        "storing data of other guests",
        "safeguards",
        "the snapshot is kept",
        "before a rollback, stop the guests with disks on this storage, and save the data stored since the snapshot",
    ),
    "restorable": _code("warning", "restorable from a backup", "safeguards", "a backup was taken before the patch"),
    # Its detail is the action, which only the node can compose.
    "way_out": _code(
        "warning",
        "to be unlocked",
        "action",
        "a failed rollback may have left the guest stopped and locked",
        "run the Proxmox VE commands that the result lists",
    ),
    "lock_left": _code(
        "warning",
        "still locked",
        "failure",
        "a snapshot could not be deleted, so the guest is locked and cannot be started or backed up",
        "unlock the guest with the command shown above",
    ),
    "pending_discarded": _code(
        "warning",
        "missing pending configuration changes",
        "note",
        "the rollback discarded the guest's pending configuration changes in Proxmox VE",
        "repeat the configuration changes that you still need",
    ),
    "clone_left": _code(
        "warning",
        "waiting for the removal of a clone",
        "note",
        "the clone of the rehearsal could not be deleted",
        "fix the cause; the node keeps trying to delete the clone",
    ),
    "upgrade_to_do": _code(
        "warning",
        "in need of manual steps after the upgrade",
        "pending",
        "the release upgrade needs manual steps",
        Advice.of("run ", _SHOW, " to see the steps"),
        advises="order",
    ),
    "left_out": _code(
        "warning", "not patched", "status", "could not be patched", "fix the cause, or exclude the guest"
    ),
    "queued": _code("pending", "not started", "status", "the next step has not started"),
    "running": _code("pending", "still running", "status", "a step is running"),
    "skipped": _code("skipped", "skipped", "status", "skipped"),
}
#: Stands for a code or an outcome of a later release.
_UNFAMILIAR = _code(
    "unknown", "failed", "status", "this version of nanny-ops does not know the result", "check the system"
)
#: Codes whose detail would repeat what broke, among much else.
_TOLD_BY_BREAKAGE = frozenset(
    {"rehearsal_failed", "rolled_back", "unhealthy", "service_lost", "check_worse", "would_not_start", "failed_later"}
)
#: Codes of a target that has had tries after a failure.
SEARCHED = ("rolled_back_first", "clone_broke_first", "repaired_first", "search_resumed", "loss_stays")
#: The fields that a summary keeps.
MAIN_FIELDS: tuple[FieldName, ...] = ("status", "failure", "log", "cause", "repair", "held", "data_loss", "kept_state")
#: Codes of a guest that was rolled back.
_AFTER_ROLLBACK = (Outcome.ROLLED_BACK, "rolled_back_first", "loss_stays")
#: How certain it is that a package broke a target, by the reason for the suspicion.
CERTAINTY = {
    "installation": "confirmed: the installation failed",
    "downgraded": "likely: a downgrade fixed the failure",
    "named": "likely: the error message mentions a part of the package",
    "updater": "possible: the application's updater changed the application",
    "unit": "possible: the failed service belongs to the package",
    "logged": "possible: the log mentions a file of the package near the error",
    "configuration": "possible: the update changed a file that the service reads",
    "called": "possible: the failed job or service runs a program of the package",
    "module": "possible: the service imports a module of the package",
    "boot": "possible: the package is used during boot",
    "network": "possible: the package configures the network",
    "port": "possible: the package serves a port that clients use",
    "script": "possible: the installation restarts the service",
    "runtime": "possible: the package belongs to the service's language runtime",
    "library": "possible: the service loads or depends on the package",
    "dependency": "a guess: the service depends on the package indirectly",
    "neighbour": "a guess: the package belongs to another service on the same system",
    "updater_ran": "a guess: the application's updater ran, but the version did not change",
    "untested": "a guess: no healthy guest or host has this version",
    "elsewhere": "a guess: this version works on other guests or hosts",
}


@dataclass(frozen=True, kw_only=True)
class VerdictReason:
    """A reason for a verdict: a code, the services or packages that it is about, and what the node said."""

    code: str
    names: list[str] = field(default_factory=list)
    detail: str = ""

    @property
    def entry(self) -> Code:
        """Return the level and the texts of its code."""
        return CODES.get(self.code, _UNFAMILIAR)

    def record(self) -> ResultRecord:
        """Return its fact in the proper field, with its detail and the names that the detail lacks."""
        entry, detail = self.entry, phrases.value(self.detail)
        names = first_of([name for name in self.names if name not in self.detail], NAMED)
        fact = f"{entry.fact} ({names})" if names else entry.fact
        if entry.field == "status" and TONES[entry.level] != "plain":
            is_new = detail.casefold() != entry.fact.casefold()
            return result_record.of(entry.words, status=fact, failure=detail if is_new else None)
        value = detail if entry.fact.casefold() in detail.casefold() else f"{fact}: {detail}" if detail else fact
        return result_record.of(entry.words, **cast("Facts", {entry.field: value}))

    def actions(self) -> list[Advice]:
        """Return its actions, which may have the placeholders GUEST and ORDER."""
        if self.entry.field == "action" and self.detail:
            return [Advice.of(_as_value(self.detail))]
        return [one.filled({"PACKAGES": ",".join(self.names)}) for one in self.entry.actions]

    def describe(self) -> str:
        """Return its record as sentences."""
        record = self.record()
        if status := record.values("status"):
            return " ".join([phrases.sentences(status), *map(_as_reported, record.values("failure"))])
        return phrases.sentences(record.fields[0].values)


def _as_reported(value: str) -> str:
    return phrases.capitalized(value if value.endswith((".", "!", "?")) else f"{value}.")


@dataclass(frozen=True, kw_only=True)
class LostFunction:
    """Something that a target no longer serves; the fields are those of its ``ServiceChange``."""

    kind: str
    name: str
    how: str = ""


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
    #: The first few services, ports and pages that were lost, for programs; ``what`` describes all of them.
    lost: list[LostFunction] = field(default_factory=list)

    @property
    def symptom(self) -> str:
        """Return what broke, as the beginning of a line."""
        return phrases.capitalized(self.what)

    @property
    def suspect(self) -> str:
        """Return the cause as labelled text; empty if no update is suspected."""
        return cause_text(self.record())

    def record(self, *, is_restored: bool = False) -> ResultRecord:
        """Return the fields Failure, Log and Cause; with ``is_restored``, a rollback ended the failure."""
        when = "before the rollback: " if is_restored else ""
        source = f" ({self.subject})" if self.subject else ""
        return result_record.of(
            failure=[when + phrases.value(line) for line in self.what.splitlines() if line.strip()],
            log=None if self.line.rstrip(".") in self.what else self.line + source,
            cause=self._causes(),
        )

    def lines(self) -> list[str]:
        """Return its record as labelled lines."""
        return record_text.labelled(self.record())

    def _causes(self) -> list[str]:
        if self.changes:
            listed = pending_changes.listed(self.changes)
            return [f"possibly the pending configuration changes that the reboot applied ({listed})"]
        if not self.package:
            return []
        certainty = CERTAINTY.get(self.why, "a guess")
        alike = [f"{first_of(self.alike, NAMED)} ({certainty.partition(':')[0]}, for the same reason)"]
        return [f"{held_text.describe([(self.package, self.version)])} ({certainty})", *(alike if self.alike else ())]


def cause_text(record: ResultRecord) -> str:
    """Return the field Cause as one text with its label, for the released fields that hold a single string."""
    return phrases.sentences(record_text.labelled(record.only("cause")))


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
    #: The time of the snapshot in UTC, from which ``discarded_seconds`` count; null if unknown.
    discarded_from: str | None = None
    #: The remedies for a guest that the patch has broken; null if none was considered.
    repair: Repair | None = None
    #: The states that were kept before its downgrades and its rollback, oldest first.
    kept_states: list[KeptState] = field(default_factory=list)

    @property
    def tone(self) -> Tone:
        """Return its colour."""
        return "bad" if self.has_lasting_failure else TONES[self.level]

    @property
    def has_lasting_failure(self) -> bool:
        """Return whether a loss has outlasted its rollback. The level hides that, since no update is at fault."""
        return self.reason("loss_stays") is not None

    @property
    def is_restored(self) -> bool:
        """Return whether a rollback has ended what its patch broke."""
        return self.reason(Outcome.ROLLED_BACK) is not None and self.level not in DOWN and not self.has_lasting_failure

    @property
    def is_loss_uncertain(self) -> bool:
        """Return whether its only rollback has failed, so that it is unknown whether changes were discarded."""
        has_discarded = (self.search is not None and self.search.rollbacks > 0) or self.discarded_seconds is not None
        return self.reason(Outcome.ROLLBACK_FAILED) is not None and not (has_discarded or self.reason(*_AFTER_ROLLBACK))

    @property
    def is_repaired(self) -> bool:
        """Return whether downgrades have ended what its patch broke, and nothing has failed since."""
        return self.repair is not None and self.repair.has_worked and self.level not in DOWN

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

    def record(self) -> ResultRecord:
        """Return its facts under a headline that states the worst; :meth:`actions` has the values of Action."""
        breakage = (self.breakage or Breakage()).record(is_restored=self.is_restored)
        record = result_record.merged(result_record.of(self._headline()), breakage)
        for reason in self.reasons:
            record = result_record.merged(record, self._of_reason(reason, record))
        if self.level in DOWN and not any(
            one.entry.field == "status" and one.entry.level in DOWN for one in self.reasons
        ):
            record = record.replacing(status=["health unknown", *record.values("status")])
        if self.search is not None and self.search.is_search:
            found = search_result.of(self.search)
            if found.values("cause"):  # it covers all patches of the run
                record = record.replacing(cause=None)
            record = result_record.merged(record, self._of_first_failure(self.search), found)
        return result_record.merged(record, self._of_repair(), self.kept()).replacing(data_loss=self.discarded())

    def all_kept_states(self) -> list[KeptState]:
        """Return the states that its earlier tries and its last patch have kept, oldest first."""
        earlier = self.search.tries if self.search else []
        return list(dict.fromkeys([*(state for one in earlier for state in one.kept_states), *self.kept_states]))

    def kept(self, *, in_full: bool = False) -> ResultRecord:
        """Return its kept states. Unless ``in_full``, only a state that may have missing data comes with commands."""
        earlier = self.search.tries if self.search else []
        is_doubtful = any(one.doubts_data for one in (*(one.repair for one in earlier), self.repair) if one)
        return data_loss.kept(self.all_kept_states(), before_downgrades=in_full or is_doubtful)

    def discarded(self) -> list[str]:
        """Return the values of Data loss; a guest that was rolled back has at least one."""
        own = data_loss.periods(self.discarded_from, self.discarded_seconds)
        if self.search is not None and self.search.rollbacks:
            return list(dict.fromkeys([*search_result.discarded(self.search), *(one.describe() for one in own)]))
        if self.discarded_seconds is not None or self.reason(*_AFTER_ROLLBACK):
            return data_loss.describe(own, 1, self.discarded_seconds)
        return [data_loss.UNCERTAIN] if self.is_loss_uncertain else []

    def actions(
        self,
        target: str,
        order_id: str,
        snapshot: str | None = None,
        *,
        is_shown: bool = False,
        is_upgrade: bool = False,
        guest: str = "",
    ) -> list[Advice]:
        """Return the values of Action for its reasons; ``target`` is ``host`` or a guest such as ``lxc:101``.

        ``snapshot`` is that of its patch: empty if there is none, and None if unknown. Without it the advice names the
        guest, which means its newest snapshot. With ``is_shown`` the reader looks at the order, and is not sent there.
        ``guest`` stands in commands in place of the VMID.
        """
        lacks_snapshot = target.startswith("host") or self.reason("no_protection") is not None or snapshot == ""
        found, names_rollback = list[str | Advice](), False
        for reason in self.reasons:
            # nanny-ops can protect only guests, and a failure that is known has its own advice.
            is_unprotected_host = reason.code == "no_protection" and target.startswith("host")
            if is_unprotected_host or (reason.code == "health_unknown" and names_rollback):
                continue
            actions = reason.actions()
            advises = reason.entry.advises
            if is_upgrade and actions and reason.code in UPGRADE_REMEDIES:
                actions = [UPGRADE_REMEDIES[reason.code].as_value()]
                advises = "rollback" if reason.code == Outcome.UNHEALTHY else ""
            names_rollback |= advises == "rollback"
            if advises == "rollback" and self.reason("running"):  # the step may be that rollback, or the check after it
                found.append(Advice.of("wait for the running step to finish, then run ", Action.SHOW_STATUS()))
            elif advises == "rollback" and lacks_snapshot:
                found += [one for one in actions if _ROLL_BACK not in one.actions] or ["check and repair the system"]
            elif not (advises == "order" and is_shown):
                found += actions
        if self.may_go_back and self.repair and self.repair.before_rollback and not self.reason("serves_storage"):
            found.append(self.repair.before_rollback)
        if self.may_go_back and snapshot and not (lacks_snapshot or names_rollback):
            found.insert(1, _OR_ROLL_BACK)
        elif self.may_go_back and self.reason("restorable"):
            found.insert(1, "or restore the backup from before the patch")
        guest = guest or target.partition(":")[2] or "HOST"
        words, rollback = {"GUEST": guest, "ORDER": order_id or "ORDER"}, Action.ROLL_BACK(snapshot or guest)
        filled = (Advice.of(one).replacing(_ROLL_BACK, rollback).filled(words) for one in found)
        return list({str(one): one for one in filled}.values())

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
        """Return :meth:`actions` as sentences."""
        found = self.actions(target, order_id, snapshot, is_shown=is_shown, is_upgrade=is_upgrade, guest=guest)
        return phrases.sentences(map(str, found))

    def summary(self) -> str:
        """Return its worst reason as sentences, without a detail that would repeat what broke."""
        return self._without_repetition(self.reasons[0]).describe() if self.reasons else ""

    def as_text(self) -> str:
        """Return its main fields in one line, for a place that holds a single string, such as the reason of a task."""
        return phrases.sentences(self.headlines())

    def lines(self) -> list[str]:
        """Return its record as labelled lines."""
        return record_text.labelled(self.record())

    def headlines(self) -> list[str]:
        """Return the labelled lines of the main fields, and of Safeguards if that says how to restore the guest."""
        way_back: tuple[FieldName, ...] = ("safeguards",) if self.reason(*WAY_BACK) else ()
        return record_text.labelled(self.record().only(*MAIN_FIELDS, *way_back))

    def _headline(self) -> str:
        if not self.reasons:
            return "updated" if self.changed else "completed"
        if self.has_lasting_failure and self.level not in DOWN:
            return CODES["loss_stays"].words
        first, search = self.reasons[0], self.search
        if search is not None and search.is_search and first.code in (*SEARCHED, Outcome.ROLLED_BACK):
            return search_result.headline(search)
        if self.repair is not None and self.is_repaired and self.level in PASSED:
            return self.repair.headline
        if first.code == Outcome.ROLLED_BACK:
            return search_result.ROLLED_BACK
        if first.code not in (*_AFTER_ROLLBACK, Outcome.ROLLBACK_FAILED) and self.discarded():
            return f"{first.entry.words} after a rollback"
        return first.entry.words

    def _of_reason(self, reason: VerdictReason, earlier: ResultRecord) -> ResultRecord | None:
        """Return the record of a reason without what the ``earlier`` record or the search states."""
        if reason.code in SEARCHED and self.search is not None:
            return replace(reason, detail="").record() if reason.code == "loss_stays" else None
        if reason.code == "way_out" or (reason.code == "downgraded" and self.repair is not None):
            return None
        reason = self._without_repetition(reason)
        detail = phrases.value(reason.detail).casefold()
        if any(detail in value.casefold() for one in earlier.fields for value in one.values):
            reason = replace(reason, detail="", names=[name for name in reason.names if name not in reason.detail])
        return reason.record()

    def _of_repair(self) -> ResultRecord | None:
        if (repair := self.repair) is None:
            return None
        ended = Breakage(what=repair.symptom, subject=repair.log_source, line=repair.log_line).record()
        failures = [f"before the downgrade: {one}" for one in ended.values("failure")]
        return result_record.merged(ended.replacing(failure=failures), repair.record())

    def _without_repetition(self, reason: VerdictReason) -> VerdictReason:
        is_repeated = reason.code in _TOLD_BY_BREAKAGE and self.breakage is not None and bool(self.breakage.what)
        return VerdictReason(code=reason.code) if is_repeated else reason

    def _of_first_failure(self, search: SearchRecord) -> ResultRecord | None:
        """Return the first failure of its run, unless the last patch has a failure of its own."""
        if self.breakage is not None:
            return None
        first = Breakage(what="\n".join(search.symptom), subject=search.log_source, line=search.log_line)
        return first.record(is_restored=search.first.is_rolled_back and not self.has_lasting_failure)


def count(verdicts: Iterable[TargetVerdict]) -> dict[str, int]:
    """Return the number of targets by level, the worst first."""
    return in_order(Counter(verdict.level for verdict in verdicts))


def remarks(verdicts: Iterable[TargetVerdict], *, outcomes: bool = False) -> list[str]:
    """Return texts such as ``2 not verified``, the worst first; with ``outcomes`` also what outcomes say already."""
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
