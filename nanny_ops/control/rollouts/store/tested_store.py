"""What the targets of unfinished rollouts had after their patches."""

from datetime import datetime
from typing import NamedTuple

from sqlalchemy import delete, insert, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.package import tested_sets
from nanny_ops.control.db.tables.rollout import rollout_targets
from nanny_ops.control.rollouts.store.rollout_store import IS_CHANGED_WITHOUT_HARM, Target


class Proof(NamedTuple):
    """The set of packages of a patched target."""

    platform: str
    set_id: str
    #: Packages that it has kept at an old version for reasons of its own, and those that its patch has added.
    held: list[str]
    added: list[str]
    #: The digests of its container images, by name; None for an order without ``update_images``.
    images: dict[str, str] | None
    #: When its patch was ordered.
    ordered_at: datetime
    #: The versions that it was offered, and has left by a rule for all targets; by name. None if unknown.
    deferred: dict[str, str] | None
    #: Packages that it has upgraded in a series of its own: under a pin, or as untested ones. None if unknown.
    own: list[str] | None
    is_canary: bool


def put(tx: Tx, target: Target, proof: Proof) -> None:
    """Store the proof of a target, in place of that of an earlier attempt."""
    key = {"rollout_id": target.operation_id, "position": target.position}
    tx.connection.execute(delete(tested_sets).filter_by(**key))
    values = {name: value for name, value in proof._asdict().items() if name != "is_canary"}
    tx.connection.execute(insert(tested_sets), {**key, "team_id": target.team_id, **values})


def of_succeeded(tx: Tx, rollout_id: str) -> list[Proof]:
    """Return the proofs of a rollout's targets that have succeeded, also in part, in the order of the rings."""
    targets = rollout_targets.c
    same = (targets.operation_id == tested_sets.c.rollout_id) & (targets.position == tested_sets.c.position)
    query = select(*(tested_sets.c[name] for name in Proof._fields[:-1]), targets.ring == 0).join(rollout_targets, same)
    has_passed = (targets.state == "succeeded") | ((targets.state == "failed") & IS_CHANGED_WITHOUT_HARM)
    query = query.where(tested_sets.c.rollout_id == rollout_id, has_passed)
    return [Proof._make(row) for row in tx.connection.execute(query.order_by(targets.ring, targets.position))]


def set_ids(tx: Tx) -> set[str]:
    """Return the sets that some rollout still needs."""
    return set(tx.connection.execute(select(tested_sets.c.set_id).distinct()).scalars())


def drop(tx: Tx, rollout_id: str) -> None:
    """Delete the proofs of a rollout that has ended."""
    tx.connection.execute(delete(tested_sets).where(tested_sets.c.rollout_id == rollout_id))
