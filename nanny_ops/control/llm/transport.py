"""The HTTP request that all providers share, and what their errors mean."""

import re
from collections.abc import Iterable, Mapping
from http import HTTPStatus
from typing import Any, TypeVar

import msgspec

from nanny_ops.control.support.system_trust import system_trust
from nanny_ops.errors import ModelFailed, ModelMisconfigured, ModelRateLimited
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked_text

T = TypeVar("T")
#: Bytes of a response, and characters of a provider's message that are shown.
RESPONSE_CAP, MESSAGE_CAP = 1024 * 1024, 300
#: Seconds to connect, and to wait after status 429 without a Retry-After.
CONNECT_TIMEOUT, DEFAULT_WAIT = 5, 10
#: What to do about an error that another attempt would not change, by words in its code or message. Providers do not
#: agree on a status for these: an empty account is 400, 402 or 429, and Gemini answers a wrong key with 400.
ADVICE = {
    r"API_KEY_INVALID|valid API key|API key expired": "Check the API key.",
    r"location is not supported": "The provider does not serve this region; use another model.",
    r"insufficient_quota|\bcredits?\b|billing": "The account has no credit; add some, or use another model.",
    r"content_filter|moderation|flagged": "Its content filter has refused the request; use another model for this one.",
    r"context[ _](length|size|window)|too long|input token count": (
        "The model's context is too small; raise it, or use another model."
    ),
}
ADVICE_BY_STATUS = {
    401: "Check the API key.",
    402: "The account has no credit; add some, or use another model.",
    403: "Check the API key and what it permits.",
    404: "Check the base URL and the model's name.",
}
MALFORMED = {HTTPStatus.BAD_REQUEST, HTTPStatus.UNPROCESSABLE_ENTITY}
#: Gemini names the seconds to wait in the body of its answer, not in Retry-After.
_RETRY_DELAY = re.compile(r'"retryDelay": ?"([0-9]+)')


class FieldRefused(Exception):
    """A provider may not know a field of the request; ``failure`` is for the case that no other form is left."""

    def __init__(self, failure: ModelMisconfigured, text: str) -> None:
        """Initialize with the response's text, which is searched for names of fields and never shown."""
        super().__init__(failure.message)
        self.failure, self.text = failure, text


async def post(model: str, url: str, headers: Mapping[str, str], body: dict[str, Any], response_type: type[T]) -> T:
    """Send JSON and decode the response. Raises ModelFailed and FieldRefused."""
    import httpx  # not needed without a model

    timeout = httpx.Timeout(None, connect=CONNECT_TIMEOUT)
    content = bytearray()
    try:
        async with (
            httpx.AsyncClient(timeout=timeout, verify=system_trust()) as client,
            client.stream("POST", url, headers=headers, json=body) as response,
        ):
            async for chunk in response.aiter_bytes():
                content += chunk
                if len(content) > RESPONSE_CAP:
                    raise ModelFailed(f"The response of the model {model} is larger than {RESPONSE_CAP} bytes.")
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise ModelFailed(f"The model {model} cannot be reached ({type(error).__name__}).") from None
    status, fields = response.status_code, _fields(content)
    if response.is_success and isinstance(failure := fields.get("error"), dict):  # gateways pass on failures so
        status = code if isinstance(code := failure.get("code"), int) and code >= 400 else HTTPStatus.BAD_GATEWAY
    if status >= HTTPStatus.MULTIPLE_CHOICES:
        # The answer to a wrong key tends to quote a part of it.
        quoted = "" if status == HTTPStatus.UNAUTHORIZED else _message(fields, headers.values())
        told = f"The provider of the model {model} answered with status {status}{quoted}."
        raise _error(told, status, content.decode(errors="replace"), response.headers.get("retry-after", ""))
    answer = _decode(content, response_type)
    if answer is None:
        raise ModelFailed(f"The response of the model {model} has an unknown format; check the base URL.")
    return answer


def _decode(content: bytearray, kind: type[T]) -> T | None:
    try:
        return msgspec.json.decode(content, type=kind)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None


def _fields(content: bytearray) -> dict[str, Any]:
    """Return the object of a response; Gemini puts that of an error into a list."""
    if listed := _decode(content, list[dict[str, Any]]):
        return listed[0]
    return _decode(content, dict[str, Any]) or {}


def _message(fields: Mapping[str, Any], headers: Iterable[str]) -> str:
    """Return the provider's own words for an error, without the key that it was sent."""
    found = fields.get("error") or fields.get("message") or fields.get("detail") or ""
    if isinstance(found, dict):
        found = found.get("message") or found.get("type") or found.get("detail") or ""
    text = found if isinstance(found, str) else msgspec.json.encode(found).decode()
    for value in headers:
        text = text.replace(value.removeprefix("Bearer ") or "***", "***")
    text = plain(" ".join(masked_text(text).split()))[:MESSAGE_CAP].rstrip(".")
    return f': "{text}"' if text else ""


def _error(told: str, status: int, text: str, wait: str) -> ModelFailed | FieldRefused:
    if status >= HTTPStatus.INTERNAL_SERVER_ERROR or status == HTTPStatus.REQUEST_TIMEOUT:
        return ModelFailed(told)
    # Messages about a rate limit also advertise credit and billing.
    if status == HTTPStatus.TOO_MANY_REQUESTS and "insufficient_quota" not in text:
        if not wait and (delay := _RETRY_DELAY.search(text)):
            wait = delay[1]
        seconds = int(wait[:6]) if wait.isdecimal() else DEFAULT_WAIT
        return ModelRateLimited(f"{told} It limits the rate of requests.", retry_after=seconds)
    named = (advice for words, advice in ADVICE.items() if re.search(words, text, re.IGNORECASE))
    if advice := next(named, ADVICE_BY_STATUS.get(status)):
        return ModelMisconfigured(f"{told} {advice}")
    error = ModelMisconfigured(f"{told} Check the base URL, the model's name and llm_request_fields.")
    return FieldRefused(error, text) if status in MALFORMED else error
