"""The file through which a person's decision reaches the supervisor of an upgrade that waits for a repair."""

from pathlib import Path

import msgspec

from nanny_ops.protocol.repair_wait import RepairDecision

NAME = "decision.json"


def write(directory: Path, decision: RepairDecision) -> None:
    """Put a decision into a job's directory, unless its wait has one. Raises OSError."""
    if read(directory, decision.number) is None:
        draft = directory / f"{NAME}.new"
        draft.write_bytes(msgspec.json.encode(decision))
        draft.replace(directory / NAME)


def read(directory: Path, number: int) -> RepairDecision | None:
    """Return the decision on the wait with this number. One that a crash has torn is none, so it is written again."""
    try:
        decision = msgspec.json.decode((directory / NAME).read_bytes(), type=RepairDecision)
    except (FileNotFoundError, msgspec.DecodeError):
        return None
    return decision if decision.number == number else None
