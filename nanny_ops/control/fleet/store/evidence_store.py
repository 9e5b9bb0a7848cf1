"""What tells the system of guests, read without the rest of their bodies."""

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple

from sqlalchemy import Text, cast, select

from nanny_ops.control.db.columns import JsonValues
from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.patch import upkeep
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.inventory_store import chunks

#: Keys in the body of a patch status: the kind of appliance that a job has found, and whether the last whole check was
#: made by a script that its order named.
APPLIANCE, NAMED_SCRIPT = "appliance", "named_script"
#: Another such key: why a job has found the guest agent restricted, with the steps that end that.
RESTRICTION = "agent_restriction"
#: The keys that are read of a guest's body, and of the body of its patch status.
REPORTED = ("guest_agent", "agent", "has_entrypoint")
CHECKED = ("system", APPLIANCE, NAMED_SCRIPT, RESTRICTION)
REPORTED_VALUES = JsonValues(guests.c.body, *REPORTED)


class Evidence(NamedTuple):
    """A guest with the body that its node has ``reported``, and that of its patch status, which orders have filled."""

    kind: str
    ostype: str
    reported: Mapping[str, Any]
    checked: Mapping[str, Any]


def of_guests(tx: Tx, ids: Collection[str]) -> dict[str, Evidence]:
    """Return the evidence of guests by our id."""
    target = guests.c.kind + ":" + cast(guests.c.vmid, Text)
    query = (
        select(guests.c.id, guests.c.kind, guests.c.ostype)
        .add_columns(REPORTED_VALUES, JsonValues(upkeep.c.body, *CHECKED))
        .outerjoin_from(guests, upkeep, (upkeep.c.scope == guests.c.scope) & (upkeep.c.target == target))
    )
    found = {}
    for chunk in chunks(list(ids)):
        for key, kind, ostype, of_guest, of_status in tx.connection.execute(query.where(guests.c.id.in_(chunk))):
            reported = dict(zip(REPORTED, of_guest, strict=True))
            checked = dict(zip(CHECKED, of_status, strict=True)) if of_status else {}
            found[key] = Evidence(kind, ostype, reported, checked)
    return found
