"""Name the result of an updater, from the guest before and after it, and from its words.

Its exit code proves no success: ``update`` ends with 0 after a failed download, a rate limit and some refusals.
"""

from collections import Counter
from dataclasses import dataclass, replace

from nanny_ops.machine.procedure.job_facts import UpdaterRun
from nanny_ops.machine.procedure.updaters import transcript
from nanny_ops.machine.procedure.updaters.holds import Holds
from nanny_ops.machine.procedure.updaters.launch import Ended
from nanny_ops.machine.procedure.updaters.survey import Survey
from nanny_ops.machine.procedure.updaters.transcript import Cause
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.text.plural import first_of
from nanny_ops.protocol.updater import COMMUNITY, FOLDER, Updater, UpdaterResult, is_same_version

#: The exit codes with which ``update`` declines: too few cores or too little memory, too little space, and a skip.
REFUSALS = (113, 114, 75)
#: The causes for which an updater that still ends with 0 has not begun to install.
_BEFORE_ANY_CHANGE = ("current", "rate_limit", "download_failed")
#: The results of an updater that has done all that it meant to.
_COMPLETE = ("", "current", "same_version", "unchanged", "unproven", "only_packages")
_BY_HAND = f"Follow that by hand, or put an updater of your own into {FOLDER}."


@dataclass(frozen=True, kw_only=True)
class Evidence:
    """All that is known of the run of an updater; ``after`` is None if the guest could not be read again."""

    name: str
    before: Survey
    after: Survey | None
    ended: Ended
    holds: Holds
    #: Whether the control plane knows of a newer version.
    is_wanted: bool

    @property
    def old(self) -> Updater:
        """Return the application as it was."""
        return self.before.found[self.name].updater

    @property
    def new(self) -> Updater:
        """Return the application as it is; ``update`` gets another name when its application does."""
        if self.after is not None:
            for found in self.after.found.values():
                if found.path == self.before.found[self.name].path:
                    return found.updater
        return Updater(name=self.name)


def judge(evidence: Evidence) -> UpdaterRun:
    """Return the record of a run that has ended."""
    warning, lines = transcript.split_warning(evidence.ended.lines)
    evidence = replace(evidence, ended=replace(evidence.ended, lines=lines))
    move = _move(evidence.old, evidence.new)
    cause = _failure(evidence, has_moved=move is not None)
    if cause is None:
        cause = Cause("", "") if move else _without_new_version(evidence)
    packages = _changed_packages(evidence)
    damage = _damage(evidence, cause, has_moved=move is not None)
    if damage and cause.why in (*_COMPLETE, "refused"):
        cause = Cause("failed", cause.reason)
    old_version, version = move or (evidence.old.version, evidence.new.version)
    reason = f"{damage} {cause.reason}".strip()[:1024]
    if transcript.is_blocked(lines):
        reason, warning = f"{reason} {warning}".strip()[:1024], ""
    result = UpdaterResult(name=evidence.name, why=cause.why, reason=reason, has_run=True, warning=warning)
    # After some refusals ``update`` goes on into its installer, which fails in a guest with a code of its own.
    has_declined = cause.why == "refused" or (evidence.ended.exit_code == 0 and cause.why in _BEFORE_ANY_CHANGE)
    is_idle = has_declined and not move and not packages and evidence.after is not None
    if evidence.old.package and is_idle:  # the application does not depend on the updater that has declined
        result = replace(result, why="only_packages", reason=f"The updater changed nothing. {reason}"[:1024])
    return UpdaterRun(
        result=replace(result, old_version=old_version, version=version),
        has_ended=True,
        was_cancelled=evidence.ended.outcome is Outcome.CANCELLED,
        has_moved=move is not None,
        is_half_done=bool(damage),
        is_idle=is_idle,
        is_lead=_is_lead(cause, has_changed=bool(move or damage), is_idle=is_idle),
        packages=packages,
    )


def _move(old: Updater, new: Updater) -> tuple[str, str] | None:
    """Return the old and the new version if the application or a part of it has got another."""
    if old.version and new.version and not is_same_version(old.version, new.version):
        return old.version, new.version
    if old.package:  # its version files are those of drivers and tools
        return None
    earlier = {file.name: file.version for file in old.version_files}
    unfinished = {file.name for file in old.version_files if file.is_unfinished}
    for file in new.version_files:
        if file.name in unfinished and not file.is_unfinished:  # the file had the new version too early
            has_moved = True
        elif file.name in earlier:
            has_moved = not is_same_version(earlier[file.name], file.version)
        else:  # ``update`` moves a version from the older kind of file into one with another name
            has_moved = not any(is_same_version(file.version, version) for version in earlier.values())
        if has_moved:
            return (old.version, new.version) if new.version else (earlier.get(file.name, ""), file.version)
    return None


