"""The tries that a run has made on one target after a failed or incomplete patch, and what they have left held."""

from dataclasses import dataclass, field
from typing import Literal

from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.repair import Repair

#: ``failed``: it broke the clone, or the guest was rolled back. ``repaired``: dpkg refused a package, and the others
#: are installed. ``loss_stays``: the rollback did not end the symptom. ``inconclusive``: any other end.
TryResult = Literal["passed", "failed", "repaired", "loss_stays", "inconclusive"]
#: Why a version is held: tries on the ``guest`` or on a ``clone`` have proven it guilty, it breaks a ``rehearsal``, its
#: ``installation`` fails, the evidence has ``suspected`` it, or the search has left it ``undecided``.
Proof = Literal["guest", "clone", "rehearsal", "installation", "suspected", "undecided"]
#: Why the tries of a run have ended, with the sentence for each code.
STOPS = {
    "done": "",
    "postponed": "The remaining updates were postponed, because a failure might have needed a second rollback.",
    "window": "No further patch followed, because the maintenance window had no time left.",
    "tries": "No further patch followed, because the limit of patches per run was reached.",
    "given_up": "No further patch followed, because too many patches have failed.",
    "stopped": "No further patch followed, because the rollout was stopped.",
    "obstacle": "No further patch was possible in this run.",
}


@dataclass(frozen=True, kw_only=True)
class Try:
    """A patch of a guest or of its clone, with the reboot, the checks and the rollback that belong to it."""

    order_id: str
    result: TryResult
    on_clone: bool = False
    #: Of one that has passed: whether it has left updates out, as for a failed download.
    is_incomplete: bool = False
    #: The number of packages, images and applications that it has changed.
    updates: int = 0
    seconds: int = 0
    #: From its snapshot to its rollback; null without a rollback, or if that time is unknown.
    discarded_seconds: int | None = None
    #: The time of that snapshot in UTC; null if unknown.
    discarded_from: str | None = None
    #: As in its verdict.
    repair: Repair | None = None
    kept_states: list[KeptState] = field(default_factory=list)

    @property
    def is_rolled_back(self) -> bool:
        """Return whether it has cost the guest a rollback."""
        return not self.on_clone and self.result in {"failed", "loss_stays"}


@dataclass(frozen=True, kw_only=True)
class HeldVersion:
    """A version that the tries have left uninstalled."""

    name: str
    version: str
    proof: Proof


@dataclass(frozen=True, kw_only=True)
class SearchRecord:
    """The tries of a target in one run; the first is its ordinary patch."""

    tries: list[Try] = field(default_factory=list)
    #: Why they have ended, such as ``done`` or ``window``, and the words of an obstacle; empty while they go on.
    stop: str = ""
    detail: str = ""
    held: list[HeldVersion] = field(default_factory=list)
    #: Whether no later run tests the ``undecided`` versions.
    is_final: bool = False
    #: What the first failure has broken, or the loss that has stayed after a rollback, as sentences.
    symptom: list[str] = field(default_factory=list)
    #: The snapshot that leads back to the packages from before the run; empty if nothing was installed.
    snapshot: str = ""
    #: The log line that explains the symptom, and its service or file.
    log_line: str = ""
    log_source: str = ""

    @property
    def is_search(self) -> bool:
        """Return whether they follow a harmful update, and do not merely repeat an incomplete patch."""
        others = [one for one in self.tries if not one.is_incomplete]
        if len(others) == 1 and self.tries[0].is_incomplete:
            return others[0].on_clone or others[0].result not in {"passed", "inconclusive"}
        return bool(others)

    @property
    def first(self) -> Try:
        """Return the try with which the search has begun."""
        return next((one for one in self.tries if not one.is_incomplete), self.tries[0])

    @property
    def kept(self) -> list[Try]:
        """Return the tries whose updates the guest has now."""
        return [one for one in self.tries if one.updates and not one.on_clone and one.result in {"passed", "repaired"}]

    @property
    def installed(self) -> int:
        """Return the number of updates that the guest has got."""
        return sum(one.updates for one in self.kept)

    @property
    def rollbacks(self) -> int:
        """Return how often the guest was rolled back."""
        return sum(one.is_rolled_back for one in self.tries)

    @property
    def failures(self) -> int:
        """Return how many of them have broken the guest or its clone."""
        return sum(one.result in {"failed", "loss_stays"} for one in self.tries)

    @property
    def discarded_seconds(self) -> int | None:
        """Return the time whose writes all its rollbacks have discarded; None without any, or if one is unknown."""
        known = [one.discarded_seconds for one in self.tries if one.discarded_seconds is not None]
        return sum(known) if known and len(known) >= self.rollbacks else None

    def try_of(self, order_id: str) -> Try | None:
        """Return the try of a patch, if that has ended."""
        return next((one for one in self.tries if one.order_id == order_id), None)
