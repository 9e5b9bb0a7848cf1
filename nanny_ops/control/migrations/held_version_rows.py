"""Move the versions in failure histories into their table, and convert the saved copies of released suspects."""

import json

import msgspec
import structlog
from sqlalchemy import Text, cast, select, update

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.saved_copy import saved_copies
from nanny_ops.control.failures.interface import FAILURE_HISTORY_KEY, put_versions
from nanny_ops.control.fleet.target_id import TargetId
from nanny_ops.control.losses.copies import PURPOSE
from nanny_ops.control.migrations import version_lists
from nanny_ops.control.support import secret_box

log = structlog.get_logger()


def fill(tx: Tx) -> None:
    """Convert each history. The bodies are read as text, since the JSON functions fail on a single odd row."""
    text = cast(upkeep.c.body, Text)
    chosen = select(upkeep.c.team_id, upkeep.c.scope, upkeep.c.target).where(text.contains(f'"{FAILURE_HISTORY_KEY}"'))
    for team_id, scope, target in tx.connection.execute(chosen).all():
        place = (upkeep.c.scope == scope) & (upkeep.c.target == target)
        try:
            body = json.loads(tx.connection.execute(select(text).where(place)).scalar_one())
            history = version_lists.converted(body[FAILURE_HISTORY_KEY])
        except (msgspec.ValidationError, KeyError, TypeError, ValueError) as error:
            log.warning("a failure history has an unknown shape, and was not changed", target=target, reason=str(error))
            continue
        put_versions(tx, team_id, TargetId(scope, target), history.pop("versions")["rows"])
        if history != body[FAILURE_HISTORY_KEY]:
            tx.connection.execute(update(upkeep).where(place).values(body=body | {FAILURE_HISTORY_KEY: history}))


def convert_copies(tx: Tx) -> None:
    """Convert the histories with which a release can be undone; a copy under another secret key stays as it is."""
    query = select(saved_copies.c.id, saved_copies.c.sealed).filter_by(kind="suspect")
    for key, sealed in tx.connection.execute(query).all():
        if (content := secret_box.unseal(tx, PURPOSE, key, sealed)) is None:
            continue
        copy = json.loads(content)
        for change in copy["changes"]:
            change.update({when: version_lists.converted(change[when]) for when in ("before", "after")})
        new = secret_box.seal(tx, PURPOSE, key, msgspec.json.encode(copy))
        tx.connection.execute(update(saved_copies).filter_by(id=key).values(sealed=new))
