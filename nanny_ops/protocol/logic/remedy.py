"""The next remedy for a guest that an update has broken: one answer, for the job, the rollout and the plan.

A downgrade keeps the guest's data, so it comes first. A rollback discards the writes since the snapshot, so it is the
last resort, happens at most once, and only if the state that it discards can be kept.
"""

from collections.abc import Collection
from dataclasses import dataclass
from typing import NamedTuple

from nanny_ops.protocol.remedies import Reason, Remedy

#: Said before anything else about an order that installs and asks for no protection.
NO_PROTECTION = "No snapshot, no rollback: this patch cannot be undone."


def lacks_protection(mode: str, protect: str) -> bool:
    """Return whether an order installs updates and asks for neither a snapshot nor a backup."""
    return mode == "apply" and protect == "none"


class Choice(NamedTuple):
    """A remedy and its reason."""

    remedy: Remedy
    reason: Reason


@dataclass(frozen=True, kw_only=True)
class Facts:
    """What is known of a guest after its patch, or after the last remedy."""

    #: False for a node, and for ``rollback: never``.
    is_allowed: bool = True
    #: Whether an earlier task of this run has rolled the guest back.
    was_rolled_back: bool = False
    works: bool = False
    #: Whether the check after a downgrade could not tell. Doubt never rolls back.
    is_in_doubt: bool = False
    is_running: bool = True
    #: The numbers of suspected updates and of other updates that a downgrade can undo.
    suspects: int = 0
    others: int = 0
    #: Whether there is a sign that an update has converted data, which the previous version might destroy.
    has_migrated: bool = False
    #: Whether the state before a downgrade can be kept; no sign of a migration is complete.
    can_protect_downgrade: bool = True
    has_snapshot: bool = False
    #: Whether the update has changed something that the snapshot does not cover.
    has_outside_changes: bool = False
    #: Whether another guest, or a storage of the cluster, uses one of the volumes.
    shares_volume: bool = False
    #: Whether the state that a rollback discards can be kept.
    can_keep_state: bool = True


def choose(facts: Facts, tried: Collection[Remedy] = ()) -> Choice:
    """Return the next remedy, given those that this run has already tried on the guest."""
    if facts.works:
        return Choice(Remedy.BISECT if _may_bisect(facts, tried) else Remedy.NONE, Reason.REPAIRED)
    if not facts.is_allowed:
        return Choice(Remedy.ALERT, Reason.SWITCHED_OFF)
    if facts.is_in_doubt:
        return Choice(Remedy.ALERT, Reason.IN_DOUBT)
    if Remedy.ROLL_BACK in tried:
        return Choice(Remedy.ALERT, Reason.ROLLED_BACK_BEFORE)
    if (why := _why_no_downgrade(facts, tried)) is None:
        is_first = facts.suspects > 0 and not {Remedy.DOWNGRADE_SUSPECTS, Remedy.DOWNGRADE_OTHERS} & {*tried}
        return Choice(Remedy.DOWNGRADE_SUSPECTS if is_first else Remedy.DOWNGRADE_OTHERS, Reason.KEEPS_DATA)
    if obstacle := why_no_rollback(facts):
        return Choice(Remedy.ALERT, obstacle)
    return Choice(Remedy.ROLL_BACK, why)


def _may_bisect(facts: Facts, tried: Collection[Remedy]) -> bool:
    """Return whether downgrades have repaired the guest, and may have removed harmless updates too."""
    undone = facts.suspects * (Remedy.DOWNGRADE_SUSPECTS in tried) + facts.others * (Remedy.DOWNGRADE_OTHERS in tried)
    return undone > 1 and Remedy.ROLL_BACK not in tried and Remedy.BISECT not in tried


def _why_no_downgrade(facts: Facts, tried: Collection[Remedy]) -> Reason | None:
    if not facts.is_running:
        return Reason.NOT_RUNNING
    if facts.has_migrated:
        return Reason.MIGRATED
    if not facts.can_protect_downgrade or not (facts.suspects or facts.others):
        return Reason.NO_DOWNGRADE
    has_tried_all = Remedy.DOWNGRADE_OTHERS in tried or (Remedy.DOWNGRADE_SUSPECTS in tried and not facts.others)
    return Reason.INEFFECTIVE if has_tried_all else None


def why_no_rollback(facts: Facts) -> Reason | None:
    """Return why a guest would not be rolled back even as the last resort; None if it would."""
    if not facts.is_allowed:
        return Reason.SWITCHED_OFF
    if facts.was_rolled_back:
        return Reason.ROLLED_BACK_BEFORE
    if not facts.has_snapshot:
        return Reason.NO_SNAPSHOT
    if facts.has_outside_changes:
        return Reason.OUTSIDE_CHANGES
    if facts.shares_volume:
        return Reason.SHARED_VOLUME
    return None if facts.can_keep_state else Reason.STATE_NOT_KEPT
