"""The fields Data loss, Kept state and Recovery: which changes a rollback discarded, and where they still are."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta

from nanny_ops.protocol import kept_state, result_record
from nanny_ops.protocol.kept_state import KeptState
from nanny_ops.protocol.result_record import ResultRecord
from nanny_ops.protocol.text import local_times
from nanny_ops.protocol.text.clock import parse_reported
from nanny_ops.protocol.text.duration import in_words

#: For a rollback whose times are unknown.
UNTIMED = "changes made since the snapshot were discarded"
#: A failed rollback may have ended before or after it restored the disks.
UNCERTAIN = f"unknown: if the rollback restored the disks, {UNTIMED}"
DESTROYED = "data looked destroyed after a downgrade"
#: The action for every guest, since nanny-ops cannot see every kind of incoming data.
CHECK = "check whether the guest received data during that time"
_RECOVER = "copy any missing data from the kept state"
_METHODS = {"snapshot": "snapshot", "stream": "ZFS stream", "backup": "backup"}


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
    """Return a record whose first actions are those for its data loss, if it has any."""
    if not record.values("data_loss"):
        return record
    return record.replacing(action=[CHECK, _RECOVER if record.values("kept_state") else None, *record.advice()])


def part_of(record: ResultRecord) -> ResultRecord:
    """Return the fields of a record that are about discarded data; none if it has lost no data."""
    return (
        record.only("data_loss", "kept_state", "recovery").replacing("")
        if record.values("data_loss")
        else ResultRecord()
    )


def kept(states: Sequence[KeptState], *, before_downgrades: bool = False) -> ResultRecord:
    """Return where some states are kept, and the commands for those with discarded data, or else for all."""
    lost = [f"the storage destroyed the {_METHODS[one.method]} {one.name} too" for one in states if one.is_lost]
    states = [one for one in states if not one.is_lost]
    commands = [line for one in states if before_downgrades or one.has_discarded_data for line in _recovery(one)]
    damaged_at = min((one.made_at for one in states if one.is_last_copy), default="")
    places = [_where(one, damaged_at) for one in states]
    return result_record.of(data_loss=lost, kept_state=places, recovery=commands)


def _where(state: KeptState, damaged_at: str) -> str:
    made_at = parse_reported(state.made_at)
    if state.has_discarded_data or made_at is None:
        end = f"until you remove it, or {kept_state.NOTICE.days} days after a reminder"
    else:
        end = f"at least until {local_times.moment(made_at + kept_state.LIFETIME)}"
    what = f"the state from before the {state.before}"
    if state.is_last_copy:
        what += " (with the intact data)"
    elif damaged_at and state.made_at > damaged_at:
        what += " (with the data that the downgrade has damaged)"
    return f"{_METHODS[state.method]} {state.name} has {what}, {end}"


def _recovery(state: KeptState) -> list[str]:
    """Return the commands with shell comments, so that a line can be pasted together with its comment."""
    if not state.open_command:
        return []
    return [
        f"# as root on {state.node or 'the node'}: show the files from before the {state.before} in {state.folder}",
        state.open_command,
        f"# after copying the files, close {state.folder}",
        state.close_command,
    ]


def _without_times(rollbacks: int, seconds: int | None) -> str:
    if rollbacks > 1:
        total = "" if seconds is None else f" ({in_words(seconds)} in total)"
        return f"{rollbacks} rollbacks discarded the changes made since their snapshots{total}"
    if seconds is None:
        return UNTIMED
    return f"changes made in the {in_words(seconds)} between the snapshot and the rollback were discarded"
