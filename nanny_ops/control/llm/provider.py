"""The interface of model providers, and the HTTP request that they share."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, Annotated, Any, Protocol, TypeVar

import msgspec

from nanny_ops.control.support.system_trust import system_trust
from nanny_ops.errors import ModelFailed, ModelMisconfigured, ModelRateLimited
from nanny_ops.protocol.investigation import ChatMessage

if TYPE_CHECKING:
    import httpx

T = TypeVar("T")
TokenCount = Annotated[int, msgspec.Meta(ge=0, le=10_000_000)]
#: Tokens that a model may write in one answer, and bytes of its response.
ANSWER_TOKENS, RESPONSE_CAP = 4096, 1024 * 1024
#: Seconds to connect, and to wait after status 429 without a Retry-After.
CONNECT_TIMEOUT, DEFAULT_WAIT = 5, 10
#: What to check after a status that another attempt would not change.
SETTING_BY_STATUS = {401: "the API key", 403: "the API key", 404: "the base URL and the model's name"}


@dataclass(frozen=True)
class Prompt:
    """A request to a model; ``episode_id`` is what a TensorZero gateway returned for an earlier one."""

    system: str
    messages: Sequence[ChatMessage]
    episode_id: str = ""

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


class Provider(Protocol):
    """A client for one model."""

    @property
    def model(self) -> str:
        """The model's name."""

    async def complete(self, prompt: Prompt) -> Completion:
        """Send one request; the caller sets the deadline. Raises ModelFailed."""


def estimate_tokens(text: str) -> int:
    """Estimate tokens at three characters each, since command output has shorter tokens than prose."""
    return len(text) // 3 + 1


async def post(model: str, url: str, headers: Mapping[str, str], body: dict[str, Any], response_type: type[T]) -> T:
    """Send JSON and decode the response. Raises ModelFailed, without the response's text: it may repeat the key."""
    import httpx  # not needed without a model

    timeout = httpx.Timeout(None, connect=CONNECT_TIMEOUT)
    content = bytearray()
    try:
        async with (
            httpx.AsyncClient(timeout=timeout, verify=system_trust()) as client,
            client.stream("POST", url, headers=headers, json=body) as response,
        ):
            _check_status(model, response)
            async for chunk in response.aiter_bytes():
                content += chunk
                if len(content) > RESPONSE_CAP:
                    raise ModelFailed(f"The response of the model {model} is larger than {RESPONSE_CAP} bytes.")
        return msgspec.json.decode(content, type=response_type)
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise ModelFailed(f"The model {model} cannot be reached ({type(error).__name__}).") from None
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        raise ModelFailed(f"The response of the model {model} has an unknown format; check the base URL.") from None


def _check_status(model: str, response: "httpx.Response") -> None:
    status = response.status_code
    if response.is_success:
        return
    if status == HTTPStatus.TOO_MANY_REQUESTS:
        wait = response.headers.get("retry-after", "")
        seconds = int(wait[:6]) if wait.isdecimal() else DEFAULT_WAIT
        raise ModelRateLimited(f"The provider of the model {model} limits the rate of requests.", retry_after=seconds)
    if response.is_server_error or status == HTTPStatus.REQUEST_TIMEOUT:
        raise ModelFailed(f"The provider of the model {model} answered with status {status}.")
    setting = SETTING_BY_STATUS.get(status, "the base URL, the model's name and the size of its context")
    raise ModelMisconfigured(f"The provider of the model {model} answered with status {status}; check {setting}.")
