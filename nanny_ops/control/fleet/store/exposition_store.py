"""Guests as the export for Prometheus needs them: it reads all of a fleet at every scrape."""

import json
from collections.abc import Collection
from datetime import datetime
from typing import Any, NamedTuple, TypedDict, cast

import msgspec
from sqlalchemy import Text, select

from nanny_ops.control.db.database import Tx
from nanny_ops.control.db.tables.proxmox import guests
from nanny_ops.control.fleet.store.proxmox_store import GuestFilter, matching_guests


class Exported(TypedDict, total=False):
    """The keys of a guest's report that become metrics."""

    ha_state: Any
    onboot: Any
    backup: Any
    replication: Any


class ExportedGuest(NamedTuple):
    """The columns of a guest that become metrics; ``report`` is the text of its body."""

    id: str
    scope: str
    cluster_pk: str | None
    vmid: int
    kind: str
    name: str
    node: str
    status: str
    tags: str
    reported_by: str
    updated_at: datetime
    unknown_since: datetime | None
    lock: str | None
    template: bool | None
    report: str

    def exported(self) -> Exported:
        """Decode the exported keys of the report; the others are skipped, which is several times faster."""
        try:
            return _DECODER.decode(self.report)
        except msgspec.DecodeError:  # NaN or a lone surrogate, which only the slower decoder reads
            return cast("Exported", json.loads(self.report))


_DECODER = msgspec.json.Decoder(Exported)
_COLUMNS = select(*(guests.c[name] for name in ExportedGuest._fields[:-1]), guests.c.body.cast(Text))


def guests_of(tx: Tx, teams: Collection[str], cluster: str) -> list[ExportedGuest]:
    """Return the guests of some teams by VMID, optionally of one cluster."""
    query = _COLUMNS.where(matching_guests(teams, GuestFilter(cluster=cluster))).order_by(guests.c.vmid, guests.c.id)
    return list(map(ExportedGuest._make, tx.connection.execute(query)))
