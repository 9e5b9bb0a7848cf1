"""The model cache in front of a model on loopback, whose requests are counted."""

import asyncio
import json
from collections.abc import Iterator
from datetime import datetime, timedelta

import pytest

from nanny_ops.control.accounts.store import team_store
from nanny_ops.control.db.database import Database
from nanny_ops.control.llm import cache as llm_cache
from nanny_ops.control.llm.cache import ModelCache
from nanny_ops.control.llm.chain import ModelChain
from nanny_ops.control.llm.openai import OpenAiProvider
from nanny_ops.control.llm.provider import Completion, Prompt
from nanny_ops.errors import ModelFailed
from nanny_ops.protocol.investigation import ChatMessage
from nanny_ops.protocol.text.clock import EPOCH
from tests.fakes.model import ModelServer, serve_model
from tests.support.waiting import until_async
from tests.unit.control.documents.test_corpus import ADMIN, TEAM

ANSWER = '{"cause": "error: the backup failed"}'


@pytest.fixture
def model() -> Iterator[ModelServer]:
    with serve_model(ANSWER) as server:
        yield server


@pytest.fixture
def cache(model: ModelServer, database: Database, now: datetime) -> ModelCache:
    return ModelCache(ModelChain([OpenAiProvider("m", model.url)], 100), database, lambda: now)


async def ask(cache: ModelCache, text: str = "Why?", team_id: str = TEAM) -> Completion:
    prompt = Prompt("system", [ChatMessage(role="user", content=text)])
    return await cache.complete(prompt, team_id=team_id, config="triage", accept=json.loads)


def counts(cache: ModelCache) -> tuple[int, int]:
    found = cache.database.read_now(lambda tx: llm_cache.stats(tx, [TEAM])).stats
    return found.hits, found.misses


async def test_equal_requests_on_two_control_planes_ask_once(cache: ModelCache, model: ModelServer) -> None:
    other = ModelCache(cache.chain, cache.database, cache.clock)
    answers = await asyncio.gather(*(ask(each) for each in [cache, other] * 10))
    assert {answer.text for answer in answers} == {ANSWER}
    assert (len(model.requests), sum(answer.prompt_tokens for answer in answers), counts(cache)) == (1, 150, (19, 1))


async def test_prompt_team_model_and_age_separate_answers(cache: ModelCache, now: datetime) -> None:
    await cache.database.write(lambda tx: team_store.add(tx, "team-b", "b", EPOCH))
    assert [(await ask(cache)).cached for _ in range(2)] == [False, True]
    assert not (await ask(cache, "How?")).cached
    assert not (await ask(cache, team_id="team-b")).cached
    assert not (await ask(ModelCache(cache.chain, cache.database, cache.clock, "another model"))).cached
    cache.clock = lambda: now + timedelta(hours=1)
    assert not (await ask(cache)).cached


async def test_failed_invalid_and_truncated_answers_are_not_stored(cache: ModelCache, model: ModelServer) -> None:
    model.replies = [401, "prose", b'{"choices": [{"message": {"content": "1"}, "finish_reason": "length"}]}', ANSWER]
    with pytest.raises(ModelFailed):
        await ask(cache)
    assert [(await ask(cache)).text for _ in range(3)] == ["prose", "1", ANSWER]


async def test_a_waiter_takes_over_from_a_cancelled_request(cache: ModelCache, model: ModelServer) -> None:
    with model.gate:
        first = asyncio.create_task(ask(cache))
        await until_async(lambda: model.requests)
        second = asyncio.create_task(ask(cache))
        await asyncio.sleep(0.05)
        first.cancel()
    assert (await second).text == ANSWER


async def test_a_disabled_cache_neither_reads_nor_writes_nor_counts(cache: ModelCache, now: datetime) -> None:
    await ask(cache)
    await cache.database.write(lambda tx: llm_cache.configure(tx, ADMIN, now, enabled=False))
    assert not (await ask(cache)).cached
    await ask(cache, "How?")
    assert counts(cache) == (0, 1)
    assert await cache.database.write(lambda tx: llm_cache.clear(tx, ADMIN, "data", now)) == 0
    assert await cache.database.write(lambda tx: llm_cache.clear(tx, ADMIN, None, now)) == 1
