"""The ways back that a guest has if its patch breaks it, without an admin: one answer, for job, rollout and plan."""

from enum import Enum, auto
from typing import Protocol

from nanny_ops.protocol.patch_report import PatchReport


class Way(Enum):
    """A way back."""

    #: Undoes everything, and discards the data that was written since the snapshot.
    ROLLBACK = auto()
    #: Keeps the data, and so cannot undo what the update has done to that.
    DOWNGRADE = auto()


class Terms(Protocol):
    """The options of an order, or the plan of its job."""

    @property
    def rollback(self) -> str:
        """``auto``, or ``never`` for a guest that is to stay as its patch leaves it."""

    @property
    def auto_downgrade(self) -> bool:
        """Whether a downgrade may take the place of a rollback."""

    @property
    def save_packages(self) -> bool:
        """Whether the patch saves the packages that it replaces."""


def of(
    terms: Terms,
    *,
    has_snapshot: bool,
    has_outside_changes: bool = False,
    serves_storage: bool = False,
    is_guest: bool = True,
) -> list[Way]:
    """Return the ways back, the surest first; ``protocol/downgrade.py`` says which updates the second can take back."""
    if terms.rollback != "auto" or not is_guest:
        return []
    ways = []
    if has_snapshot and not has_outside_changes and not serves_storage:
        ways.append(Way.ROLLBACK)
    if terms.auto_downgrade and terms.save_packages:
        ways.append(Way.DOWNGRADE)
    return ways


def after(terms: Terms, patch: PatchReport) -> list[Way]:
    """Return the ways back that the patch of a guest has left."""
    return of(terms, has_snapshot=bool(patch.snapshot_name()), has_outside_changes=bool(patch.why_no_rollback()))
