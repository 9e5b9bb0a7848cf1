"""The time zone of a window whose request names none."""

from collections import Counter
from zoneinfo import available_timezones

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet.store import proxmox_store, selection_store


def of_team(tx: Tx, team_id: str) -> str:
    """Return the time zone of most nodes, in which Proxmox VE reads its own schedules; UTC if none is known."""
    scopes = sorted({scope for scope, _ in selection_store.reporting(tx, [team_id])})
    zones = Counter(node.body.get("timezone") for scope in scopes for node in proxmox_store.nodes_in(tx, scope))
    return next((zone for zone, _ in zones.most_common() if zone and zone in available_timezones()), "UTC")
