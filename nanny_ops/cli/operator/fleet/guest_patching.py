"""What ``guest show`` says of a guest's patches: its condition, exclusion, holds, last patch and next patch."""

from collections.abc import Mapping
from typing import Any

import msgspec

from nanny_ops.cli.operator.fleet import condition
from nanny_ops.cli.operator.support.name_lookup import ALL
from nanny_ops.cli.terminal.table import age
from nanny_ops.cli.terminal.value_format import in_words
from nanny_ops.client import Client
from nanny_ops.protocol.views.updater import ApplicationStatus


def fields(client: Client, guest: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields for a row of the inventory; the note has the exclusion and the holds, as in ``updates``."""
    status = next((row for row in client.upkeep(ALL) if row["guest_id"] == guest["id"]), {})
    applications = msgspec.convert(status.get("applications", []), list[ApplicationStatus])
    found = {"applications": [item.describe() for item in applications], "note": status.get("why")}
    if patches := client.patches(1, guest_id=guest["id"], mode="apply"):
        last = patches[0]
        state = in_words(last.outcome or last.status)
        undone = ", undone since" if last.id in status.get("undone_patches", ()) else ""
        found["last patch"] = f"{state}, {age(last.created_at)}{undone}; see 'nanny-ops patch show {guest['vmid']}'"
    times: dict[str, str] = (guest.get("patch_times") or {}).get("facts", {})
    return condition.fields(guest) | found | times
