"""The state that a guest's applications keep outside its snapshot, and when that forbids an unattended rollback."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Annotated

from annotated_types import MaxLen

from nanny_ops.protocol.pve.volume import named_storages
from nanny_ops.protocol.text.plural import first_of

#: Files in each list of a report.
MAX_NAMED = 20
Files = Annotated[list[Annotated[str, MaxLen(1024)]], MaxLen(MAX_NAMED)]


@dataclass(frozen=True, kw_only=True)
class OutsideState:
    """The databases and settings on a guest's bind mounts and shares, by their paths in the guest."""

    files: Files = field(default_factory=list)
    #: Those that have changed since the snapshot.
    changed: Files = field(default_factory=list)
    #: Those that could not be read, or the mounts that could not be searched.
    unknown: Files = field(default_factory=list)


def why_no_rollback(projects: Sequence[str], state: OutsideState | None, served_storages: Sequence[str] = ()) -> str:
    """Return why a guest must not go back unattended; empty if it may.

    ``projects`` are the Compose projects with data outside the snapshot that have got new images.
    """
    if served_storages:
        cause = f"it serves {named_storages(served_storages)}, where other guests could lose data"
    elif projects:
        cause = f"the old images would meet newer data of {', '.join(projects)[:500]}"
    elif state is not None and state.changed:
        cause = f"the old programs would meet newer data outside the snapshot: {first_of(state.changed, 3)[:500]}"
    elif state is not None and state.unknown:
        cause = f"its data outside the snapshot could not be compared: {first_of(state.unknown, 3)[:500]}"
    else:
        return ""
    return f"The guest is not rolled back, because {cause}."
