"""Whether a patch is to blame for a symptom, and which of its updates. Mails, holds and offers only lay that out."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Literal

from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.protocol.regression import COUNTED, ENDED, FAILS, Regression, SuspectedUpdate
from nanny_ops.protocol.updater import UPDATER, UPDATER_RAN

#: The patch is to blame for a ``regression``. A ``suspicion`` is told, but holds nothing. A ``note`` blames no update.
Level = Literal["regression", "suspicion", "note"]
#: The ties that nearly each service has to some update of each patch, so that they alone are no evidence.
_DISTANT = ("dependency", "server", "script", UPDATER_RAN)
_OWN = ("unit", UPDATER)
#: The signals with which a program itself fails. With any other one, it may only report a failure around it.
_OUTAGES = ("service", "cluster", "process", "port", "socket")

IN_UPDATED_FILE = "The error points into an updated file."
AT_FIRST_USE = "The trouble began with the first use after the patch."
AT_FIRST_CHECK = "It has failed at the first check after the update."
OF_UPDATED_PROGRAM = "The updated program itself fails."
HAD_WORKED = "It had worked with the updates, and nothing points at one."
MAY_HAVE_WORKED = "It is not known to have failed at the first use of the updates, and nothing points at one."
USES_NO_UPDATE = "It is not known to use any of the updates."
CLEARED = "It has also failed without the updates that it uses."
UNSTEADY = "Such a change is often harmless."


@dataclass(frozen=True)
class Blame:
    """The answer for one symptom."""

    level: Level
    #: Sentences on the evidence against the patch; for a note, on the real cause.
    reason: str
    #: The updates that may be the cause, the closest first.
    suspects: list[SuspectedUpdate] = field(default_factory=list)
    #: The packages of the one update that evidence sets apart; else empty.
    likely: list[SuspectedUpdate] = field(default_factory=list)
    #: The updates that other targets leave meanwhile.
    held: list[SuspectedUpdate] = field(default_factory=list)

    @property
    def first_foreign(self) -> SuspectedUpdate | None:
        """Return the closest installed update that no patch has brought, unless another one is likely."""
        return next((one for one in self.likely or self.suspects if one.foreign and one.is_installed), None)

    @property
    def is_foreign(self) -> bool:
        """Return whether only such updates are in question, so that no downgrade or search can help."""
        return bool(self.suspects) and all(one.foreign for one in self.likely or self.suspects)


def judge(symptom: Regression) -> Blame:
    """Return whether the patch is to blame, and which update."""
    symptom = _completed(symptom)
    if symptom.other_cause and symptom.is_cause_certain:
        return Blame("note", symptom.other_cause)
    reason, suspects = _evidence(symptom)
    if not suspects:
        return Blame("note", symptom.other_cause or reason)
    doubts = _doubts(symptom, suspects)
    # A program that had worked also ends for a cause around it.
    if len(doubts) > 1 or (symptom.other_cause and reason == OF_UPDATED_PROGRAM):
        return Blame("note", symptom.other_cause or " ".join(doubts))
    named = _one_update([one for one in suspects if one.why == "named"], suspects)
    if doubts:
        likely = [] if symptom.other_cause else named
        return _as_of_now(symptom, Blame("suspicion", f"{reason} {doubts[0]}", suspects, likely))
    return _as_of_now(symptom, Blame("regression", reason, suspects, named or _one_update(suspects, suspects)))


def _doubts(symptom: Regression, suspects: Sequence[SuspectedUpdate]) -> list[str]:
    """Return what weakens the evidence. One doubt leaves a suspicion, and two leave a note."""
    found = []
    if symptom.signal == "error_line":
        found.append("A new error in a log can be harmless.")
    if not _close(suspects):
        found.append("Its own program was not updated, and no error points at an update.")
    if symptom.other_cause:
        found.append(f"The cause may also lie elsewhere. {symptom.other_cause}")
    return found


def _evidence(symptom: Regression) -> tuple[str, list[SuspectedUpdate]]:
    """Return the evidence against the patch with the updates that it applies to, or why there is none."""
    # One that is still taken back keeps the symptom in view, until it is installed again.
    used = [one for one in symptom.suspects if not (one.is_cleared and one.is_installed)]
    if not used:
        return CLEARED if symptom.suspects else USES_NO_UPDATE, []
    if symptom.is_defect and any(one.why == "named" for one in used):
        return IN_UPDATED_FILE, used
    untried = [one for one in used if not one.has_worked]
    if symptom.signal in _OUTAGES and not _close(untried) and any(one.why in _OWN for one in used):
        return OF_UPDATED_PROGRAM, used
    if not untried:
        return MAY_HAVE_WORKED if any(one.is_assumed for one in used) else HAD_WORKED, []
    if symptom.signal not in COUNTED and any(one.foreign for one in untried):
        return AT_FIRST_CHECK, untried
    return AT_FIRST_USE, untried


def _close(suspects: Sequence[SuspectedUpdate]) -> list[SuspectedUpdate]:
    return [one for one in suspects if one.why not in _DISTANT]


def _one_update(chosen: Sequence[SuspectedUpdate], suspects: Sequence[SuspectedUpdate]) -> list[SuspectedUpdate]:
    """Return the suspects with the source of the chosen ones; none if those have several sources."""
    sources = {one.update for one in chosen}
    return [one for one in suspects if one.update in sources] if len(sources) == 1 else []


def _as_of_now(symptom: Regression, blame: Blame) -> Blame:
    """Add the holds. A symptom that stays without an update clears it, and an end after its downgrade convicts it."""
    suspects, likely = blame.suspects, blame.likely
    if symptom.state == FAILS:
        suspects = [one for one in suspects if one.is_installed or one.still_runs]
        likely = [one for one in likely if one.is_installed or one.still_runs]
    held = likely or _close(suspects)
    if symptom.state == ENDED:
        removed = [one for one in suspects if not one.is_installed]
        # Newer versions come anyway, so one that came before the end proves nothing.
        taken_back = [one for one in removed if not one.is_superseded]
        held = [one for one in likely if one in taken_back] or _one_update(taken_back, taken_back)
        likely = held or [one for one in likely if one in removed]
    return replace(blame, suspects=suspects, likely=likely, held=held if blame.level == "regression" else [])


def _completed(symptom: Regression) -> Regression:
    """Return a symptom of an agent of 0.7.0 with the fields that it lacks, as far as its others tell them."""
    if symptom.is_defect is not None:
        return symptom
    cause = error_causes.in_lines([symptom.quote])
    if changed := [one.name for one in symptom.later_changes if one.kind != "package"]:
        cause = error_causes.Cause(f"{changed[0]} was changed or stopped after the patch.")
    elif symptom.is_weak and symptom.signal != "error_line":
        cause = error_causes.Cause(UNSTEADY)
    # Only the counts of jobs and requests show whether the first use has failed.
    is_assumed = symptom.signal not in ("job", "request")
    has_worked = is_assumed or bool(symptom.count_since and symptom.count_since.good)
    suspects = [
        replace(
            one, has_worked=has_worked, is_assumed=is_assumed, why="dependency" if one.why == "library" else one.why
        )
        for one in symptom.suspects
        if one.why != "neighbour"
    ]
    symptom = replace(symptom, suspects=suspects, is_defect=error_causes.is_defect(symptom.quote))
    return replace(symptom, other_cause=cause.text, is_cause_certain=cause.is_certain) if cause else symptom
