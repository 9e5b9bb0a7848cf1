"""After a start, changes wait for a reading of the control plane's own guest.

Proxmox VE may have restored that guest, and with it the database. The report that shows this pauses all changes in its
own transaction; see ``admin.restore_notice``. Until then no schedule is advanced, no expired snapshot is removed, and
no task that changes a target gets its lease. The wait is kept in memory, since it belongs to the start of this process.
"""

from collections.abc import Callable
from datetime import datetime, timedelta

import structlog

from nanny_ops.control.agents import capability
from nanny_ops.control.agents import query as query_service
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import fresh_reading, own_machine
from nanny_ops.control.fleet.store import own_machine_store, reading_store
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.protocol.text.clock import EPOCH

log = structlog.get_logger()
#: The longest wait. A running agent reconnects within half of this time.
PATIENCE = timedelta(minutes=1)
#: Seconds between two looks for the reading.
INTERVAL = 1.0
REASON = "The control plane has just started, and checks whether Proxmox VE has restored its guest."


class OwnReading:
    """The wait of one control plane; nothing is awaited before :meth:`begin`."""

    def __init__(self) -> None:
        """Await nothing yet."""
        self._since = EPOCH
        self._unread: list[Guest] = []

    @property
    def wait_reason(self) -> str:
        """Why changes must wait; empty if they need not."""
        return REASON if self._unread else ""

    async def begin(self, database: Database, now: datetime) -> None:
        """Find the guests to wait for; call this before the first request is answered."""
        self._since, self._unread = now, await database.read(_askable_guests)

    async def round(self, database: Database, clock: Callable[[], datetime]) -> float | None:
        """Ask for the readings that are missing; return the seconds until the next round, or None after the wait."""
        if self._unread and not self._since <= clock() < self._since + PATIENCE:
            log.warning("own guest not read after the start", vmids=[guest.vmid for guest in self._unread])
            self._unread = []
        if self._unread:
            self._unread = await database.read(self._still_unread)
        if not self._unread:
            return None
        await database.write(lambda tx: self._ask(tx, clock()))  # again, since an agent without a stream misses it
        return INTERVAL

    def _still_unread(self, tx: Tx) -> list[Guest]:
        return [one for one in self._unread if not fresh_reading.read_since(tx, one.scope, one.vmid, self._since)]

    def _ask(self, tx: Tx, now: datetime) -> None:
        """Ask also the agents that count as silent: in a restored database, all were last seen long ago."""
        ids = {agent.id for one in self._unread for agent in agent_store.in_scopes(tx, [one.team_id], [one.scope])}
        asked = reading_store.asked_between(tx, ids, now - fresh_reading.PAUSE, now)
        query_service.ask(tx, ids - asked, "proxmox", now)


def _askable_guests(tx: Tx) -> list[Guest]:
    """Return the guests in which the control plane may run, unless their agent is too old to be asked."""
    found = []
    for team_id, scopes in own_machine_store.scopes_by_team(tx).items():
        for guest in own_machine.guests(tx, team_id, scopes):
            agent = agent_store.find(tx, guest.reported_by)
            if guest.status != "stopped" and agent is not None and capability.is_current(agent):
                found.append(guest)
    return found
