"""The Messages API of Anthropic."""

from dataclasses import asdict, dataclass, field

from msgspec import Struct

from nanny_ops.control.llm.provider import ANSWER_TOKENS, Completion, Prompt, TokenCount, post

DEFAULT_URL = "https://api.anthropic.com"
API_VERSION = "2023-06-01"


class _Block(Struct):
    type: str
    text: str = ""


class _Usage(Struct, frozen=True):
    input_tokens: TokenCount = 0
    output_tokens: TokenCount = 0


class _Response(Struct):
    content: list[_Block]
    usage: _Usage = _Usage()
    stop_reason: str | None = None


@dataclass(frozen=True)
class AnthropicProvider:
    """A model behind ``<base_url>/v1/messages``."""

    model: str
    base_url: str
    api_key: str = field(default="", repr=False)

    async def complete(self, prompt: Prompt) -> Completion:
        """Send one request. Raises ModelFailed."""
        url = f"{(self.base_url or DEFAULT_URL).rstrip('/').removesuffix('/v1')}/v1/messages"
        headers = {"x-api-key": self.api_key, "anthropic-version": API_VERSION}
        messages = [asdict(message) for message in prompt.messages]
        body = {"model": self.model, "system": prompt.system, "messages": messages, "max_tokens": ANSWER_TOKENS}
        response = await post(self.model, url, headers, body, _Response)
        text = "".join(block.text for block in response.content if block.type == "text")
        usage, truncated = response.usage, response.stop_reason not in {None, "end_turn", "stop_sequence"}
        return Completion(text, self.model, usage.input_tokens, usage.output_tokens, truncated=truncated)
