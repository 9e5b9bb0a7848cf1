"""Read the profiles that checks and patches have kept of the target, and compare them with its present one."""

from dataclasses import dataclass
from datetime import datetime

from nanny_ops.diagnosis import profile, profile_history
from nanny_ops.diagnosis.profile import Change, Profile
from nanny_ops.diagnosis.profile_history import Entry, History
from nanny_ops.diagnosis.survey import Survey, Unchecked, optional, shared
from nanny_ops.protocol.text import clock

_NONE_KEPT = "no profile of the target is kept yet; each check and patch takes one"


@dataclass(frozen=True)
class Comparison:
    """The history and the present profile; ``at`` is the time of the node, as all times of the history are."""

    history: History
    present: Profile
    at: datetime
    changes: list[tuple[Change, Entry | None]]

    def age(self, time: datetime) -> float:
        """Return the seconds since a time of the history."""
        return max(0, (self.at - time).total_seconds())


@shared
def comparison(survey: Survey) -> Comparison:
    """Compare the target with its last good state; without a history nothing runs in it. Raises Unchecked."""
    time, _, text = survey.run("profile kept").require().text.partition("\n")
    history, at = profile_history.from_text(text), clock.parse_reported(time.removeprefix("now "))
    if history is None or at is None:
        raise Unchecked(_NONE_KEPT)
    pages = survey.run("profile pages") if history.pages() else None
    present = profile.parse(survey.run("profile now").require().lines)
    if present is None:
        raise Unchecked("the present profile is incomplete; it needs awk, timeout and an answer of systemd")
    if present.system != history.system:
        raise Unchecked("the kept profile is that of an earlier guest with this ID")
    if pages and not pages.ok:
        survey.skip(f"its pages were not fetched: {pages.failure}")
    present = present.with_items(filter(None, map(profile.parse_item, pages.lines if pages else [])))
    for kind in present.left_out:
        survey.skip(f"there are too many {kind}s to compare them")
    return Comparison(history, present, at, profile_history.changes(history, present, at))


def is_comparison_lost(survey: Survey) -> bool:
    """Return whether a reading of the profiles timed out, which might have shown that something was always so."""
    return any(output.command.startswith("profile ") for _, output in survey.lacked)


def unchanged_for(survey: Survey, kind: str, name: str) -> float | None:
    """Return the age of the first profile, if a service or port has been as it is now ever since."""
    known = optional(comparison, survey)
    item = known and known.present.find(kind, name)
    return known.age(known.history.first) if known and item and known.history.all_along(item) else None


def last_ran(survey: Survey, unit: str) -> float | None:
    """Return the age of the last profile in which a service ran that has failed or stopped since."""
    if known := optional(comparison, survey):
        for change, entry in known.changes:
            if entry and entry.steady and change.lost and change.item.name == unit:
                return known.age(entry.last)
    return None


def serving(survey: Survey) -> list[str]:
    """Return the names of what serves now. Pages are left out, since a wrong page can have a good status."""
    known = optional(comparison, survey)
    if known is None:
        return []
    lost = {change.item.name for change, _ in known.changes if change.lost}
    return [item.name for item in known.present.items if item.works and item.kind != "page" and item.name not in lost]
