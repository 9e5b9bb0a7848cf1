"""When our own tasks have interrupted the servers of a guest. Its errors during that time are no failure."""

from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.dependencies import links, store
from nanny_ops.control.dependencies.store import KEY
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus

#: Seconds after a task in which the server's services start, and its clients connect again.
SETTLING = 90
#: The node keeps only a few such times, and needs room for the guest's own.
MAX_SPANS = 8


def since(tx: Tx, client: PatchStatus, start: datetime, now: datetime) -> list[tuple[int, int]]:
    """Return the beginning and the end of each such task since a time, in seconds since 1970."""
    servers = {link.guest_id for link in links.current(client.body.get(KEY, []), now) if not link.is_inbound}
    tasks = store.interruptions(tx, client.team_id, servers, start, MAX_SPANS) if servers else []
    return [(int(began.timestamp()), int((ended or now).timestamp()) + SETTLING) for began, ended in tasks]
