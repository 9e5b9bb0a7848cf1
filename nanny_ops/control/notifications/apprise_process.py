"""The process that checks or uses one Apprise URL: a JSON request on stdin, a JSON response on stdout.

Apprise's plugins open their own connections and files. In a process of their own an audit hook can confine them, a
deadline can end them, and their memory is returned afterwards.
"""

import io
import json
import logging
import mimetypes
import os
import re
import signal
import socket
import sys
import zoneinfo
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import accumulate
from pathlib import Path
from typing import Any
from urllib.parse import quote, unquote_plus, urlencode

import apprise

from nanny_ops.control.notifications import smtp, webhook_body
from nanny_ops.control.notifications.answers import Answers
from nanny_ops.control.support.outbound import check_address
from nanny_ops.errors import NannyError, ServiceFailed, ValidationFailed

#: Plugins that act on this machine or cannot work without its files.
LOCAL = frozenset({"blink1", "cups", "dbus", "glib", "gnome", "macosx", "syslog", "vapid", "windows"})
LOCAL_SCHEMES = LOCAL | {"cupss", "file", "gio", "kde", "qt"}
#: Plugins for which the parameter ``template`` is a file; for others it is an id at the service.
FILE_TEMPLATES = frozenset({"discord", "guilded", "slack", "telegram", "workflows"})
FILE_PARAMETER = re.compile(r"[?&;]\s*(keyfile|subfile|pgp\w*|wkd)\s*=", re.IGNORECASE)
TEMPLATE_PARAMETER = re.compile(r"[?&;]\s*template\s*=", re.IGNORECASE)
PROGRAMS = frozenset({"os.exec", "os.fork", "os.posix_spawn", "os.system", "subprocess.Popen"})
#: The priority of a failure, and of good news, for the services that have one; other messages have the default.
PRIORITIES = {
    "ntfy": {"failure": "high", "success": "low"},
    **{name: {"failure": "high", "success": "moderate"} for name in ("gotify", "prowl", "pushover")},
}
#: ntfy turns a text of more than 4,096 bytes into an attachment, or refuses it; Apprise splits only much longer texts.
NTFY_BYTES = 4000
#: Chats that read markup and mentions in what Apprise sends them as plain text.
MARKDOWN_CHATS = frozenset({"discord", "guilded", "mattermost"})
#: The parts of Apprise's log that explain a failure; the rest may contain the URL's secrets.
REASON = re.compile(
    r"(?:error=|\()(?P<status>[45]\d\d)\b|\[Errno -?\d+\] (?P<text>[A-Za-z ]+)|timed out|certificate verify failed|"
    r"wrong version number|(?:STARTTLS|AUTH) extension not supported"
)


@dataclass
class Guard:
    """An audit hook that allows no programs, no forbidden addresses, and only reading below ``readable``."""

    readable: Sequence[Path]
    refusal: str = ""

    def __call__(self, event: str, arguments: tuple[Any, ...]) -> None:
        """Raise PermissionError for a forbidden action."""
        if event in PROGRAMS:
            raise PermissionError("Notifications cannot start programs.")
        if event == "open" and not isinstance(arguments[0], int):
            path = Path(os.path.normpath(os.fsdecode(arguments[0])))
            if arguments[2] & (os.O_WRONLY | os.O_RDWR) or not any(map(path.is_relative_to, self.readable)):
                raise PermissionError("Notifications cannot use local files.")
        if event in {"socket.connect", "socket.sendto", "socket.sendmsg"} and arguments[1] is not None:
            self._check_peer(arguments[1])

    def _check_peer(self, address: object) -> None:
        if not isinstance(address, tuple):
            raise PermissionError("Notifications cannot use local sockets.")
        try:
            for entry in socket.getaddrinfo(address[0], None):
                check_address(str(entry[4][0]))
        except ValidationFailed as error:
            self.refusal = error.message
            raise PermissionError(error.message) from None


