# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Events of the control plane for ansible-rulebook; missed events come first, and none is repeated."""

from __future__ import annotations

import asyncio
import codecs
import json
import logging
import os
import random
import re
import ssl
import uuid
from collections.abc import Mapping
from email.utils import parsedate_to_datetime
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import aiohttp

DOCUMENTATION = r"""
---
short_description: Events about the hosts, guests and tasks of nanny-ops
description:
  - Follows the events of a control plane of nanny-ops, such as V(patch.ended), V(restart.needed) or V(node.offline).
  - Resumes after the last delivered event, whose number is stored in a file, so that a restarted source misses and
    repeats nothing. The first run starts with new events.
  - With O(feedback) the number is stored after ansible-rulebook has persisted the event. An event always has the same
    C(meta.uuid), by which ansible-rulebook detects duplicates. Without it, delivered events that are not yet handled
    are lost if ansible-rulebook is killed.
  - Events that the control plane no longer keeps are replaced by one event of kind V(gap).
  - A space is inserted into template delimiters in texts, such as the name of a guest, since Ansible evaluates what
    ansible-rulebook passes to a playbook.
options:
  url:
    description: URL of the control plane. Plain C(http) is allowed only on loopback.
    type: str
    required: true
  token:
    description:
      - An API token with the scope V(read).
      - Defaults to E(NANNY_TOKEN).
    type: str
  ca_file:
    description: File with the trusted CA certificates, in PEM.
    type: str
  kinds:
    description: Kinds of events to deliver, such as V(patch.ended), or V(guest) for all events about guests.
    type: list
    elements: str
    default: []
  state_file:
    description:
      - File with the number of the last event. Each source of each rulebook needs its own.
      - Without it, events that occur while the source is not running are missed.
    type: str
  feedback:
    description:
      - Whether to wait after each event until ansible-rulebook has stored it.
      - Needs ansible-rulebook 1.3 or newer with its option C(--persistence-id) and the variable C(drools_db_file_path)
        or those of a PostgreSQL server.
    type: bool
    default: false
  limit_to_host:
    description:
      - Whether plays are limited to the host that an event is about, by its C(meta.hosts).
      - Disable it for plays on other hosts, such as the controller.
      - If the name in an event is C(all) or C(localhost), or looks like a host pattern, plays are limited to no host.
    type: bool
    default: true
"""

EXAMPLES = r"""
- nanny.ops.events:
    url: https://ops.example.com:8443
    token: "{{ NANNY_TOKEN }}"
    kinds: [patch.ended, restart]
    state_file: /var/lib/rulebooks/nanny.seq
    feedback: true
"""

log = logging.getLogger(__name__)
EVENTS = "/api/proxmox/events"
STREAM = EVENTS + "/stream"
#: Connect timeout and read timeout in seconds; a stream has a heartbeat every 15 s.
CONNECT, READ_TIMEOUT = 10, 45
#: First and maximum delay in seconds after a broken stream; it doubles each time.
FIRST_PAUSE, MAX_PAUSE = 1.0, 60.0
#: Maximum Retry-After in seconds.
MAX_RETRY_AFTER = 300.0
#: Seconds for ansible-rulebook to accept an event; it may block a source while actions run.
ACCEPT_TIMEOUT = 3600
#: Seconds until the engine's stored events are on disk; H2 takes 0.5 s by default.
FLUSH_DELAY = 1.0
#: Maximum size of an event in bytes.
CAP = 4 * 1024 * 1024
#: The start of a certificate in DER, as Windows exports it.
DER = re.compile(rb"\x30\x82..\x30[\x81\x82]", re.DOTALL)
LOOPBACK = ("localhost", "127.0.0.1", "::1")
#: The start of a template, or of a header that sets other delimiters.
TEMPLATE = re.compile(r"\{(?=[{%#])|\A#(?=jinja2:)")
#: A single host's name, names that are special to Ansible, and the limit of a play for any other name: a guest's
#: owner chooses its name.
HOST, RESERVED, NOBODY = re.compile(r"\w[\w.-]*", re.ASCII), ("all", "ungrouped", *LOOPBACK), "nobody.invalid"
#: Statuses that are not retried.
FINAL = (400, 401, 403, 404, 422)


class Refused(Exception):
    """The control plane refuses this source."""


class NotAccepted(Exception):
    """The rule engine did not accept an event; it is sent again after a restart."""


class EventSink:
    """Passes events to the rules' queue and, with feedback, waits until each is stored."""

    def __init__(self, queue: asyncio.Queue[Any], args: dict[str, Any], timeout: float = ACCEPT_TIMEOUT) -> None:
        """Store the rules' queue and the engine's feedback queue from the arguments."""
        self._queue, self._timeout = queue, timeout
        self._feedback: asyncio.Queue[Any] | None = args.get("eda_feedback_queue")
        self._limited = bool(args.get("limit_to_host", True))
        #: Seconds to wait before saving the number of a sent event.
        self.save_delay = FLUSH_DELAY if self._feedback is not None else 0.0

    async def send(self, event: dict[str, Any]) -> None:
        """Send an event. Raises NotAccepted if the engine does not store it in time."""
        if not self._limited:
            event["meta"].pop("hosts")
        await self._queue.put(event)
        if self._feedback is None:
            return
        try:
            await asyncio.wait_for(self._feedback.get(), self._timeout)
        except asyncio.TimeoutError:
            raise NotAccepted("event %s was not accepted in %d s" % (event["meta"]["uuid"], self._timeout)) from None


