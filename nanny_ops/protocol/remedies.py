"""What a job has done about a guest that its updates broke, and the task that does the same for an earlier patch."""

from dataclasses import dataclass, field
from enum import StrEnum, auto
from typing import Annotated

from annotated_types import Ge, MaxLen

from nanny_ops.protocol.downgrade import MAX_PACKAGES, Name, Word
from nanny_ops.protocol.outside_state import Files

#: Maximum number of packages that a report names as reversible.
MAX_REVERSIBLE = 5000


class Remedy(StrEnum):
    """What is done next."""

    DOWNGRADE_SUSPECTS = auto()
    DOWNGRADE_OTHERS = auto()
    #: Reinstall the harmless updates. The control plane does this; the job does the other remedies.
    BISECT = auto()
    ROLL_BACK = auto()
    #: Leave the broken guest as it is, and notify the admin.
    ALERT = auto()
    #: The guest works, and nothing is left to do.
    NONE = auto()


class Reason(StrEnum):
    """Why a remedy was chosen."""

    KEEPS_DATA = auto()
    REPAIRED = auto()
    SWITCHED_OFF = auto()
    # Why a guest is rolled back instead of downgraded:
    NOT_RUNNING = auto()
    MIGRATED = auto()
    NO_DOWNGRADE = auto()
    INEFFECTIVE = auto()
    # Why it is not rolled back either:
    IN_DOUBT = auto()
    ROLLED_BACK_BEFORE = auto()
    NO_SNAPSHOT = auto()
    OUTSIDE_CHANGES = auto()
    SHARED_VOLUME = auto()
    STATE_NOT_KEPT = auto()


@dataclass(frozen=True, kw_only=True)
class Undo:
    """Makes a patch task check the guest of an earlier patch, and downgrade its updates if the guest is broken.

    It installs no update. If only a rollback can help, its report says so, and a rollback task has to follow.
    """

    patch_id: Annotated[str, MaxLen(128)]
    #: Whether only other guests see the failure. The task then makes one downgrade although its own check passes.
    for_clients: bool = False
    #: With that: the packages to downgrade first.
    suspects: Annotated[list[Name], MaxLen(MAX_PACKAGES)] = field(default_factory=list)
    #: Whether the failure has shown only after a reboot. The task then reboots the guest after each downgrade.
    reboots: bool = False


@dataclass(frozen=True, kw_only=True)
class DataCheck:
    """What a job knows of the guest's data after a downgrade."""

    #: The number of data files whose size was compared after the downgrade, and those that were gone or smaller.
    compared_files: Annotated[int, Ge(0)] = 0
    smaller_files: Files = field(default_factory=list)
    #: Those of them that look destroyed.
    destroyed_files: Files = field(default_factory=list)
    #: Whether a list of the data files is missing, so that a migration or a loss may have gone unnoticed.
    is_data_unread: bool = False
    #: For data that no kept state has: the guest's folder with a copy of those files from before the downgrade.
    data_copy: Annotated[str, MaxLen(1024)] = ""


@dataclass(frozen=True, kw_only=True)
class Remedies(DataCheck):
    """The remedies of one job; their names and reasons are those of ``logic/remedy.py``."""

    #: In their order.
    tried: Annotated[list[Word], MaxLen(8)] = field(default_factory=list)
    #: The last choice: ``bisect`` or ``none`` after a repair by downgrades, else ``roll_back`` or ``alert``.
    last: Word = ""
    reason: Word = ""
    #: With ``alert``: a sentence on why the state cannot be kept, or on the shared volume.
    obstacle: Annotated[str, MaxLen(4096)] = ""
    #: The first sign that an update has migrated data, or that a downgrade has destroyed some; empty without one.
    migration: Annotated[str, MaxLen(4096)] = ""
    #: The updated packages whose downgrade was possible, and that showed no such sign.
    reversible: Annotated[list[Name], MaxLen(MAX_REVERSIBLE)] = field(default_factory=list)
