"""The queries for the evidence of one check. A failed one raises, since an empty answer would hide an edit."""

from dataclasses import dataclass, field

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.target_query import Commands, Query, QueryResult


@dataclass(frozen=True)
class Readings:
    """Each query runs once, however many symptoms of a service need its answer."""

    target: Commands
    _answers: dict[tuple[str, ...], QueryResult] = field(default_factory=dict)

    def ask(self, subject: str, *queries: Query) -> list[QueryResult]:
        """Return the answers. Raises MachineError with a sentence that begins with ``subject``."""
        new = [one for one in queries if tuple(one.argv) not in self._answers]
        for query, answer in zip(new, target_query.run_queries(self.target, new), strict=True):
            self._answers[tuple(query.argv)] = answer
        answers = [self._answers[tuple(one.argv)] for one in queries]
        if any(one.code != 0 for one in answers):
            raise MachineError(f"{subject} could not be read.")
        return answers
