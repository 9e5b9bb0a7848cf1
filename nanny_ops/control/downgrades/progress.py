"""The stored request of a downgrade, and how far it has come."""

from dataclasses import dataclass, field
from datetime import datetime
from typing import Literal

from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.downgrade_run import DowngradeRequest, SearchAnswer, SearchQuestion, SearchStep, SymptomState
from nanny_ops.protocol.patch_order import PatchOptions
from nanny_ops.protocol.text.clock import EPOCH

Step = Literal["", "downgrade", "check", "reinstall"]


@dataclass(frozen=True, kw_only=True)
class DowngradeSpec(DowngradeRequest):
    """A request with what its plan has added."""

    name: str
    place: tuple[str, str]
    #: The options of its patches.
    options: PatchOptions
    warnings: list[str] = field(default_factory=list)


@dataclass(kw_only=True)
class SearchProgress:
    """The state of a search."""

    #: The finished tests.
    steps: list[SearchStep] = field(default_factory=list)
    #: The open question, or else its answer until that is added to ``steps``.
    question: SearchQuestion | None = None
    answer: SearchAnswer | None = None
    #: The sources that are confirmed as faulty.
    faulty: list[str] = field(default_factory=list)


@dataclass(kw_only=True)
class Progress:
    """It is stored as the order's result, so its fields keep their names."""

    #: The orders so far, and what the last of them does; empty between two.
    orders: list[str] = field(default_factory=list)
    step: Step = ""
    #: The sentence that says what this step does.
    activity: str = ""
    #: The sources that are still to be downgraded or tried, the likeliest first.
    waiting: list[str] = field(default_factory=list)
    #: The downgraded updates: those that no check has judged yet, and those whose downgrade has ended a symptom.
    on_trial: list[RecentUpdate] = field(default_factory=list)
    guilty: list[RecentUpdate] = field(default_factory=list)
    #: The sources that a search has installed again, and those that it could not try.
    cleared: list[str] = field(default_factory=list)
    skipped: list[str] = field(default_factory=list)
    #: The keys of the symptoms that have not ended, and what the last check has said about them.
    symptoms: list[str] = field(default_factory=list)
    symptom: SymptomState = "unknown"
    #: When the target has had its last downgrade.
    changed_at: datetime = EPOCH
    has_changed: bool = False
    needs_reboot: bool = False
    #: All that its last downgrade has left running with the newer version, and the services that it waits for.
    not_restarted: list[str] = field(default_factory=list)
    waits_for: list[str] = field(default_factory=list)
    #: Whether the trial has made the target worse.
    is_worse: bool = False
    is_cancelled: bool = False
    #: None for a named downgrade, and for a search that was started before 0.9.0.
    search: SearchProgress | None = None

    @property
    def downgraded(self) -> list[RecentUpdate]:
        """Return all updates that it has left downgraded."""
        return [*self.guilty, *self.on_trial]