def load(url: str) -> Any:
    """Return the plugin of a URL. Raises ValidationFailed, without repeating the URL."""
    local = "url: this service acts on the control plane's own machine; choose one that is reached over the network."
    if url.partition(":")[0].lower() in LOCAL_SCHEMES:
        raise ValidationFailed(local)
    if found := FILE_PARAMETER.search(unquote_plus(url)):
        raise ValidationFailed(f"url: remove the parameter '{found[1]}'; local files and keys cannot be used.")
    asset = apprise.AppriseAsset(app_id="nanny-ops", app_desc="nanny-ops", async_mode=False, pgp_autogen=False)
    plugin = apprise.Apprise.instantiate(url, asset=asset)
    if plugin is None:
        raise ValidationFailed(
            "url: Apprise does not know the scheme, or a part is missing. Examples: "
            "mailtos://USER:PASSWORD@HOST?to=ADDRESS, ntfys://HOST/TOPIC, https://HOST/PATH for a webhook."
        )
    name = _name(plugin)
    if name in LOCAL:
        raise ValidationFailed(local)
    if name in FILE_TEMPLATES and TEMPLATE_PARAMETER.search(unquote_plus(url)):
        raise ValidationFailed("url: remove the parameter 'template'; local files cannot be used.")
    host = getattr(plugin, "smtp_host", "") or plugin.host or ""
    if "." in host or ":" in host:  # a bare number is an account for many services; the guard sees the real address
        check_address(host)
    return plugin


def send(url: str, message: Mapping[str, str], settled: Answers) -> Answers:
    """Send a message: whole by mail, else in its short form. Raises ValidationFailed, ServiceFailed."""
    name = _name(plugin := load(url))
    if name == "email":
        return smtp.send(plugin, message, settled, html=not _has_parameter(url, "format=text"))
    plugin = load(_with_defaults(url, name, message))
    title, body = f"[nanny-ops] {message['title']}", message["short"] or message["body"]
    if name in MARKDOWN_CHATS:  # a text that is split would leave its block
        title, body = "", webhook_body.fenced(f"{title}\n{body}", plugin.body_maxlen - len(message["url"]) - 50)
    elif name == "ntfy":
        body = _cut(body, NTFY_BYTES - len(message["url"].encode()))
    log = io.StringIO()
    logging.basicConfig(stream=log, level=logging.DEBUG, force=True)
    plugin.overflow_mode = apprise.OverflowMode.SPLIT
    client = apprise.Apprise(plugin, asset=plugin.asset)
    if not client.notify(f"{body}\n{message['url']}".strip(), title, message["severity"], body_format="text"):
        found = [
            (match["status"] and f"status {match['status']}") or match["text"] or match[0]
            for match in REASON.finditer(log.getvalue())
        ]
        reason = f" ({found[-1].strip()})" if found else ""
        raise ServiceFailed(f"Sending by {plugin.service_name} failed{reason}; check the URL and the server.")
    return {}


def _cut(text: str, limit: int) -> str:
    """Return a text within ``limit`` bytes; they are counted as JSON, since ntfy also limits the whole request."""
    sizes = accumulate(len(json.dumps(character)) - 2 for character in text[: limit + 1])
    fitting = sum(size <= limit for size in sizes)
    return text if fitting == len(text) else f"{text[:fitting]}\n(shortened)"


def _name(plugin: Any) -> str:
    return type(plugin).__module__.split(".")[2]


def _has_parameter(url: str, beginning: str) -> bool:
    return re.search(f"[?&;]{beginning}", url, re.IGNORECASE) is not None


def _with_defaults(url: str, name: str, message: Mapping[str, str]) -> str:
    """Add the message's priority, and for ntfy its link, unless the URL has its own."""
    wanted = {"priority": PRIORITIES.get(name, {}).get(message["severity"]), "click": name == "ntfy" and message["url"]}
    added = {key: value for key, value in wanted.items() if value and not _has_parameter(url, f"{key}=")}
    return f"{url}{'&' if '?' in url else '?'}{urlencode(added, quote_via=quote)}" if added else url


def main() -> None:
    """Check the request's ``url``, and send its ``message`` if it has one."""
    # systemd signals the whole service, which then waits to learn whether this message has arrived.
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    request = json.load(sys.stdin)
    mimetypes.init()
    # Before the guard, which would keep their bytecode from being cached.
    apprise.NotificationManager().load_modules()  # type: ignore[no-untyped-call]
    libraries = (Path(os.__file__).parent, Path(apprise.__file__).parents[1], *map(Path, zoneinfo.TZPATH))
    guard = Guard(libraries)
    sys.addaudithook(guard)
    try:
        plugin = load(request["url"])
        answers = send(request["url"], request["message"], request["settled"]) if request["message"] else {}
        response = {"service": str(plugin.service_name), "answers": answers}
    except NannyError as error:
        response = {"error": guard.refusal or error.message, "details": error.details}
    json.dump(response, sys.stdout)
    sys.stdout.flush()


if __name__ == "__main__":
    main()
