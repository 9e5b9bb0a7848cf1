"""The configured models in order of preference, with timeouts, retries and a circuit breaker for each."""

import asyncio
import random
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

import structlog

from nanny_ops.control.llm.anthropic import AnthropicProvider
from nanny_ops.control.llm.openai import OpenAiProvider
from nanny_ops.control.llm.provider import Completion, Prompt, Provider, estimate_tokens
from nanny_ops.control.llm.scripted import ScriptedProvider
from nanny_ops.control.settings import ModelSettings
from nanny_ops.errors import ModelFailed, ModelMisconfigured, ModelRateLimited, ModelTimeout
from nanny_ops.protocol.text.plural import counted

log = structlog.get_logger()
#: Further attempts after a connection error, a 5xx, or a 429 that asks for at most ``MAX_WAIT`` seconds.
RETRIES, MAX_WAIT = 2, 5
#: Failed requests in a row after which a provider is skipped, and for how many seconds.
BREAKER_FAILURES, BREAKER_SECONDS = 3, 60


@dataclass
class _Circuit:
    provider: Provider
    failures: int = 0
    open_until: float = 0


class ModelChain:
    """Sends a prompt to the first model that answers."""

    def __init__(
        self,
        providers: Sequence[Provider],
        timeout: float,
        clock: Callable[[], float] = time.monotonic,
        sleep: Callable[[float], Awaitable[None]] = asyncio.sleep,
    ) -> None:
        """Initialize with at least one provider, and the request timeout in seconds."""
        self._circuits = [_Circuit(provider) for provider in providers]
        self._timeout, self._clock, self._sleep = timeout, clock, sleep

    async def complete(self, prompt: Prompt) -> Completion:
        """Return the first answer, or else the first refusal. Raises the first model's ModelFailed.

        The tokens are those of all models that were asked, and are estimated where a provider reports none.
        """
        errors: list[ModelFailed] = []
        refusals: list[Completion] = []
        for circuit in self._circuits:
            try:
                answer = await self._call(circuit, prompt)
            except ModelFailed as error:
                log.warning("model failed", model=circuit.provider.model, reason=error.message)
                errors.append(error)
                continue
            if not answer.declined:
                return _with_tokens(answer, [*refusals, answer], prompt)
            # It is about this request alone, so it is neither repeated nor a reason to pause the model.
            log.warning("model declined", model=circuit.provider.model, reason=answer.defect)
            refusals.append(answer)
        if refusals:
            return _with_tokens(refusals[0], refusals, prompt)
        raise errors[0]

    async def _call(self, circuit: _Circuit, prompt: Prompt) -> Completion:
        if circuit.failures >= BREAKER_FAILURES:
            if self._clock() < circuit.open_until:
                raise ModelFailed(
                    f"The model {circuit.provider.model} is paused after {counted(circuit.failures, 'failure')}."
                )
            circuit.open_until = self._clock() + BREAKER_SECONDS  # only this request tests the provider
        try:
            answer = await self._retry(circuit.provider, prompt)
        except ModelFailed:
            circuit.failures += 1
            circuit.open_until = self._clock() + BREAKER_SECONDS
            raise
        circuit.failures = 0
        return answer

    async def _retry(self, provider: Provider, prompt: Prompt) -> Completion:
        for attempt in range(RETRIES):
            try:
                return await self._attempt(provider, prompt)
            except (ModelMisconfigured, ModelTimeout):
                raise
            except ModelRateLimited as error:
                if error.details["retry_after"] > MAX_WAIT:
                    raise
                await self._sleep(error.details["retry_after"])
            except ModelFailed:
                await self._sleep(2**attempt * random.uniform(0.2, 0.5))  # noqa: S311  jitter
        return await self._attempt(provider, prompt)

    async def _attempt(self, provider: Provider, prompt: Prompt) -> Completion:
        try:
            async with asyncio.timeout(self._timeout):
                return await provider.complete(prompt)
        except TimeoutError:
            raise ModelTimeout(f"The model {provider.model} did not answer within {self._timeout:g} s.") from None


def _with_tokens(answer: Completion, paid: Sequence[Completion], prompt: Prompt) -> Completion:
    read = sum(item.prompt_tokens or prompt.tokens for item in paid)
    written = sum(item.completion_tokens or estimate_tokens(item.text) for item in paid)
    return replace(answer, prompt_tokens=read, completion_tokens=written)


def make_provider(settings: ModelSettings) -> Provider:
    """Return the provider of a configured model. Raises SettingsError."""
    if settings.provider == "scripted":
        return ScriptedProvider.read(Path(settings.model))
    provider = OpenAiProvider if settings.provider == "openai" else AnthropicProvider
    return provider(
        settings.model, settings.base_url, settings.read_key(), settings.answer_tokens, settings.request_fields
    )
