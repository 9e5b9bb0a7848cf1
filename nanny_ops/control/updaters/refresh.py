"""Ask code hosts about the applications that are due, each once for all guests and teams."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from datetime import datetime, timedelta

from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound
from nanny_ops.control.updaters import code_host
from nanny_ops.control.updaters import status as application_status
from nanny_ops.control.updaters import store as application_store
from nanny_ops.control.updaters.code_host import Answer
from nanny_ops.control.updaters.status import FRESH, INTERVAL, Application
from nanny_ops.protocol.text.clock import EPOCH
from nanny_ops.protocol.updater import COMMUNITY

#: Maximum number of applications in one round.
BATCH_SIZE = 10
#: The time until a failed request is repeated, and that for which a round has its applications to itself.
RETRY = timedelta(hours=1)
CLAIM = timedelta(minutes=30)


@dataclass(frozen=True)
class ReleaseChecks:
    """Keeps the answers of code hosts current while the setting allows it, and forgets them otherwise."""

    database: Database
    settings: Settings
    clock: Callable[[], datetime]
    network: outbound.Network = outbound.NETWORK

    async def tick(self) -> None:
        """Ask what is due."""
        if self.settings.application_checks != "on":
            if await self.database.read(_has_answers):
                await self.database.write(self._forget)
            return
        if not await self.database.read(self._due):
            return
        network = replace(self.network, proxy=self.settings.advisory_proxy)
        answers = {name: await code_host.ask(name, network) for name in await self.database.write(self._claim)}
        await self.database.write_background(lambda tx: self._store(tx, answers))

    def _due(self, tx: Tx) -> list[str]:
        now = self.clock()
        return sorted({item.updater.name for item in _from_community(tx) if item.due_at <= now})[:BATCH_SIZE]

    def _claim(self, tx: Tx) -> list[str]:
        tx.lock("application checks")
        names = self._due(tx)
        until = self.clock() + CLAIM
        _change(tx, lambda item: replace(item, due_at=until) if item.updater.name in names else item)
        return names

    def _store(self, tx: Tx, answers: Mapping[str, Answer]) -> None:
        now = self.clock()

        def answered(item: Application) -> Application:
            answer = answers.get(item.updater.name)
            if answer is None:
                return item
            if not answer.is_temporary:
                return replace(item.answered(answer, now), due_at=now + INTERVAL)
            # A short outage must not make a known version unknown, nor a pending one young again.
            if item.answer is None or now - item.answered_at > FRESH:
                item = item.answered(answer, now)
            return replace(item, due_at=now + RETRY)

        _change(tx, answered)

    def _forget(self, tx: Tx) -> None:
        _change(tx, lambda item: replace(item.answered(None, self.clock()), due_at=EPOCH))


def _from_community(tx: Tx) -> list[Application]:
    found = (item for status in application_store.statuses(tx) for item in application_status.of(status))
    return [item for item in found if item.updater.kind == COMMUNITY]


def _has_answers(tx: Tx) -> bool:
    return any(item.answer is not None for item in _from_community(tx))


def _change(tx: Tx, change: Callable[[Application], Application]) -> None:
    """Change each application from community-scripts."""
    for status in application_store.statuses(tx):
        before = application_status.of(status)
        after = [change(item) if item.updater.kind == COMMUNITY else item for item in before]
        if after != before:
            application_store.put(tx, status, application_status.to_stored(after))
