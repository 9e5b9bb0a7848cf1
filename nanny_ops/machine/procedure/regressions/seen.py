"""The readings of one check together."""

from dataclasses import dataclass, field

from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.regressions.changes import Changes
from nanny_ops.machine.procedure.regressions.symptom import Symptom


@dataclass(frozen=True, kw_only=True)
class Seen:
    """All that one check has read."""

    symptoms: list[Symptom]
    changes: Changes
    #: None if the states were not read.
    look: Sample | None = None
    may_read_logs: bool = True
    has_read_logs: bool = False
    #: As in ``States``.
    stopped: set[str] = field(default_factory=set)
    unsettled: set[str] = field(default_factory=set)
    #: The keys of the symptoms that a downgrade or a search tests. Their return is no new failure.
    tested: list[str] = field(default_factory=list)
    #: The keys of the symptoms that the admin has accepted.
    accepted: list[str] = field(default_factory=list)
