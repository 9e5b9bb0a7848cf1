"""Retries, fallbacks, the circuit breaker, and the settings that select models."""

import asyncio
import json
from dataclasses import dataclass
from pathlib import Path

import pytest

from nanny_ops.control.llm.anthropic import AnthropicProvider
from nanny_ops.control.llm.chain import BREAKER_FAILURES, BREAKER_SECONDS, ModelChain, make_provider
from nanny_ops.control.llm.openai import OpenAiProvider
from nanny_ops.control.llm.provider import Completion, Prompt
from nanny_ops.control.settings_loader import load
from nanny_ops.errors import ModelFailed, ModelMisconfigured, ModelRateLimited, ModelTimeout, SettingsError
from tests.fakes.model import serve_model

PROMPT = Prompt("x" * 300, [])
REFUSAL = {
    "content": [],
    "stop_reason": "refusal",
    "stop_details": {"type": "refusal", "category": "cyber", "explanation": None},
    "usage": {"input_tokens": 90, "output_tokens": 0},
}


@dataclass
class Model:
    model: str
    error: ModelFailed | None = None
    seconds: int = 0
    calls: int = 0

    async def complete(self, prompt: Prompt) -> Completion:
        self.calls += 1
        await asyncio.sleep(self.seconds)
        if self.error:
            raise self.error
        return Completion("{}", self.model)


async def test_only_transient_errors_are_retried_before_the_fallback() -> None:
    limited = {ModelRateLimited(retry_after=1): 3, ModelRateLimited(retry_after=60): 1}
    for error, calls in {ModelFailed(): 3, ModelMisconfigured(): 1, **limited}.items():
        first = Model("first", error)
        answer = await ModelChain([first, Model("second")], 60, sleep=lambda _: asyncio.sleep(0)).complete(PROMPT)
        assert (first.calls, answer.model, answer.prompt_tokens) == (calls, "second", 101)


async def test_a_refusal_goes_to_the_fallback_and_pauses_no_model() -> None:
    with serve_model((200, REFUSAL)) as first:
        chain = ModelChain([AnthropicProvider("first", first.url), Model("second")], 60)
        answers = [await chain.complete(PROMPT) for _ in range(BREAKER_FAILURES + 1)]
    assert {answer.model for answer in answers} == {"second"}
    assert answers[0].prompt_tokens == 90 + PROMPT.tokens
    assert len(first.requests) == len(answers)


async def test_a_refusal_is_returned_with_its_category_if_no_fallback_answers() -> None:
    with serve_model((200, REFUSAL)) as first:
        chain = ModelChain([AnthropicProvider("first", first.url), Model("second", ModelMisconfigured())], 60)
        answer = await chain.complete(PROMPT)
    assert answer.declined
    assert "cyber" in answer.defect


async def test_unresponsive_model_times_out() -> None:
    with pytest.raises(ModelTimeout):
        await ModelChain([Model("silent", seconds=3600)], 0.001).complete(PROMPT)


async def test_the_breaker_opens_and_closes() -> None:
    first, now = Model("first", ModelMisconfigured()), 0
    chain = ModelChain([first, Model("second")], 60, lambda: now)
    for _ in range(10):
        await chain.complete(PROMPT)
    assert first.calls == BREAKER_FAILURES
    first.error, now = None, BREAKER_SECONDS
    assert [(await chain.complete(PROMPT)).model for _ in range(2)] == ["first", "first"]


def providers(**variables: str) -> list[object]:
    settings = load({f"NANNY_LLM_{name}": value for name, value in variables.items()}, {}, Path("/dev/null"))
    return [make_provider(model) for model in settings.models]


def test_settings_select_the_providers(tmp_path: Path) -> None:
    key = tmp_path / "key"
    key.write_text("hunter2\r\n", encoding="utf-8-sig")
    fallbacks = [
        {"provider": "anthropic", "model": "b", "api_key_file": str(key)},
        {"provider": "openai", "model": "c"},
    ]
    found = providers(PROVIDER="OpenAI", MODEL="a", API_KEY_FILE=str(key), FALLBACKS=json.dumps(fallbacks))
    assert found == [OpenAiProvider("a", "", "hunter2"), AnthropicProvider("b", "", "hunter2"), OpenAiProvider("c", "")]
    assert "hunter2" not in repr(found)
    assert providers() == []


def test_invalid_settings_are_named() -> None:
    cases = [("MODEL", "", "llm_model"), ("FALLBACKS", "b", "llm_fallbacks"), ("API_KEY", "a\u200bb", "API key")]
    cases += [("BASE_URL", url, "llm_base_url.*such as") for url in ("ollama:11434", "http://a:b@c", "http://a:99999")]
    for name, value, message in cases:
        with pytest.raises(SettingsError, match=message):
            providers(**{"PROVIDER": "openai", "MODEL": "a", name: value})
