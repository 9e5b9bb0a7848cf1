"""Whether there is direct evidence that an update caused a failure, and how urgent a failure is.

Timing is no evidence, and neither is a stack trace that passes through an updated library. A failure without direct
evidence has no known cause until a downgrade or a search confirms one. It is still reported, so doubt means no cause.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from nanny_ops.diagnosis.sources import error_causes, load_errors
from nanny_ops.protocol.regression import CRASHED, FAILS, NOT_STARTED, Regression, SuspectedUpdate
from nanny_ops.protocol.updater import UPDATER

#: The signals of a service that is down. No client can choose the log line that is quoted for these.
_DOWN = ("service", "cluster", "port", "socket")
#: Sources whose programs a unit only uses to prepare or to launch its own program.
_LAUNCHERS = frozenset({"bash", "busybox", "coreutils", "dash", "dpkg", "procps", "sudo", "systemd", "util-linux"})
#: An exit code gives no reason, and a line number points into a configuration file.
_NO_REASON = re.compile(r"(?i)process exited|failed with result|exited with|\bline \d")
_PATH = re.compile(r"(?<![\w.])/[\w.@+/-]+")
#: What each value of ``Cause.evidence`` means.
EVIDENCE = {
    "crash": "the updated program crashes",
    "start": "the updated program does not start",
    "load": "a file of that update cannot be loaded",
    "confirmed": "an earlier downgrade of this version fixed the failure",
    "earlier": "the error message mentions a file of that update",
}


@dataclass(frozen=True)
class Cause:
    """An update that is known to have caused a failure."""

    #: The packages of that update.
    updates: list[SuspectedUpdate]
    #: ``crash``: its program crashes. ``start``: its program does not start. ``load``: one of its files cannot be
    #: loaded. ``confirmed``: removing it has ended the failure, which only the control plane knows.
    #: ``earlier``: a migration kept it as the cause, because an upgrade must not drop its hold.
    evidence: Literal["crash", "start", "load", "confirmed", "earlier"]


def own_updates(symptom: Regression) -> list[SuspectedUpdate]:
    """Return the updates of the failing program's own package or image. That is a fact, and no cause.

    An empty list does not mean that the program was not updated: its package may be unknown.
    """
    own = [one for one in symptom.suspects if one.why in ("unit", UPDATER)]
    return [one for one in own if _LAUNCHERS.isdisjoint((one.name, one.source))]


def is_admins_check(symptom: Regression) -> bool:
    """Return whether a probe or a script in ``checks.d`` fails."""
    return symptom.signal in ("probe", "check")


def is_outage(symptom: Regression) -> bool:
    """Return whether a service is down, or fails every request."""
    if symptom.signal != "request":
        return symptom.signal in (*_DOWN, "page", "answer") and not symptom.is_unsteady
    if symptom.fails_every_request is not None:
        return symptom.fails_every_request
    return symptom.count_since is not None and not symptom.count_since.good


def direct(symptom: Regression) -> Cause | None:
    """Return the update against which there is direct evidence; None if there is no such update."""
    if symptom.is_weak or symptom.later_changes or symptom.is_unsteady:
        return None
    if error_causes.says(error_causes.OF_MACHINE, symptom.quote):
        return None
    named = [one for one in symptom.suspects if one.why == "named"]
    if _cannot_load(symptom) and (updates := _one_update(named, symptom)):
        return Cause(updates, "load")
    if not (updates := _one_update(own_updates(symptom), symptom)):
        return None
    if symptom.how_ended == CRASHED:
        return Cause(updates, "crash")
    return Cause(updates, "start") if _does_not_start(symptom) else None


def _one_update(chosen: Sequence[SuspectedUpdate], symptom: Regression) -> list[SuspectedUpdate]:
    """Return all packages of the chosen update; none if there are several, or if it also failed without that one."""
    sources = {one.update for one in chosen}
    if len(sources) != 1 or any(one.is_cleared for one in chosen):
        return []
    if symptom.state == FAILS and not any(one.is_installed or one.still_runs for one in chosen):
        return []
    return [*chosen, *(one for one in symptom.suspects if one.update in sources and one not in chosen)]


def _cannot_load(symptom: Regression) -> bool:
    """Return whether the quoted error says that a file of a package cannot be loaded."""
    may_quote_client = symptom.signal not in (*_DOWN, "job")
    return load_errors.is_packaged(load_errors.failed_file(symptom.quote, whole_line=may_quote_client))


def _does_not_start(symptom: Regression) -> bool:
    """Return whether a service cannot start, and its error names nothing outside the packages."""
    quote = symptom.quote
    if symptom.signal not in _DOWN or not quote or not all(map(load_errors.is_packaged, _PATH.findall(quote))):
        return False
    if load_errors.is_of_program(quote):
        return True
    is_explained = error_causes.is_of_surroundings(quote) or _NO_REASON.search(quote)
    return symptom.how_ended == NOT_STARTED and not is_explained
