"""Look for the installation's problems on a timer."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial

from nanny_ops import __version__
from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.agents.store import agent_store
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.fleet import agent_decision
from nanny_ops.control.fleet.presence.absence import Absences
from nanny_ops.control.installation import announcement
from nanny_ops.control.installation import problems as installation_problems
from nanny_ops.control.installation import store as installation_store
from nanny_ops.control.installation.checks.control_plane import MAKE_ROOM, NOT_STORED
from nanny_ops.control.installation.problem import Problem
from nanny_ops.control.notifications import message, rule
from nanny_ops.control.notifications import store as notification_store
from nanny_ops.control.notifications.retry import Attempt
from nanny_ops.control.settings import Settings

#: A longer time between two ticks means that the machine has slept, or that its clock has jumped.
LONGEST_STEP = timedelta(minutes=5)


@dataclass
class InstallationWatch:
    """The timer of one control plane; several may run."""

    database: Database
    settings: Settings
    clock: Callable[[], datetime]
    #: Returns why nothing can be stored, if so.
    storage_problem: Callable[[], Awaitable[str]]
    _last_tick: datetime | None = None
    #: The last attempt to tell each target that nothing can be stored, and when that was last so.
    _alarmed: dict[str, Attempt] = field(default_factory=dict)
    _last_fault: datetime | None = None

    async def tick(self) -> None:
        """Announce the problems that are due."""
        now, last = self.clock(), self._last_tick
        self._last_tick = now
        if fault := await self.storage_problem():
            await self._alarm(fault, now)
            return
        if self._last_fault and now - self._last_fault > announcement.QUIET:
            self._alarmed.clear()
        await self.database.write_background(lambda tx: installation_store.note_version(tx, __version__, now))
        if last is None or abs(now - last) > LONGEST_STEP:  # all agents seem silent until their next report
            return
        for team_id in await self.database.read(team_store.every):
            found = await self.database.read(
                partial(installation_problems.find, teams=[team_id], settings=self.settings, now=now)
            )
            await self.database.write_background(partial(_record, team_id=team_id, found=found, now=now))

    async def _alarm(self, fault: str, now: datetime) -> None:
        """Send a message past the queue, which cannot be written."""
        from nanny_ops.control.notifications import outbox  # not loaded without need

        self._last_fault = now
        title, lines = NOT_STORED, [fault, MAKE_ROOM]
        if self.database.damage:
            title, lines = "The control plane's database is damaged", [fault]
        alarm = message.alarm(title, lines, now)
        targets = await self.database.read(lambda tx: notification_store.of_teams(tx, team_store.every(tx)))
        untried = Attempt(is_final=False)
        last = [(one, self._alarmed.get(one.id, untried)) for one in targets if rule.hears_own_problems(one)]
        due = {
            target.id: outbox.attempt(self.database, target, [alarm], now, earlier.answers)
            for target, earlier in last
            if target.enabled and not earlier.is_final
        }
        self._alarmed.update(zip(due, await asyncio.gather(*due.values()), strict=True))


def _record(tx: Tx, team_id: str, found: Sequence[Problem], now: datetime) -> None:
    """Announce problems, and end the one that needs no decision: a replaced agent that can never sign in again."""
    absences = Absences(tx, team_id)
    for agent in agent_store.get_many(tx, [one.subject for one in found if one.code == "agent_replaced"]).values():
        if absences.is_locked_out(agent, now):
            agent_decision.end_identity(tx, agent, now, by_user=False)
    announcement.record(tx, team_id, found, now)
