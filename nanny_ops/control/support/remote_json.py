"""One request for a JSON object to a service that the settings name."""

import asyncio
import re
import ssl
from typing import Any

import httpx
import msgspec

from nanny_ops.control.support.system_trust import system_trust
from nanny_ops.errors import ServiceFailed, ServiceTimeout

#: Maximum size of a response in bytes, and default time limit in seconds.
RESPONSE_CAP, TIMEOUT = 4 * 1024 * 1024, 10.0
_CERTIFICATE = re.compile(r"certificate verify failed: (.*?)\.?(?: \(_ssl|$)")


async def request(
    name: str,
    url: str,
    *,
    headers: dict[str, str] | None = None,
    form: dict[str, str] | None = None,
    seconds: float = TIMEOUT,
    trust: ssl.SSLContext | None = None,
    trust_hint: str = "If its CA is private, add that to those of the system, and restart the control plane.",
) -> dict[str, Any]:
    """GET a URL, or POST a form to it; ``name`` begins the messages, and ``trust`` replaces the system's CAs.

    Raises ServiceTimeout, and ServiceFailed with ``status`` and OAuth's ``error`` in its details if there was a
    response. No message has the response's text, which may repeat a secret.
    """
    content = bytearray()
    try:
        async with (
            httpx.AsyncClient(timeout=httpx.Timeout(None), verify=trust or system_trust()) as client,
            asyncio.timeout(seconds),
            client.stream("GET" if form is None else "POST", url, headers=headers, data=form) as response,
        ):
            async for chunk in response.aiter_bytes():
                content += chunk
                if len(content) > RESPONSE_CAP:
                    raise ServiceFailed(f"{name} sent more than {RESPONSE_CAP} bytes.")
    except TimeoutError:
        raise ServiceTimeout(f"{name} did not answer within {seconds:g} s.") from None
    except (httpx.HTTPError, httpx.InvalidURL, UnicodeError) as error:
        cause = f"{type(error).__name__}: {error}" if isinstance(error, httpx.ConnectError) else type(error).__name__
        if found := _CERTIFICATE.search(cause):
            raise ServiceFailed(f"{name} has a certificate that is not accepted: {found[1]}. {trust_hint}") from None
        raise ServiceFailed(f"{name} cannot be reached ({cause}).") from None
    body, status = _decode(content), response.status_code
    if not response.is_success:
        code = (body or {}).get("error")
        known = code if isinstance(code, str) and code.isidentifier() else ""
        more = f" ({known[:64]})" if known else ", a redirect; check its URL" if response.is_redirect else ""
        raise ServiceFailed(f"{name} answered with status {status}{more}.", status=status, error=known[:64])
    if body is None:
        raise ServiceFailed(f"{name} did not answer with a JSON object; check its URL.")
    return body


def _decode(content: bytearray) -> dict[str, Any] | None:
    try:
        return msgspec.json.decode(content, type=dict[str, Any])
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return None