class Position:
    """The number of the last delivered event."""

    def __init__(self, path: str | None) -> None:
        """Read the file if it exists. Raises ValueError if it holds no number."""
        self.path = Path(path) if path else None
        self.seq = ""
        #: Whether no event was delivered yet, so that none can be missed.
        self.fresh = True
        if self.path is not None and self.path.exists():
            self.seq, self.fresh = self.path.read_text(encoding="ascii").strip(), False
            if not self.seq.isdigit():
                raise ValueError("%s holds no event number; remove it to start over" % self.path)

    def save(self, seq: str, delay: float = 0) -> None:
        """Record that all events up to this one were delivered; the file is written ``delay`` seconds later."""
        self.seq = seq
        if delay:
            asyncio.get_running_loop().call_later(delay, self._write, seq)
        else:
            self._write(seq)

    def _write(self, seq: str) -> None:
        """Write the number; after a crash the file holds the old one or the new one."""
        if self.path is None:
            return
        self.path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        fresh = self.path.with_name(self.path.name + ".new")
        with fresh.open("w", encoding="ascii") as file:
            file.write(seq + "\n")
            file.flush()
            os.fsync(file.fileno())
        fresh.replace(self.path)


class EventParser:
    """Assembles server-sent events from the lines of a stream."""

    def __init__(self) -> None:
        """Start with an empty event."""
        self._name, self._id, self._data = "", "", []  # type: str, str, list[str]

    def feed(self, line: str) -> tuple[str, str, str] | None:
        """Process one line; return name, ID and data if it completes an event."""
        if line:
            field, _colon, value = line.partition(":")
            value = value[1:] if value.startswith(" ") else value
            if field == "event":
                self._name = value
            elif field == "id":
                self._id = value
            elif field == "data":
                self._data.append(value)
            return None
        event = (self._name, self._id, "\n".join(self._data)) if self._data else None
        self._name, self._id, self._data = "", "", []
        return event


async def main(queue: asyncio.Queue[Any], args: dict[str, Any]) -> None:
    """Follow the events until the rulebook ends. Raises ValueError for invalid arguments, Refused on a final error."""
    url = _check_url(str(args.get("url") or ""))
    token = str(args.get("token") or os.environ.get("NANNY_OPS_TOKEN") or os.environ.get("NANNY_TOKEN") or "")
    if not token:
        raise ValueError("nanny.ops.events needs a token")
    kinds, position = [str(kind) for kind in args.get("kinds") or []], Position(args.get("state_file"))
    sink = EventSink(queue, args)
    context = make_context(args.get("ca_file")) if url.startswith("https:") else False
    timeout = aiohttp.ClientTimeout(total=None, sock_connect=CONNECT, sock_read=READ_TIMEOUT)
    headers = {"Authorization": "Bearer " + token, "Accept": "text/event-stream"}
    pause = FIRST_PAUSE
    async with aiohttp.ClientSession(timeout=timeout, headers=headers, read_bufsize=CAP) as session:
        while True:
            before, requested_delay = position.seq, 0.0
            try:
                await init_position(session, url, context, position)
                await follow(session, url, context, position, sink, kinds)
            except (aiohttp.ClientError, asyncio.TimeoutError, OSError) as error:
                log.warning("nanny.ops.events: the stream broke: %s", error or type(error).__name__)
                requested_delay = retry_after(getattr(error, "headers", None) or {})
            pause = FIRST_PAUSE if position.seq != before else min(MAX_PAUSE, pause * 2)
            spread = pause * (0.5 + random.random() / 2)  # noqa: S311  only jitter
            await asyncio.sleep(max(spread, min(MAX_RETRY_AFTER, requested_delay)))


def retry_after(headers: Mapping[str, str]) -> float:
    """Return the seconds of Retry-After: a number, or a date relative to the response's Date."""
    after = headers.get("Retry-After", "")
    try:
        if after.isdigit():
            return float(after)
        return (parsedate_to_datetime(after) - parsedate_to_datetime(headers.get("Date", ""))).total_seconds()
    except (ValueError, TypeError, OverflowError):
        return 0.0


def read_authorities(ca_file: str) -> ssl.SSLContext:
    """Return a TLS context that trusts a file in PEM or DER. OpenSSL itself does not open DER."""
    content = Path(ca_file).read_bytes()
    if DER.match(content):
        return ssl.create_default_context(cadata=content)
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        raise OSError("the text is in UTF-16, which is not supported; save it as UTF-8")
    text = "\n".join(content.decode("utf-8-sig", "ignore").splitlines())
    if "-----BEGIN CERTIFICATE-----" in text:
        return ssl.create_default_context(cadata=text.encode("ascii", "ignore").decode())
    return ssl.create_default_context(cafile=ca_file)


