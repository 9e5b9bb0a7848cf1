"""The stored request of a downgrade, and how far it has come."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

from nanny_ops.control.failures.interface import Damage
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SearchAnswer, SearchQuestion, SearchStep, SymptomState
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text.clock import EPOCH

Step = Literal["", "downgrade", "check", "reinstall"]


@dataclass(frozen=True)
class Group:
    """Source packages that can only be installed together, and all other candidates that they need."""

    sources: list[str]
    needs: list[str] = field(default_factory=list)


@dataclass(frozen=True, kw_only=True)
class DowngradeSpec(DowngradeRequest):
    """A request with what its plan has added."""

    name: str
    place: TargetId
    #: The options of its patches.
    options: PatchOptions
    warnings: list[str] = field(default_factory=list)
    #: For the kernel of a node: the kernel to pin, or empty if there is nothing to do. None for packages.
    kernel: str | None = None
    #: For a search that started by itself: the task whose downgrade has repaired the guest.
    repaired_by: str = ""


@dataclass(frozen=True)
class Ending:
    """The result of a search that found no faulty update. It is reported once the target has its last state."""

    outcome: Outcome
    record: ResultRecord
    symptom: SymptomState = "unknown"
    cleared: list[str] = field(default_factory=list)
    #: The sources that stay downgraded; only an automatic search leaves any.
    downgraded: list[str] = field(default_factory=list)
    #: Whether it follows from the test results, and not from a failed step, a deadline or a cancellation.
    is_finding: bool = False
    #: Whether those sources keep the holds of the repair, because a further search could not tell them apart either.
    keeps_holds: bool = False


@dataclass(kw_only=True)
class SearchProgress:
    """The state of a search."""

    #: The updates that take part, their order, and the reason for each update that is left out.
    candidates: list[RecentUpdate] = field(default_factory=list)
    groups: list[Group] = field(default_factory=list)
    left_out: dict[str, str] = field(default_factory=dict)
    #: The candidates that stay installed, because they may have migrated data during the search, and their needs.
    migrated: list[str] = field(default_factory=list)
    #: The source that is tested alone first, such as the failing program's own package; empty without one.
    suspect: str = ""
    #: The services that fail, and the other services that each step restarts too.
    failing: list[str] = field(default_factory=list)
    restarts: list[str] = field(default_factory=list)
    #: Whether each step reboots the guest, because the failure has shown only after a reboot.
    reboots: bool = False
    #: The failing services that the last step has left running with another version than the installed one.
    stale: list[str] = field(default_factory=list)
    #: The keys of the failures that show only some time after a restart, and of the crashes that belong to them.
    delayed: list[str] = field(default_factory=list)
    crashes: list[str] = field(default_factory=list)
    #: For such a failure: the seconds that each test after a change has lasted, by its index in ``steps``.
    durations: dict[str, int] = field(default_factory=dict)
    #: The keys of the failures that were open at the start, and those that the last check showed as ended.
    reported: list[str] = field(default_factory=list)
    ended: list[str] = field(default_factory=list)
    #: The damage of a failed patch. A passed test closes it, so the search opens it again with each change.
    patch_damage: Damage | None = None
    #: The services that failed in that patch, and that the last step did not try to start, such as protected services.
    not_started: list[str] = field(default_factory=list)
    #: The finished tests, and the sets of downgraded sources that apt refused.
    steps: list[SearchStep] = field(default_factory=list)
    refused: list[list[str]] = field(default_factory=list)
    #: The sources that are downgraded if the current order succeeds, and those that the next test needs downgraded.
    expected: list[str] = field(default_factory=list)
    wanted: list[str] = field(default_factory=list)
    #: Whether a step was lost or interrupted, so that some of ``Progress.on_trial`` may be installed.
    is_uncertain: bool = False
    #: What dpkg has left unfinished in a step; empty if it has not, or if a later step has repaired that.
    unfinished: str = ""
    #: How often in a row the search has waited for its target, and the end of the present pause.
    pauses: int = 0
    paused_until: datetime | None = None
    #: When the current test began, whether a check has run since the last change, and why a test was last unclear.
    testing_since: datetime | None = None
    is_checked: bool = False
    why_unclear: str = ""
    #: The open question, or else its answer until that is added to ``steps``.
    question: SearchQuestion | None = None
    answer: SearchAnswer | None = None
    #: The sources that are confirmed as faulty.
    faulty: list[str] = field(default_factory=list)
    #: Set while the search brings the target into its last state; and how the last attempt at that failed.
    ending: Ending | None = None
    is_ending_placed: bool = False
    has_given_up: bool = False
    #: Whether the updates that an automatic search has left downgraded without a cause are still held.
    is_held: bool = False
    restore_failure: ResultRecord | None = None


@dataclass(kw_only=True)
class Progress:
    """It is stored as the order's result, so its fields keep their names."""

    #: The orders so far, and what the last of them does; empty between two.
    orders: list[str] = field(default_factory=list)
    step: Step = ""
    #: The sentence that says what this step does.
    activity: str = ""
    #: The sources to downgrade, or the candidates of a search.
    waiting: list[str] = field(default_factory=list)
    #: The downgraded updates: those that no check has judged yet, and those whose downgrade has ended a symptom.
    on_trial: list[RecentUpdate] = field(default_factory=list)
    guilty: list[RecentUpdate] = field(default_factory=list)
    #: The sources that a search has shown not to cause the failure.
    cleared: list[str] = field(default_factory=list)
    #: The keys of the symptoms that have not ended, and what the last check has said about them.
    symptoms: list[str] = field(default_factory=list)
    symptom: SymptomState = "unknown"
    #: When a downgrade or a step of a search last changed the target.
    changed_at: datetime = EPOCH
    has_changed: bool = False
    needs_reboot: bool = False
    #: All that its last downgrade has left running with the newer version, and the services that it waits for.
    not_restarted: list[str] = field(default_factory=list)
    waits_for: list[str] = field(default_factory=list)
    is_cancelled: bool = False
    #: The services that its patches restarted.
    restarted: list[str] = field(default_factory=list)
    #: As at the start: the description of each failure by its key, and the CVEs that each update fixes by its source.
    descriptions: dict[str, str] = field(default_factory=dict)
    cves: dict[str, list[str]] = field(default_factory=dict)
    #: The result; None until the end, and if only the order's reason is known.
    record: ResultRecord | None = None
    #: None for a named downgrade, and for an ended search whose steps are unknown.
    search: SearchProgress | None = None

    @property
    def downgraded(self) -> list[RecentUpdate]:
        """Return all updates that it has left downgraded."""
        return [*self.guilty, *self.on_trial]
