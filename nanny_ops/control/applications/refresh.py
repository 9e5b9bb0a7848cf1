"""Ask registries for the tags that are due, each once for all guests and teams."""

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from nanny_ops.control.applications import question, registry
from nanny_ops.control.applications import result as image_result
from nanny_ops.control.applications import store as image_store
from nanny_ops.control.applications.question import Kind, Question
from nanny_ops.control.applications.status import INTERVAL
from nanny_ops.control.applications.store import Answer
from nanny_ops.control.db.database import Database, Tx
from nanny_ops.control.settings import Settings
from nanny_ops.control.support import outbound

#: Maximum number of questions in one round.
BATCH_SIZE = 20
#: The rounds of one tick: a tag leads to its index, and that to an image.
ROUNDS = 3
#: The time until a failed request is repeated, and that for which a round has its images to itself.
RETRY, CLAIM = timedelta(hours=1), timedelta(minutes=30)
#: The time after which a tag that no guest reports is forgotten; what a digest is does not change before.
UNUSED = timedelta(days=30)
#: The time until a question is asked again.
_VALID = {Kind.TAG: INTERVAL, Kind.CONTENT: UNUSED, Kind.NEWER: timedelta(days=1)}


class _Answered(NamedTuple):
    text: str
    kind: Kind
    answer: Answer


@dataclass(frozen=True)
class Refresher:
    """Keeps the answers of registries current while the setting allows it, and forgets them otherwise."""

    database: Database
    settings: Settings
    clock: Callable[[], datetime]
    network: outbound.Network = outbound.NETWORK

    async def tick(self) -> None:
        """Ask what is due."""
        if self.settings.image_checks != "on":
            if await self.database.read(image_store.teams_with_answers):
                await self.database.write(self._forget)
            return
        for _ in range(ROUNDS):
            if not await self.database.read(lambda tx: image_store.due(tx, self.clock(), 1)):
                return
            await self._round()

    async def _round(self) -> None:
        by_registry: dict[str, dict[str, Question]] = {}
        texts = await self.database.write(self._claim)
        earlier = await self.database.read(lambda tx: image_store.answers(tx, texts))
        for text in texts:
            if parsed := question.parse(text):
                by_registry.setdefault(parsed.name.registry, {})[text] = parsed
        answers = await asyncio.gather(*(self._ask(questions, earlier) for questions in by_registry.values()))
        await self.database.write_background(lambda tx: self._store(tx, [item for some in answers for item in some]))

    async def _ask(self, questions: Mapping[str, Question], earlier: Mapping[str, Answer]) -> list[_Answered]:
        """Ask one registry, for tags first: it may limit the other requests and not those."""
        asked = registry.Round(self.settings, self.network)
        ordered = sorted(questions.items(), key=lambda pair: pair[1].kind)
        return [_Answered(text, one.kind, await asked.ask(one, earlier.get(text))) for text, one in ordered]

    def _claim(self, tx: Tx) -> list[str]:
        tx.lock("image tags")
        image_store.delete_unused(tx, self.clock() - UNUSED)
        images = image_store.due(tx, self.clock(), BATCH_SIZE)
        image_store.postpone(tx, images, self.clock() + CLAIM)
        return images

    def _store(self, tx: Tx, answers: Sequence[_Answered]) -> None:
        now, changed = self.clock(), set[str]()
        for text, kind, answer in sorted(answers, key=lambda item: item.text):
            teams = image_store.put_answer(tx, text, answer, now + (RETRY if answer.is_temporary else _VALID[kind]))
            changed.update(teams)
            for team_id in teams if answer.digest and kind is Kind.TAG else ():
                image_store.see(tx, team_id, text, answer.digest, now)
        self._recount(tx, changed)

    def _forget(self, tx: Tx) -> None:
        teams = image_store.teams_with_answers(tx)
        image_store.forget_answers(tx)
        self._recount(tx, teams)

    def _recount(self, tx: Tx, teams: Iterable[str]) -> None:
        for status in image_store.statuses(tx, list(teams)):
            if (fresh := image_result.recounted(tx, status, self.clock())) != status:
                image_store.change_status(tx, status, images=fresh.images, body=fresh.body)