def make_context(ca_file: str | None) -> ssl.SSLContext:
    """Return a TLS context; by default Python 3.13 refuses private CAs without keyUsage. Raises ValueError."""
    try:
        context = read_authorities(ca_file) if ca_file else ssl.create_default_context()
    except OSError as error:  # includes SSLError
        raise ValueError(
            f"The CA file {ca_file} cannot be used: {error.strerror or error}. "
            "Set 'ca_file' to a copy of the control plane's /etc/nanny-ops/tls/ca.pem."
        ) from None
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context


async def init_position(
    session: aiohttp.ClientSession, url: str, context: ssl.SSLContext | bool, position: Position
) -> None:
    """Without a position, store the newest event's, so that a source killed before its first event misses none."""
    if position.seq:
        return
    async with session.get(url + EVENTS, params={"limit": "1"}, ssl=context, allow_redirects=False) as answer:
        await _check_status(answer, url)
        items = (await answer.json())["items"]
    position.save(str(items[0]["seq"] if items else 0))


async def follow(
    session: aiohttp.ClientSession,
    url: str,
    context: ssl.SSLContext | bool,
    position: Position,
    sink: EventSink,
    kinds: list[str],
) -> None:
    """Read one stream until it ends."""
    headers = {"Last-Event-ID": position.seq}
    async with session.get(url + STREAM, headers=headers, ssl=context, allow_redirects=False) as answer:
        await _check_status(answer, url)
        lines = EventParser()
        async for raw in answer.content:
            event = lines.feed(raw.decode("utf-8", "replace").rstrip("\r\n"))
            if event is not None:
                await deliver(url, event, position, sink, kinds)


async def _check_status(answer: aiohttp.ClientResponse, url: str) -> None:
    if 300 <= answer.status < 400 or (answer.status < 300 and answer.content_type == "text/html"):
        target = re.sub(r"(?<=//)[^/]*@|[?#;].*", "", answer.headers.get("Location", "")[:2000])
        raise aiohttp.ClientError(
            "Something in front of the control plane, or in its place, answered %d with %s. Check the URL. If a proxy "
            "asks for its own sign-in, let /api pass without it."
            % (answer.status, "a redirect to %r" % target[:200] if answer.status >= 300 else "a page")
        )
    if answer.status in FINAL:
        raise Refused("%s answers %d: %s" % (url, answer.status, (await answer.text())[:500]))
    answer.raise_for_status()


async def deliver(url: str, event: tuple[str, str, str], position: Position, sink: EventSink, kinds: list[str]) -> None:
    """Send an event, then store its number; after a kill in between it is sent again with the same id."""
    name, seq, data = event
    if name == "record":
        record = json.loads(data)["record"]
        if matches(record["kind"], kinds):
            await sink.send(as_event(url, record, seq))
    elif name == "gap" and not position.fresh and matches("gap", kinds):
        await sink.send(as_event(url, {"kind": "gap", **json.loads(data)}, seq))
    if seq:
        position.save(seq, sink.save_delay)
        position.fresh = False


def matches(kind: str, kinds: list[str]) -> bool:
    """Return whether a kind is selected; ``guest`` matches all kinds that begin with ``guest.``."""
    return not kinds or any(kind == prefix or kind.startswith(prefix + ".") for prefix in kinds)


def as_event(url: str, record: dict[str, Any], seq: str) -> dict[str, Any]:
    """Return an event as rules see it: the host that it is about, and a stable id."""
    host = record.get("name") or record.get("node")
    known_as = str(uuid.uuid5(uuid.NAMESPACE_URL, "%s%s/%s" % (url, EVENTS, seq)))
    return {
        "nanny": {**escape_templates(record), "seq": int(seq or 0)},
        "meta": {"hosts": [safe_host(host)] if host else [], "uuid": known_as},
    }


def safe_host(name: str) -> str:
    """Return a name that matches one host; patterns and names of the controller match no host."""
    return name if HOST.fullmatch(name) and name not in RESERVED else NOBODY


def escape_templates(value: Any) -> Any:
    """Return a value with template delimiters broken up."""
    if isinstance(value, dict):
        return {escape_templates(key): escape_templates(item) for key, item in value.items()}
    if isinstance(value, list):
        return [escape_templates(item) for item in value]
    return TEMPLATE.sub(r"\g<0> ", value) if isinstance(value, str) else value


def _check_url(url: str) -> str:
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname or parts.username:
        raise ValueError("nanny.ops.events: url must be an address such as https://ops.example.com:8443")
    if parts.scheme == "http" and parts.hostname not in LOOPBACK:
        raise ValueError("nanny.ops.events: a token must not be sent unencrypted; use https")
    return url.rstrip("/")
