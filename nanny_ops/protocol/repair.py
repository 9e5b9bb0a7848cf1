"""What was done about a guest that its updates broke, and the values of the fields Repair and Downgraded.

A sentence about the guest's data says what was compared, and no more.
"""

from dataclasses import dataclass, field

from nanny_ops.protocol import result_record
from nanny_ops.protocol.image_name import short
from nanny_ops.protocol.remedies import DataCheck, Reason, Remedies, Remedy
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import phrases
from nanny_ops.protocol.text.plural import counted, first_of
from nanny_ops.protocol.updater import spelled_out

#: How many updates or files a value lists, and how many updates a headline names.
_NAMED, _IN_HEADLINE = 5, 2
_NO_DOWNGRADE: dict[str, str] = {
    Reason.NOT_RUNNING: "no downgrade was possible, because the guest was not running",
    Reason.MIGRATED: "a downgrade is unsafe, because an update may have migrated data",
    Reason.NO_DOWNGRADE: "none of the updates could be downgraded safely",
    Reason.INEFFECTIVE: "the failure persisted after all updates that can be downgraded were downgraded",
}
_NO_ROLLBACK: dict[str, str] = {
    Reason.IN_DOUBT: "the health check after a downgrade had no result",
    Reason.ROLLED_BACK_BEFORE: "this run has already rolled the guest back once",
    Reason.NO_SNAPSHOT: "the guest has no snapshot from before the patch",
    Reason.OUTSIDE_CHANGES: "the snapshot does not cover all data that the update may have changed",
    Reason.SHARED_VOLUME: "other guests use a volume of this guest",
    Reason.STATE_NOT_KEPT: "the guest's current state cannot be kept",
}
_BEFORE_ROLLBACK: dict[str, str] = {
    Reason.SHARED_VOLUME: "before a rollback, stop the other guests that use the volume",
    Reason.STATE_NOT_KEPT: "before a rollback, free space for the guest's current state, or add a backup storage",
}


@dataclass(frozen=True, kw_only=True)
class DowngradedUpdate:
    """An update that was taken back, by its source package."""

    source: str
    version: str
    old_version: str


@dataclass(frozen=True, kw_only=True)
class Repair:
    """The remedies that one task has tried or ruled out."""

    task_id: str = ""
    remedies: Remedies = field(default_factory=Remedies)
    #: Whether downgrades have ended the failure.
    has_worked: bool = False
    #: The updates that stay downgraded, the likeliest first, and the number that the bisection has installed again.
    downgraded: list[DowngradedUpdate] = field(default_factory=list)
    reinstalled: int = 0
    #: If it has worked: what had failed, and the log line that explains that, with its service or file.
    symptom: str = ""
    log_line: str = ""
    log_source: str = ""

    @property
    def headline(self) -> str:
        """Return the headline of a guest that downgrades have repaired."""
        if not self.downgraded:
            return "repaired by a downgrade; all updates are installed again"
        names = [spelled_out(one.source) for one in self.downgraded]
        what = counted(len(names), "update") if names[_IN_HEADLINE:] else " and ".join(names)
        return f"repaired by a downgrade of {what}"

    @property
    def doubts_data(self) -> bool:
        """Return whether a downgrade may have damaged data, so that the admin needs the state from before it."""
        was_downgraded = not {Remedy.DOWNGRADE_SUSPECTS, Remedy.DOWNGRADE_OTHERS}.isdisjoint(self.remedies.tried)
        remedies = self.remedies
        return was_downgraded and bool(remedies.migration or remedies.smaller_files or remedies.is_data_unread)

    @property
    def before_rollback(self) -> str:
        """Return what an admin must do before a requested rollback can succeed; empty if nothing is known."""
        return _BEFORE_ROLLBACK.get(self.remedies.reason, "") if self.remedies.last == Remedy.ALERT else ""

    def record(self) -> ResultRecord:
        """Return what was tried, why nothing better was, and what is known of the data."""
        versions = [
            f"{spelled_out(one.source)} {short(one.version)} to {short(one.old_version)}" for one in self.downgraded
        ]
        return result_record.of(
            downgraded=first_of(versions, _NAMED),
            repair=[*self._steps(), doubt(self.remedies) if self.remedies.smaller_files else ""],
            kept_state=data_copy(self.remedies),
        )

    def _steps(self) -> list[str]:
        remedies = self.remedies
        if self.has_worked:
            again = self.reinstalled and f"a bisection installed {counted(self.reinstalled, 'update')} again"
            return [
                "a downgrade in the running guest fixed the failure, without a rollback",
                again or "",
                self._compared(),
            ]
        if remedies.reason == Reason.SWITCHED_OFF:
            return ["none was tried, because automatic downgrades and rollbacks are off"]
        if remedies.last != Remedy.ALERT or Remedy.ROLL_BACK in remedies.tried:
            return [self._why_no_downgrade()]
        why = _NO_ROLLBACK.get(remedies.reason, "a rollback is unsafe")
        detail = f": {phrases.value(remedies.obstacle)}" if remedies.obstacle else ""
        no_downgrade = "" if remedies.reason == Reason.IN_DOUBT else self._why_no_downgrade()
        return [f"not rolled back, because {why}{detail}", no_downgrade]

    def _why_no_downgrade(self) -> str:
        remedies = self.remedies
        if remedies.migration:
            return f"{_NO_DOWNGRADE[Reason.MIGRATED]}: {phrases.value(remedies.migration)}"
        # After an alert the reason is that against a rollback, so the attempts have to tell.
        was_tried = any(one != Remedy.ROLL_BACK for one in remedies.tried)
        return (
            _NO_DOWNGRADE.get(remedies.reason)
            or _NO_DOWNGRADE[Reason.INEFFECTIVE if was_tried else Reason.NO_DOWNGRADE]
        )

    def _compared(self) -> str:
        if self.remedies.smaller_files:
            return ""
        if self.remedies.is_data_unread:
            return doubt(self.remedies)
        if not (count := self.remedies.compared_files):
            return "no data files were compared"
        return f"the sizes of {counted(count, 'data file')} were compared: none was missing or smaller afterwards"


def doubt(check: DataCheck) -> str:
    """Return why a downgrade may have damaged data; empty if the comparison has shown no reason."""
    if check.smaller_files:
        return f"data files that were missing or smaller after a downgrade: {first_of(check.smaller_files, _NAMED)}"
    unread = "the data files could not be compared, so check that the older version has not damaged any data"
    return unread if check.is_data_unread else ""


def data_copy(check: DataCheck) -> str:
    """Return the value of Kept state for the copy of the data folders; empty without one."""
    copy = check.data_copy
    return copy and f"{copy} in the guest has a copy of the compared files from before the downgrade"
