"""How one page or check has answered the requests of all checks of a patch; it is stored with the baseline."""

from dataclasses import dataclass, replace
from typing import Self


@dataclass(frozen=True)
class AnswerCount:
    """The results of one subject, without the failures that something else explains."""

    kind: str
    name: str
    looks: int = 0
    failures: int = 0
    #: How often a failure has followed a good answer.
    relapses: int = 0
    #: Whether the last answer was good, and no server has started since.
    works: bool = False

    def after(self, *, works: bool) -> Self:
        """Return the count with a further result."""
        if works:
            return replace(self, looks=self.looks + 1, works=True)
        relapses = self.relapses + 1 if self.works else self.relapses
        return replace(self, looks=self.looks + 1, failures=self.failures + 1, relapses=relapses, works=False)
