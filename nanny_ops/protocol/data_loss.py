"""The values of the field Data loss: which changes the rollbacks of a guest discarded."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.duration import in_words

#: For a rollback whose times are unknown.
UNTIMED = "changes made since the snapshot were discarded"
#: A failed rollback may have ended before or after it restored the disks.
UNCERTAIN = f"unknown: if the rollback restored the disks, {UNTIMED}"
#: The words of the action for a guest on which nanny-ops saw incoming data.
RECEIVED = "received data in the discarded period"
#: The action for any other guest, since nanny-ops cannot see every kind of incoming data.
_CHECK = "check whether the guest received data during that time, and enter that data again"


@dataclass(frozen=True, kw_only=True)
class Period:
    """The time from a snapshot to the rollback to that snapshot."""

    #: In UTC.
    start: str
    seconds: int

    def describe(self) -> str:
        """Return the value for this rollback."""
        if (start := parse_reported(self.start)) is None:
            return _without_times(1, self.seconds)
        return f"changes made {local_times.period(start, start + timedelta(seconds=self.seconds))} were discarded"


def periods(start: str | None, seconds: int | None) -> list[Period]:
    """Return the period of one rollback; empty unless both its start and its length are known."""
    return [Period(start=start, seconds=seconds)] if start and seconds is not None else []


def describe(known: Sequence[Period], rollbacks: int, seconds: int | None) -> list[str]:
    """Return a value for each known period, and one for the other rollbacks; ``seconds`` is the total of all."""
    values = [one.describe() for one in known]
    if (others := rollbacks - len(known)) > 0:
        values.append(_without_times(others, None if seconds is None else seconds - sum(one.seconds for one in known)))
    return values


def with_action(record: ResultRecord) -> ResultRecord:
    """Return a record whose first action is the one for its data loss, if it has any."""
    if not record.values("data_loss"):
        return record
    actions = record.values("action")
    return record.replacing(action=[next((one for one in actions if RECEIVED in one), _CHECK), *actions])


def _without_times(rollbacks: int, seconds: int | None) -> str:
    if rollbacks > 1:
        total = "" if seconds is None else f" ({in_words(seconds)} in total)"
        return f"{rollbacks} rollbacks discarded the changes made since their snapshots{total}"
    if seconds is None:
        return UNTIMED
    return f"changes made in the {in_words(seconds)} between the snapshot and the rollback were discarded"
