"""Whether there is direct evidence that an update caused a failure, and how urgent a failure is.

Timing is no evidence, and neither is a stack trace that passes through an updated library. A failure without direct
evidence has no known cause until a downgrade or a search confirms one.
"""

from dataclasses import dataclass
from typing import Literal

from nanny_ops.protocol.regression import Regression, SuspectedUpdate


@dataclass(frozen=True)
class Cause:
    """An update that is known to have caused a failure."""

    #: The packages of that update.
    updates: list[SuspectedUpdate]
    #: ``crash``: its program crashes. ``start``: its program does not start. ``load``: one of its files cannot be
    #: loaded. ``confirmed``: removing it has ended the failure, which only the control plane knows.
    evidence: Literal["crash", "start", "load", "confirmed"]


def own_updates(symptom: Regression) -> list[SuspectedUpdate]:
    """Return the updates of the failing program's own package or image. That is a fact, and no cause."""
    return [one for one in symptom.suspects if one.why in ("unit", "updater")]


def is_admins_check(symptom: Regression) -> bool:
    """Return whether a probe or a script in ``checks.d`` fails."""
    return symptom.signal in ("probe", "check")


def is_outage(symptom: Regression) -> bool:
    """Return whether a service is down, or fails every request."""
    if symptom.signal == "request":
        return symptom.count_since is not None and not symptom.count_since.good
    return symptom.signal in ("service", "cluster", "port", "socket", "page", "answer")


def direct(symptom: Regression) -> Cause | None:
    """Return the update against which there is direct evidence; None if there is no such update."""
    named = [one for one in symptom.suspects if one.why == "named"]
    if symptom.is_defect and len({one.update for one in named}) == 1:
        return Cause(named, "load")
    return None
