"""The monitors that a heartbeat calls: a check of Healthchecks, hosted or not, and a push monitor of Uptime Kuma.

Both may answer with the status 200 although they have counted nothing, so a call is judged by the answer's body.
"""

import json
import re
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

import httpx

from nanny_ops.control.support import outbound
from nanny_ops.errors import ServiceFailed, ValidationFailed
from nanny_ops.protocol.text.plural import counted

#: The time between two calls.
INTERVAL = timedelta(minutes=5)
#: The silence after which a monitor should alert. It outlasts a reboot of the node that runs the control plane.
SILENCE = timedelta(minutes=20)
#: Bytes of an answer, and characters of the text that a call carries.
MAX_ANSWER, MAX_TEXT = 65_536, 250
_UUID = r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_KUMA_PUSH = re.compile(r"/api/push/[^/]+/?$")
#: A check is named by its UUID, or by a ping key and a slug. A signal such as /fail or an exit status may follow.
_CHECK = re.compile(rf"(?P<check>.*?/(?:{_UUID}|[\w-]{{22}}/[a-z0-9_-]+))(?P<signal>/(?:fail|start|log|\d+))?/?")
#: What a browser shows for a monitor: its page in either program, or the start page.
_PAGE = re.compile(rf"/?|.*/(?:checks|projects)/{_UUID}.*|.*/(?:dashboard|edit)/\d+/?")


@dataclass(frozen=True)
class Signal:
    """What one call tells a monitor; ``text`` appears in the monitor's log and in its alert."""

    is_up: bool
    text: str


def check_url(url: str) -> str:
    """Return a monitor's URL without the signal that was pasted with it; nothing is sent. Raises ValidationFailed."""
    if not url.strip().lower().startswith(("http://", "https://")):
        raise ValidationFailed("url: a heartbeat needs a URL such as https://hc-ping.com/UUID.", field="url")
    parsed = httpx.URL(outbound.check_url(url))
    if _PAGE.fullmatch(parsed.path):
        raise ValidationFailed(
            "url: this is the address of a page, not of a check. Give the ping URL of Healthchecks, such as "
            "https://hc-ping.com/UUID, or the push URL of Uptime Kuma, such as https://HOST/api/push/TOKEN.",
            field="url",
        )
    if _is_kuma(parsed):
        return str(parsed.copy_remove_param("ping"))
    found = _CHECK.fullmatch(parsed.path)
    return str(parsed.copy_with(path=found["check"] if found else parsed.path.rstrip("/")))


def is_monitor(url: str) -> bool:
    """Return whether a webhook's URL is surely that of a monitor, which counts each message as a success."""
    parsed = httpx.URL(url)
    if _is_kuma(parsed):
        return str(parsed.params.get("status", "up")) == "up"
    found = _CHECK.fullmatch(parsed.path)
    if found is None or found["signal"]:
        return False
    return parsed.host == "hc-ping.com" or "/ping/" in parsed.path


def advice(url: str) -> str:
    """Return what to set in the monitor of a checked URL."""
    called = f"The control plane calls the monitor every {_minutes(INTERVAL)}, and after each run."
    if _is_kuma(httpx.URL(url)):
        seconds = int(SILENCE.total_seconds())
        return f"{called} In Uptime Kuma, set Heartbeat Interval to {seconds} seconds and Retries to 0."
    half = _minutes(SILENCE / 2)
    return f"{called} In Healthchecks, set Period to {half} and Grace Time to {half}."


async def call(url: str, signal: Signal) -> None:
    """Call the monitor of a checked URL once. Raises ServiceFailed, ServiceTimeout, ValidationFailed."""
    parsed = httpx.URL(url)
    if _is_kuma(parsed):
        await _push(parsed, signal)
    else:
        await _ping(parsed, signal)


async def _push(url: httpx.URL, signal: Signal) -> None:
    """Call Uptime Kuma with GET, the only method that its release 1 takes."""
    url = url.copy_merge_params({"status": "up" if signal.is_up else "down", "msg": signal.text[:MAX_TEXT]})
    answer = await outbound.request("GET", str(url), {}, cap=MAX_ANSWER)
    accepted = None
    with suppress(ValueError, KeyError, TypeError):
        accepted = json.loads(answer.body)["ok"]
    if accepted is True:
        return
    if accepted is False or answer.status == httpx.codes.NOT_FOUND:
        raise ServiceFailed(f"{url.host} has no such push monitor, or it is paused. Resume it, or copy its URL again.")
    raise _unexpected(url.host, answer)


async def _ping(url: httpx.URL, signal: Signal) -> None:
    """Call Healthchecks with POST, since a check can be set to ignore other methods."""
    if not signal.is_up:
        url = url.copy_with(path=f"{url.path}/fail")
    headers = {"Content-Type": "text/plain; charset=utf-8"}
    answer = await outbound.request("POST", str(url), headers, cap=MAX_ANSWER, body=signal.text[:MAX_TEXT].encode())
    body = answer.body.strip()
    if body in {b"OK", b"Created"}:
        return
    if body == b"OK (not found)" or answer.status == httpx.codes.NOT_FOUND:
        raise ServiceFailed(f"{url.host} has no such check. Copy its ping URL again.")
    if body == b"OK (rate limited)" or answer.status == httpx.codes.TOO_MANY_REQUESTS:
        raise ServiceFailed(f"{url.host} ignored the call because of its rate limit. Wait a minute.")
    if answer.status == httpx.codes.CONFLICT:
        raise ServiceFailed(f"{url.host} has several checks with this slug. Use the ping URL with the UUID.")
    raise _unexpected(url.host, answer)


def _unexpected(host: str, answer: outbound.Response) -> ServiceFailed:
    """Return the error for an answer that no monitor gives; it quotes nothing, since a page may repeat the URL."""
    if answer.redirect:
        return ServiceFailed(
            f"{host} redirects to {outbound.origin(answer.redirect)}."
            " Give the final URL, or exempt the URL from the sign-in of your proxy."
        )
    if httpx.codes.is_success(answer.status):
        return ServiceFailed(f"{host} does not answer as Healthchecks or Uptime Kuma do. Check the URL.")
    return ServiceFailed(f"{host} answered with status {answer.status}.")


def _is_kuma(url: httpx.URL) -> bool:
    return _KUMA_PUSH.search(url.path) is not None


def _minutes(span: timedelta) -> str:
    return counted(span // timedelta(minutes=1), "minute")
