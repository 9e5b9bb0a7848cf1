"""The Messages API of Anthropic."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Any

from msgspec import Struct

from nanny_ops.control.llm.provider import Completion, Prompt, TokenCount, with_fields
from nanny_ops.control.llm.transport import FieldRefused, post
from nanny_ops.control.settings import ANSWER_TOKENS

DEFAULT_URL = "https://api.anthropic.com"
API_VERSION = "2023-06-01"


def endpoint(base_url: str, api_key: str) -> tuple[str, dict[str, str]]:
    """Return the API's address, which ends with ``/v1``, and the headers of a request to it."""
    base = (base_url or DEFAULT_URL).rstrip("/").removesuffix("/v1")
    # Anthropic's own SDK sends a bearer token. Compatible servers may still read only x-api-key.
    key = {"Authorization": f"Bearer {api_key}"} if base == DEFAULT_URL else {"x-api-key": api_key}
    return f"{base}/v1", {**key, "anthropic-version": API_VERSION}


class _Block(Struct):
    type: str
    text: str = ""


class _Usage(Struct, frozen=True):
    input_tokens: TokenCount = 0
    output_tokens: TokenCount = 0


class _StopDetails(Struct):
    category: str | None = None


class _Response(Struct):
    content: list[_Block]
    usage: _Usage = _Usage()
    stop_reason: str | None = None
    stop_details: _StopDetails | None = None


@dataclass
class AnthropicProvider:
    """A model behind ``<base_url>/v1/messages``."""

    model: str
    base_url: str
    api_key: str = field(default="", repr=False)
    answer_tokens: int = ANSWER_TOKENS
    request_fields: Mapping[str, Any] = field(default_factory=dict)
    #: Older models refuse a schema.
    _takes_schema: bool = field(default=True, init=False)

    async def complete(self, prompt: Prompt) -> Completion:
        """Send a request, and again without its schema if that is refused. Raises ModelFailed."""
        try:
            response = await self._send(prompt if self._takes_schema else replace(prompt, schema=None))
        except FieldRefused as error:
            if not (prompt.schema and self._takes_schema):
                raise error.failure from None
            answer = await self.complete(replace(prompt, schema=None))
            self._takes_schema = False
            return answer
        details = response.stop_details or _StopDetails()
        return Completion(
            "".join(block.text for block in response.content if block.type == "text"),
            self.model,
            response.usage.input_tokens,
            response.usage.output_tokens,
            truncated=response.stop_reason not in {None, "end_turn", "stop_sequence"},
            declined=response.stop_reason == "refusal",
            category=details.category or "",
        )

    async def _send(self, prompt: Prompt) -> _Response:
        base, headers = endpoint(self.base_url, self.api_key)
        body = {
            "model": self.model,
            "system": prompt.system,
            "messages": [asdict(message) for message in prompt.messages],
            "max_tokens": self.answer_tokens,
            "output_config": prompt.schema and {"format": {"type": "json_schema", "schema": prompt.schema}},
        }
        return await post(self.model, f"{base}/messages", headers, with_fields(body, self.request_fields), _Response)
