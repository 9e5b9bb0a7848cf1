"""The state of a guest that is kept before a rollback or a downgrade, so that its files can be recovered."""

from dataclasses import dataclass
from datetime import timedelta
from typing import Annotated, Literal

from annotated_types import MaxLen

#: The retention of a state that has no discarded data.
LIFETIME = timedelta(days=14)
#: The age at which discarded data gets its reminder, and the time from that reminder to its removal.
LAST_COPY_LIFETIME, NOTICE = timedelta(days=90), timedelta(days=3)
#: What a snapshot of any kind prevents in Proxmox VE, for plans and descriptions.
PREVENTS = "prevents migration on LVM-thin, moving a volume with deletion of its source, and conversion to a template"
#: Kept states in one report, and characters of a line of shell.
MAX_STATES, MAX_COMMAND = 16, 8192
#: Seconds that a rollback may need for the shutdown and the copy.
SECONDS = 4 * 3600 + 600
#: What begins the name of a kept snapshot or stream, and what ends that of a stream.
KEPT, STREAM = "nanny-kept-", "-zfs"
_NOTE = "nanny-ops keeps this state"

#: ``stream``: the changes since a snapshot, in files that ``zfs send`` has written.
Method = Literal["snapshot", "stream", "backup"]
Change = Literal["rollback", "downgrade"]


@dataclass(frozen=True, kw_only=True)
class KeptState:
    """The state of a guest's volumes just before a rollback or a downgrade."""

    #: The name of the snapshot or stream, or the volume of the backup.
    name: Annotated[str, MaxLen(512)]
    method: Method
    before: Change
    #: In UTC.
    made_at: Annotated[str, MaxLen(64)]
    #: The node on which the commands must run.
    node: Annotated[str, MaxLen(255)] = ""
    #: The snapshot without which a stream cannot be read.
    base: Annotated[str, MaxLen(64)] = ""
    #: The line of shell that makes the files readable in ``folder``, and the one that undoes that.
    open_command: Annotated[str, MaxLen(MAX_COMMAND)] = ""
    close_command: Annotated[str, MaxLen(MAX_COMMAND)] = ""
    folder: Annotated[str, MaxLen(255)] = ""
    #: The line of shell that deletes the state.
    remove_command: Annotated[str, MaxLen(MAX_COMMAND)] = ""
    #: Whether the state was gone after the rollback.
    is_lost: bool = False
    #: Whether data looked destroyed after the downgrade, so that this state may be its only copy.
    is_last_copy: bool = False

    @property
    def has_discarded_data(self) -> bool:
        """Return whether it has data that its guest has lost, so that no date ends it without a reminder."""
        return self.before == "rollback" or self.is_last_copy


KeptStates = Annotated[list[KeptState], MaxLen(MAX_STATES)]


def is_kept_state(name: str) -> bool:
    """Return whether a name is that of a kept snapshot or stream."""
    return name.startswith(KEPT)


def method_of(name: str) -> Method:
    """Return how a state was kept, by its name."""
    return "backup" if ":" in name else "stream" if name.endswith(STREAM) else "snapshot"


def description(operation_id: str, before: Change) -> str:
    """Return the description of a kept snapshot, or the note of a kept backup; ``snapshot.maker_of`` reads it."""
    return (
        f"Made before operation {operation_id}; {_NOTE} from before a {before}. "
        f"'nanny-ops snapshot list' shows for how long. A snapshot {PREVENTS}."
    )


def is_description(text: str) -> bool:
    """Return whether a description or note is that of a kept state."""
    return f"; {_NOTE} " in text
