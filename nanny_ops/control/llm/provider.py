"""The interface of model providers."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated, Any, Protocol

import msgspec

from nanny_ops.protocol.investigation import ChatMessage

TokenCount = Annotated[int, msgspec.Meta(ge=0, le=10_000_000)]
#: Command output has shorter tokens than prose.
CHARACTERS_PER_TOKEN = 3


@dataclass(frozen=True)
class Prompt:
    """A request to a model; ``episode_id`` is what a TensorZero gateway returned for an earlier one."""

    system: str
    messages: Sequence[ChatMessage]
    episode_id: str = ""
    #: The JSON schema of the answer, for providers that enforce one.
    schema: Mapping[str, Any] | None = None

    @property
    def tokens(self) -> int:
        """Return an estimate of its tokens."""
        return estimate_tokens(self.system) + sum(estimate_tokens(message.content) for message in self.messages)


@dataclass(frozen=True)
class Completion:
    """A model's answer; the numbers of tokens are 0 if the provider reports none."""

    text: str
    model: str
    prompt_tokens: int = 0
    completion_tokens: int = 0
    episode_id: str = ""
    #: Whether the provider ended the answer early, and whether it comes from the cache.
    truncated: bool = False
    cached: bool = False
    #: Whether the model or a content filter has declined to answer.
    declined: bool = False
    #: The provider's name for the kind of request that it declines, if it gives one.
    category: str = ""

    @property
    def defect(self) -> str:
        """Return why an invalid answer would not get better by asking again, or an empty text."""
        if self.declined:
            named = f" (category {self.category})" if re.fullmatch(r"\w{1,40}", self.category) else ""
            return f"The model {self.model} has declined to answer{named}; name another in llm_fallbacks."
        if self.truncated:
            return f"The model {self.model} ran out of tokens, perhaps for its reasoning; raise llm_answer_tokens."
        return ""


class Provider(Protocol):
    """A client for one model."""

    @property
    def model(self) -> str:
        """The model's name."""

    async def complete(self, prompt: Prompt) -> Completion:
        """Send one request; the caller sets the deadline. Raises ModelFailed."""


def estimate_tokens(text: str) -> int:
    """Estimate the tokens of a text from its length."""
    return len(text) // CHARACTERS_PER_TOKEN + 1


def with_fields(body: Mapping[str, Any], fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return a request with the further fields of the settings; None removes one.

    A table is merged with the request's own table of that name. What lies deeper is replaced, so schemas are not mixed.
    """
    merged = dict(body)
    for name, value in fields.items():
        own = body.get(name)
        if isinstance(own, Mapping) and isinstance(value, Mapping):
            merged[name] = _without_none({**own, **value})
        else:
            merged[name] = value
    return _without_none(merged)


def _without_none(fields: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}
