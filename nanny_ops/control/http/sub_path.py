"""A control plane below a path of its site, such as ``https://home.example.org/nanny``.

Routes and templates know only paths from the root. The prefix is taken off a request here, unless the proxy has done
so, and put before each path of a response.
"""

import re
from collections.abc import Collection
from urllib.parse import urlsplit

from starlette.types import ASGIApp, Message, Receive, Scope, Send

from nanny_ops.control.settings import Settings, origin_of
from nanny_ops.errors import SettingsError

_PREFIX = re.compile(r"(?:/[\w~-][\w.~-]*)*", re.ASCII)
#: Where a path begins in a header. The session's cookie keeps the path /, which its prefix __Host- demands.
_HEADERS = {
    b"location": re.compile(rb"^(?=/(?!/))"),
    b"link": re.compile(rb"(?<=<)(?=/(?!/))"),
    b"set-cookie": re.compile(rb"(?<=; Path=)(?=/\w)"),
}
#: Where a path begins in a page. Quotes in texts and values are escaped, so only real attributes match.
_ATTRIBUTES = re.compile(r'\s(?:href|src|action|formaction|data-source)="(?=/(?!/))')


def prefix_of(settings: Settings) -> str:
    """Return the path of ``public_url`` without a trailing slash; it is empty at the root of a site."""
    return urlsplit(settings.public_url).path.rstrip("/") if origin_of(settings.public_url) else ""


def check(prefix: str, own: Collection[str]) -> None:
    """Raise SettingsError for a prefix that needs escapes, or that begins like one of the app's ``own`` paths."""
    if not _PREFIX.fullmatch(prefix):
        raise SettingsError("Setting 'public_url': its path may have only letters, digits and the characters - . _ ~")
    if prefix and (first := prefix.split("/")[1]) in {path.split("/")[1] for path in own}:
        raise SettingsError(
            f"Setting 'public_url': the control plane uses /{first} itself; leave the path out, or choose another."
        )


def in_page(html: str, prefix: str) -> str:
    """Return a page whose links, forms and scripts are below the prefix."""
    return _ATTRIBUTES.sub(rf"\g<0>{prefix}", html) if prefix else html


class SubPath:
    """Wraps the app, which then answers with and without the prefix."""

    def __init__(self, app: ASGIApp, prefix: str) -> None:
        """Serve ``app`` below a prefix that :func:`check` has accepted."""
        self._app, self._prefix = app, prefix

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Pass one request."""
        if f"{scope.get('path', '')}/".startswith(f"{self._prefix}/"):
            scope["path"] = scope["path"].removeprefix(self._prefix) or "/"

        async def prefixed(message: Message) -> None:
            if message["type"] == "http.response.start":
                message["headers"] = [(name, self._in_header(name, value)) for name, value in message["headers"]]
            await send(message)

        await self._app(scope, receive, prefixed)

    def _in_header(self, name: bytes, value: bytes) -> bytes:
        return _HEADERS[name].sub(self._prefix.encode(), value) if name in _HEADERS else value
