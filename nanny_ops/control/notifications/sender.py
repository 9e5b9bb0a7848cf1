"""Sends a message: as a webhook that is signed as Standard Webhooks specifies, or through Apprise."""

import asyncio
import base64
import hmac
import json
import secrets
import ssl
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from datetime import datetime
from functools import partial
from typing import Any

from nanny_ops.control.notifications import monitor, webhook_body
from nanny_ops.control.notifications.answers import DATA_TIMEOUT, Answers
from nanny_ops.control.notifications.message import Message
from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed, ServiceTimeout, ValidationFailed
from nanny_ops.machine.run import run
from nanny_ops.protocol.notification import HEARTBEAT

SECRET_PREFIX = "whsec_"  # noqa: S105  not a secret itself
#: Seconds for one message, and how many a control plane sends at once; Apprise takes about 60 MB for each.
DEADLINE, PARALLEL = 25 + DATA_TIMEOUT, 4
_PROCESSES = ThreadPoolExecutor(PARALLEL, thread_name_prefix="apprise")
#: Hosts whose webhooks take only their own format; Apprise recognizes their https URLs.
CHAT_ORIGINS = frozenset(
    {"https://hooks.slack.com", "https://discord.com", "https://discordapp.com", "https://chat.googleapis.com"}
)


@dataclass(frozen=True)
class Endpoint:
    """A checked URL. ``type`` is webhook, apprise or heartbeat, and ``address`` what may be shown of it."""

    type: str
    address: str
    url: str = field(repr=False)
    secret: str = field(default="", repr=False)


async def check(url: str, *, is_heartbeat: bool = False) -> Endpoint:
    """Check a URL without sending anything. Raises ValidationFailed, ServiceTimeout."""
    url = url.strip()
    if is_heartbeat:
        url = monitor.check_url(url)
        return Endpoint(HEARTBEAT, outbound.origin(url), url)
    if "://" not in url or not url.isprintable():
        raise ValidationFailed("url: give one URL, such as https://HOST/PATH or ntfys://HOST/TOPIC.", field="url")
    if url.lower().startswith(("http://", "https://")):
        url = outbound.check_url(url)
        if outbound.origin(url) not in CHAT_ORIGINS:
            return Endpoint("webhook", outbound.origin(url), url)
    try:
        return Endpoint("apprise", (await _apprise({"url": url, "message": None}))["service"], url)
    except ServiceFailed as error:
        raise ValidationFailed(error.message, field="url") from None


async def send(endpoint: Endpoint, message: Message, now: datetime, settled: Answers | None = None) -> Answers:
    """Make one attempt; a mail leaves out the ``settled`` recipients, and returns the answers for all of them.

    Raises ServiceFailed, ServiceTimeout, and ValidationFailed for a forbidden address.
    """
    if endpoint.type == "apprise":
        response = await _apprise({"url": endpoint.url, "message": asdict(message), "settled": settled or {}})
        return dict(response["answers"])
    body = json.dumps(webhook_body.for_url(endpoint.url, message.to_notification())).encode()
    timestamp = str(int(now.timestamp()))
    signature = hmac.digest(signing_key(endpoint.secret), f"{message.id}.{timestamp}.".encode() + body, "sha256")
    headers = {
        "Content-Type": "application/json",
        "Webhook-Id": message.id,
        "Webhook-Timestamp": timestamp,
        "Webhook-Signature": f"v1,{base64.b64encode(signature).decode()}",
    }
    await outbound.post(endpoint.url, body, headers)
    return {}


def new_secret() -> str:
    """Return a random secret for a webhook."""
    return SECRET_PREFIX + base64.b64encode(secrets.token_bytes(32)).decode()


def signing_key(secret: str) -> bytes:
    """Return the key of a secret: the Base64 after ``whsec_``, else its own bytes. Raises ValidationFailed."""
    try:
        if secret.startswith(SECRET_PREFIX):
            return base64.b64decode(secret.removeprefix(SECRET_PREFIX), validate=True)
        return secret.encode()
    except ValueError:
        raise ValidationFailed(f"secret: give plain text, or Base64 after '{SECRET_PREFIX}'.", field="secret") from None


async def _apprise(request: dict[str, Any]) -> dict[str, Any]:
    """Return the response of the process. It gets the URL on stdin, and of the environment only the CAs."""
    argv = [sys.executable, "-P", "-m", f"{__package__}.apprise_process"]
    cas = ssl.get_default_verify_paths().cafile
    environment = {"LANG": "C.UTF-8", **(dict.fromkeys(("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE"), cas) if cas else {})}
    start = partial(
        run, argv, timeout=DEADLINE, grace=1, stdin=json.dumps(request).encode(), env=environment, cap=65_536
    )
    done = await asyncio.get_running_loop().run_in_executor(_PROCESSES, start)
    response: dict[str, Any] = {}
    with suppress(ValueError):  # a response counts even if the process did not end in time
        response = json.loads(done.stdout)
    if "error" in response:
        raise ServiceFailed(response["error"], **response["details"])
    if response:
        return response
    if done.timed_out:
        raise ServiceTimeout(f"The service did not answer within {DEADLINE} seconds.")
    raise ServiceFailed(f"Apprise cannot use this URL (exit code {done.exit_code}); check its form.")