def _failure(evidence: Evidence, *, has_moved: bool) -> Cause | None:
    """Return why the updater has not done its work; None if nothing shows that."""
    ended = evidence.ended
    if ended.outcome is Outcome.TIMED_OUT:
        return Cause("timeout", f"{transcript.last_words(ended.lines)} A longer time limit of the patch may help.")
    if ended.exit_code is None:
        return Cause("interrupted", ended.reason)
    is_community = evidence.old.kind == COMMUNITY
    errors = transcript.errors(ended.lines)
    if ended.exit_code != 0:
        why = "refused" if is_community and ended.exit_code in REFUSALS else "failed"
        otherwise = Cause(why, f"The updater exited with code {ended.exit_code}. {transcript.last_words(ended.lines)}")
        return transcript.cause_in(errors) or transcript.cause_in(transcript.before_its_end(ended.lines)) or otherwise
    if errors and (is_community or not has_moved):
        words = transcript.last_words(ended.lines)
        otherwise = Cause("refused", f"{words} {_BY_HAND}") if is_community else Cause("failed", words)
        return transcript.cause_in(errors) or otherwise
    if evidence.after is None:
        return Cause("interrupted", "The guest could not be read after the updater ran.")
    return None


def _without_new_version(evidence: Evidence) -> Cause:
    """Return what it means that an updater has ended well, and no version has moved."""
    old, new, lines = evidence.old, evidence.new, evidence.ended.lines
    if old.kind == COMMUNITY and not lines:  # wget is told to be quiet, and bash runs an empty text
        return Cause("download_failed", "The updater printed nothing, so its script was not downloaded.")
    if old.package and new.version:
        return Cause("only_packages", "")
    if old.version and not new.version:
        if old.kind == COMMUNITY:  # it may keep its versions elsewhere from now on
            return Cause("unproven", "")
        return Cause("failed", f"The application's version can no longer be read. {new.problem}")
    if new.newest and is_same_version(new.version, new.newest):
        return Cause("current", "")
    says_current = transcript.says_current(lines)
    # A version that has stayed shows that a report of success is wrong; without a version, nothing does.
    unresolved = lines if old.version else transcript.after_success(lines)
    if not says_current and (cause := transcript.cause_in(unresolved)):
        return cause
    if new.version and (evidence.is_wanted or new.newest):
        return Cause("unchanged", transcript.last_words(lines))
    if says_current and not evidence.is_wanted:
        return Cause("current", "")
    # Some only say where the application is updated instead.
    words = transcript.last_words(lines) if transcript.after_success(lines) == lines else ""
    return Cause("same_version" if old.version else "unproven", words)


def _damage(evidence: Evidence, cause: Cause, *, has_moved: bool) -> str:
    """Return what an updater has left behind that must not stay, even if the guest still answers; else nothing."""
    if evidence.after is None:
        return ""
    if broken := evidence.holds.broken(evidence.after.packages):
        return f"The updater changed held packages: {first_of(broken, 5)}."
    if unfinished := sorted(evidence.after.unfinished - evidence.before.unfinished):
        return f"The updater left packages half installed: {first_of(unfinished, 5)}."
    if cause.why in _COMPLETE:
        return ""
    # With several parts, it may have finished one before the code host refused to name the release of the next.
    has_only_stopped_asking = evidence.ended.exit_code == 0 and cause.why == "rate_limit"
    if has_moved and not has_only_stopped_asking:
        return "The updater had started to install the new version."
    if lost := _lost(evidence.before.entries, evidence.after.entries):
        return f"The updater had already removed {first_of(lost, 3)}."
    return ""


def _lost(before: set[str], after: set[str]) -> list[str]:
    """Return the folders that are gone, and the files of applications that have lost most; single files come and go."""

    def application(path: str) -> str:
        return path.rstrip("/").rpartition("/")[0]

    gone = [path for path in before - after if not application(path).endswith(("backup", ".bak"))]
    had = Counter(map(application, before))
    has_lost = Counter(map(application, gone))
    emptied = {folder for folder, count in has_lost.items() if 2 * count > had[folder]}
    return sorted(path for path in gone if path.endswith("/") or application(path) in emptied)


def _is_lead(cause: Cause, *, has_changed: bool, is_idle: bool) -> bool:
    """Return whether the updater is a likelier cause of a broken guest than the packages of the same patch."""
    if has_changed or cause.why == "unproven":
        return True
    return not is_idle and cause.why not in _COMPLETE


def _changed_packages(evidence: Evidence) -> list[PackageChange]:
    if evidence.after is None:
        return []
    before, after = evidence.before.packages, evidence.after.packages
    changes = []
    for name in sorted(before.keys() | after.keys()):
        old, new = before.get(name, ""), after.get(name, "")
        if old == new:
            continue
        action = "upgrade"
        if not old:
            action = "install"
        elif not new:
            action = "remove"
        changes.append(PackageChange(name=name[:255], version=new[:255], old_version=old[:255], action=action))
    return changes
