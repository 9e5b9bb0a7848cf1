"""What a service has answered, and how that is worse than its answer before the patch."""

from dataclasses import dataclass, field
from typing import NamedTuple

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

    def worsening(self, old: "Answer", now: float) -> Worsening | None:
        """Return the first thing that worked in an earlier answer and no longer does; ``now`` is the target's clock."""
        for name, before in old.steps.items():
            if self._is_uncompared(name, old):
                continue
            if before.problem or (name in self.steps and not self.steps[name].problem):
                continue
            failed = self.steps.get(name) or self._last_failure()
            why = f"it answers '{failed.said}'" if failed.said else failed.problem
            return Worsening(f"no longer {name}: {why}" if why else f"no longer {name}", failed.said, before.is_firm)
        if old.certificate and self.certificate:
            predicate = certificate.worsening(old.certificate, self.certificate, self.server_name, now)
            return Worsening(predicate, "", is_firm=False) if predicate else None
        return None

    def _is_uncompared(self, step: str, old: "Answer") -> bool:
        """Return whether a step names a database, and one of two answers has too many of those to list them."""
        return step.startswith("has ") and MANY_DATABASES in (*old.steps, *self.steps)

    def _last_failure(self) -> Outcome:
        """Return the failure that has ended the exchange early; an empty outcome if none has."""
        return next(reversed(self.steps.values()), Outcome())
