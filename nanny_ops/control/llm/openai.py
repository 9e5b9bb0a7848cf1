"""Chat completions as OpenAI, Ollama, vLLM and TensorZero gateways serve them."""

from dataclasses import asdict, dataclass, field
from typing import Annotated, Any

from msgspec import Meta, Struct

from nanny_ops.control.llm.provider import ANSWER_TOKENS, Completion, Prompt, TokenCount, post

DEFAULT_URL = "https://api.openai.com/v1"
TENSORZERO = "tensorzero::"


class _Message(Struct):
    content: str | None = None


class _Choice(Struct):
    message: _Message
    finish_reason: str | None = None


class _Usage(Struct):
    prompt_tokens: TokenCount | None = None
    completion_tokens: TokenCount | None = None


class _Response(Struct):
    choices: Annotated[list[_Choice], Meta(min_length=1)]
    usage: _Usage | None = None
    episode_id: Annotated[str, Meta(pattern=r"^[\w-]{0,64}$")] | None = None


@dataclass(frozen=True)
class OpenAiProvider:
    """A model behind ``<base_url>/chat/completions``."""

    model: str
    base_url: str
    api_key: str = field(default="", repr=False)

    async def complete(self, prompt: Prompt) -> Completion:
        """Send one request. Raises ModelFailed."""
        url = f"{(self.base_url or DEFAULT_URL).rstrip('/')}/chat/completions"
        headers = {"Authorization": f"Bearer {self.api_key}"} if self.api_key else {}
        response = await post(self.model, url, headers, self._body(prompt), _Response)
        text, usage = response.choices[0].message.content or "", response.usage or _Usage()
        truncated = response.choices[0].finish_reason in {"length", "content_filter"}
        return Completion(
            text,
            self.model,
            usage.prompt_tokens or 0,
            usage.completion_tokens or 0,
            response.episode_id or "",
            truncated,
        )

    def _body(self, prompt: Prompt) -> dict[str, Any]:
        messages = [{"role": "system", "content": prompt.system}, *map(asdict, prompt.messages)]
        body = {"model": self.model, "messages": messages, "max_completion_tokens": ANSWER_TOKENS}
        if not self.model.startswith(TENSORZERO):  # a gateway's function sets the format itself
            body["response_format"] = {"type": "json_object"}
        elif prompt.episode_id:
            body[f"{TENSORZERO}episode_id"] = prompt.episode_id
        return body
