"""Chat completions as OpenAI, Gemini, OpenRouter, Ollama, llama.cpp, vLLM and TensorZero gateways serve them."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Annotated, Any

from msgspec import Meta, Struct

from nanny_ops.control.llm.context_size import check_whole
from nanny_ops.control.llm.provider import Completion, Prompt, TokenCount, with_fields
from nanny_ops.control.llm.transport import FieldRefused, post
from nanny_ops.control.settings import ANSWER_TOKENS

DEFAULT_URL = "https://api.openai.com/v1"
TENSORZERO = "tensorzero::"
FUNCTION = f"{TENSORZERO}function_name::"
SIZE_FIELDS = ("max_completion_tokens", "max_tokens")


class _Part(Struct):
    type: str
    text: str = ""


class _Message(Struct, frozen=True):
    #: Mistral's reasoning models send a list, with their thoughts in parts of another type.
    content: str | list[_Part] | None = None
    refusal: str | None = None

    @property
    def text(self) -> str:
        if isinstance(self.content, list):
            return "".join(part.text for part in self.content if part.type == "text")
        return self.content or ""


class _Choice(Struct):
    #: Gemini sends none if its filter has stopped the request.
    message: _Message = _Message()
    finish_reason: str | None = None


class _Usage(Struct):
    prompt_tokens: TokenCount | None = None
    completion_tokens: TokenCount | None = None


class _Response(Struct):
    choices: Annotated[list[_Choice], Meta(min_length=1)]
    usage: _Usage | None = None
    episode_id: Annotated[str, Meta(pattern=r"^[\w-]{0,64}$")] | None = None


@dataclass
class OpenAiProvider:
    """A model behind ``<base_url>/chat/completions``."""

    model: str
    base_url: str
    api_key: str = field(default="", repr=False)
    answer_tokens: int = ANSWER_TOKENS
    request_fields: Mapping[str, Any] = field(default_factory=dict)
    #: Formats and fields that the server has refused in a request that succeeded without them.
    _refused: frozenset[str] = field(default=frozenset(), init=False)

    async def complete(self, prompt: Prompt) -> Completion:
        """Send a request, and simpler forms of it while the server refuses a field. Raises ModelFailed."""
        url = f"{(self.base_url or DEFAULT_URL).rstrip('/')}/chat/completions"
        headers = {"Authorization": f"Bearer {self.api_key}"} if self.api_key else {}
        refused = self._refused
        while True:
            size, form = self._size_field(refused), self._format(prompt, refused)
            try:
                response = await post(self.model, url, headers, self._body(prompt, size, form), _Response)
                break
            except FieldRefused as error:
                suspect = size if size in error.text and refused.isdisjoint(SIZE_FIELDS) else form
                if not suspect:
                    raise error.failure from None
                refused |= {suspect}
        self._refused = refused
        choice, usage = response.choices[0], response.usage or _Usage()
        # Gemini adds the filter's category, as in "content_filter: RECITATION".
        ending, _, category = (choice.finish_reason or "").partition(": ")
        declined = bool(choice.message.refusal) or ending in {"content_filter", "refusal"}
        if not (self._is_vendor or declined):  # OpenAI refuses what is too long
            check_whole(self.model, prompt, usage.prompt_tokens or 0)
        return Completion(
            choice.message.text,
            self.model,
            usage.prompt_tokens or 0,
            usage.completion_tokens or 0,
            response.episode_id or "",
            truncated=ending in {"length", "content_filter", "refusal"},
            declined=declined,
            category=category,
        )

    @property
    def _is_vendor(self) -> bool:
        return self.base_url.rstrip("/") in {"", DEFAULT_URL}

    def _size_field(self, refused: frozenset[str]) -> str:
        """Return the field of the answer's size: OpenAI wants the newer, Ollama ignores it, Mistral refuses it."""
        fields = SIZE_FIELDS if self._is_vendor else SIZE_FIELDS[::-1]
        return next(name for name in fields if name not in refused)

    def _format(self, prompt: Prompt, refused: frozenset[str]) -> str:
        if self.model.startswith(TENSORZERO) or "response_format" in self.request_fields:
            return ""  # a gateway's function sets the format itself
        forms = ("json_schema", "json_object") if prompt.schema else ("json_object",)
        return next((form for form in forms if form not in refused), "")

    def _body(self, prompt: Prompt, size: str, form: str) -> dict[str, Any]:
        messages = [{"role": "system", "content": prompt.system}, *map(asdict, prompt.messages)]
        if self.model.startswith(FUNCTION):  # its template would take the place of a system message
            messages[:2] = [{"role": "user", "content": "\n\n".join(item["content"] for item in messages[:2])}]
        body: dict[str, Any] = {"model": self.model, "messages": messages, size: self.answer_tokens}
        if form:
            schema = {form: {"name": "answer", "strict": True, "schema": prompt.schema}}
            body["response_format"] = {"type": form, **(schema if form == "json_schema" else {})}
        if self.model.startswith(TENSORZERO) and prompt.episode_id:
            body[f"{TENSORZERO}episode_id"] = prompt.episode_id
        return with_fields(body, self.request_fields)
