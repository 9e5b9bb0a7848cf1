"""What a service has answered, and how that is worse than its answer before the patch."""

from dataclasses import dataclass, field, replace
from typing import NamedTuple

from nanny_ops.diagnosis.comparison import Observation, compare, usual
from nanny_ops.machine.procedure.health import certificate
from nanny_ops.machine.procedure.health.certificate import Certificate

#: The step that ``servers.sh`` prints in place of more than 40 databases.
MANY_DATABASES = "has many databases"


class Outcome(NamedTuple):
    """How a step has ended: a problem that is empty if it passed, the server's words, and the weight of a failure."""

    problem: str = ""
    said: str = ""
    is_firm: bool = False


class Worsening(NamedTuple):
    """The words after the name of an answer, what the server said, and whether that is firm evidence."""

    predicate: str
    said: str
    is_firm: bool


@dataclass(frozen=True, kw_only=True)
class Answer:
    """The steps of one exchange by their names, such as ``greets``; none if the server could not be asked."""

    protocol: str
    unit: str
    steps: dict[str, Outcome] = field(default_factory=dict)
    certificate: Certificate | None = None
    server_name: str = ""
    #: Differs once another process serves.
    process: str = ""

    @property
    def serves(self) -> bool:
        """Return whether its first step has passed."""
        return any(not outcome.problem for outcome in list(self.steps.values())[:1])

    def observe(self, name: str) -> list[Observation]:
        """Return its steps as the abilities of a subject."""
        return [
            Observation("answer", name, step, not end.problem, self.unit, quote=end.said)
            for step, end in self.steps.items()
        ]

    def worsening(self, old: "Answer", now: float) -> Worsening | None:
        """Return the first thing that worked in an earlier answer and no longer does; ``now`` is the target's clock."""
        for lost in compare(usual(old.observe("")), self.observe("")):
            if worse := self.lost_step(lost.seen.ability, old):
                return worse
        return self.worse_certificate(old, now)

    def lost_step(self, step: str, old: "Answer") -> Worsening | None:
        """Return the words for a step that no longer passes; None for a database where there are too many to list."""
        if step.startswith("has ") and MANY_DATABASES in (*old.steps, *self.steps):
            return None
        failed = self.steps.get(step) or self._last_failure()
        why = f"it answers '{failed.said}'" if failed.said else failed.problem
        return Worsening(
            f"no longer {step}: {why}" if why else f"no longer {step}", failed.said, old.steps[step].is_firm
        )

    def worse_certificate(self, old: "Answer", now: float) -> Worsening | None:
        """Return how its certificate is worse than that of an earlier answer."""
        if old.certificate is None or self.certificate is None:
            return None
        predicate = certificate.worsening(old.certificate, self.certificate, self.server_name, now)
        return Worsening(predicate, "", is_firm=False) if predicate else None

    def without_quotes(self) -> "Answer":
        """Return it without the server's words."""
        return replace(self, steps={step: end._replace(said="") for step, end in self.steps.items()})

    def _last_failure(self) -> Outcome:
        """Return the failure that has ended the exchange early; an empty outcome if none has."""
        return next(reversed(self.steps.values()), Outcome())
