"""Convert error responses to exceptions."""

import math
from typing import Any

import httpx
import msgspec

from nanny_ops.errors import (
    BadRequest,
    CodeRefused,
    CodeRequired,
    Conflict,
    Forbidden,
    Internal,
    NannyError,
    NotFound,
    RateLimited,
    SecondFactorMissing,
    TooLarge,
    Unauthorized,
    Unavailable,
    ValidationFailed,
)
from nanny_ops.protocol.action import Advice, OfferedAction
from nanny_ops.protocol.text import intermediary
from nanny_ops.protocol.text.clock import seconds_to_wait

#: Longest Retry-After that is waited for, in seconds; a longer one is raised as an error.
MAX_WAIT = 60.0
NAMED: dict[int, type[NannyError]] = {
    400: BadRequest, 401: Unauthorized, 403: Forbidden, 404: NotFound, 409: Conflict, 413: TooLarge,
    422: ValidationFailed, 429: RateLimited, 503: Unavailable,
}  # fmt: skip
#: Errors that a status does not tell apart, by their codes.
BY_CODE = {kind.operator_code: kind for kind in (CodeRequired, CodeRefused, SecondFactorMissing)}


def is_answer(answer: httpx.Response) -> bool:
    """Return whether a response is a success, and not the page of a proxy, which is never a download."""
    is_download = answer.headers.get("content-disposition", "").startswith("attachment")
    return answer.is_success and (is_download or not intermediary.is_foreign(answer.status_code, answer.headers))


def refusal(answer: httpx.Response) -> NannyError:
    """Return the exception for any other response, with the control plane's message."""
    foreign = intermediary.explain(answer.status_code, answer.headers, answer.content)
    if intermediary.is_foreign(answer.status_code, answer.headers):
        return (Unavailable if answer.is_success else Internal)(foreign)
    try:
        body = answer.json()
    except ValueError:
        body = {}
    # JSON that is no object names no other program.
    is_ours = intermediary.is_our_refusal(body) or not isinstance(body, dict)
    fallback = f"The control plane answered {answer.status_code}." if is_ours else foreign
    nested = body.get("error") if isinstance(body, dict) else None
    message = nested.get("message") if isinstance(nested, dict) else body.get("error_description") if nested else None
    code = str(nested.get("code")) if isinstance(nested, dict) else ""
    kind = BY_CODE.get(code) or NAMED.get(answer.status_code, Internal)
    text = Advice.restored(str(message or fallback), _actions(nested))
    # Signing in again does not help against a proxy's 401.
    about = _about(body) if is_ours else {"explained": True}
    wait = seconds_to_wait(answer.headers.get("retry-after"), answer.headers.get("date"))
    if wait is None or not math.isfinite(wait):
        return kind(text, **about)
    hint = f" Try again in {math.ceil(wait)} s." if kind is RateLimited else ""
    return kind(Advice.of(text, hint), retry_after=wait, **about)


def _actions(error: Any) -> list[OfferedAction]:
    """Return the commands that the message of an error names; a body of another shape has none."""
    try:
        actions = msgspec.convert(error["actions"], list[OfferedAction])
        return [one for one in actions if one.command and one.quoted]
    except (KeyError, TypeError, ValueError, msgspec.ValidationError):
        return []


def _about(body: Any) -> dict[str, Any]:
    """Return the API name of the request field that an error refers to, and why a selection has no target."""
    nested = body.get("error") if isinstance(body, dict) else None
    details = (nested if isinstance(nested, dict) else body).get("details") if isinstance(body, dict) else None
    if not isinstance(details, dict):
        return {}
    kinds = {"field": str, "warnings": list, "left_out": dict, "targets": int}
    return {name: details[name] for name, kind in kinds.items() if isinstance(details.get(name), kind)}


def wait_of(error: NannyError) -> float:
    """Return the seconds of a response's Retry-After, 0 if it has none."""
    return float(error.details.get("retry_after", 0.0))
