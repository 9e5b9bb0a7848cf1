"""The last failure that a target has survived, kept for its failure details, since retention deletes the order."""

from dataclasses import dataclass, field, replace
from typing import Self

from nanny_ops.protocol import data_loss
from nanny_ops.protocol.operation import Outcome
from nanny_ops.protocol.verdict import TargetVerdict


@dataclass(frozen=True, kw_only=True)
class Harm:
    """A patch that was rolled back, broke a clone, or stopped at a package."""

    order_id: str
    verdict: TargetVerdict
    #: The rollbacks of its run, and the time whose writes they have discarded, if all of that is known.
    rollbacks: int = 0
    discarded_seconds: int | None = None
    #: Of the rollbacks whose clock times are known.
    periods: list[data_loss.Period] = field(default_factory=list)

    @classmethod
    def of(cls, order_id: str, verdict: TargetVerdict) -> Self:
        """Read the verdict on a patch."""
        return cls(
            order_id=order_id,
            verdict=replace(verdict, search=None),
            rollbacks=1 if verdict.reason(Outcome.ROLLED_BACK) else 0,
            discarded_seconds=verdict.discarded_seconds,
            periods=data_loss.periods(verdict.discarded_from, verdict.discarded_seconds),
        )

    def adding(self, later: Self) -> Self:
        """Return the harm after the patch without the suspects has failed too."""
        times = [one.discarded_seconds for one in (self, later) if one.rollbacks]
        seconds = sum(filter(None, times)) if times and None not in times else None
        periods = [*self.periods, *later.periods]
        return replace(self, rollbacks=self.rollbacks + later.rollbacks, discarded_seconds=seconds, periods=periods)

    @property
    def is_repaired_by_downgrade(self) -> bool:
        """Return whether a downgrade has ended the failure."""
        return self.verdict.reason("downgraded") is not None

    def discarded(self) -> list[str]:
        """Return the Data loss values of all its rollbacks."""
        return data_loss.describe(self.periods, self.rollbacks, self.discarded_seconds)
