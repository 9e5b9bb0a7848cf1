"""The JSON of a webhook, in a form that the service behind its URL shows.

Teams and Mattermost run on any host, so they are known by their paths. Both also get the fields of an ordinary webhook,
except ``type``, which has a meaning of its own there.
"""

import re
from dataclasses import asdict
from typing import Any
from urllib.parse import urlsplit

from nanny_ops.protocol.notification import Notification

TEAMS = re.compile(r".*/triggers/manual/paths/invoke/?|/webhook(b2)?/[^/]+@[^/]+/IncomingWebhook/.+", re.IGNORECASE)
MATTERMOST = re.compile(r".*/hooks/[a-z0-9]{26}/?")
#: Characters and lines of a message that a chat gets; Teams refuses a message above 28 KB.
MAX_TEXT, MAX_LINES = 4000, 60
COLOURS = {"failure": "Attention", "warning": "Warning", "success": "Good"}


def for_url(url: str, message: Notification) -> dict[str, Any]:
    """Return the body for a checked URL."""
    path, body = urlsplit(url).path, asdict(message)
    if TEAMS.fullmatch(path):
        return {**body, "type": "message", "attachments": [_card(message)]}
    if MATTERMOST.fullmatch(path):
        del body["type"]  # it refuses every type that does not begin with custom_
    block = fenced(f"[nanny-ops] {message.title}\n{message.body}")
    return {**body, "text": f"{block}\n{message.url}".strip()}


def fenced(text: str, limit: int = MAX_TEXT) -> str:
    """Return a block of code, in which the text of a machine cannot become a link or mention everybody."""
    text = _shorten(text.strip(), limit)
    fence = "`" * max([3, *(len(run) + 1 for run in re.findall("`+", text))])
    return f"{fence}\n{text}\n{fence}"


def _card(message: Notification) -> dict[str, Any]:
    """Return an adaptive card of text runs, which unlike text blocks are not read as Markdown."""
    title = {
        "text": f"[nanny-ops] {message.title}",
        "weight": "Bolder",
        "color": COLOURS.get(message.severity, "Default"),
    }
    runs = [title, *({"text": line} for line in [*_shorten(message.body).splitlines(), message.url] if line.strip())]
    blocks = [{"type": "RichTextBlock", "spacing": "Small", "inlines": [{"type": "TextRun", **run}]} for run in runs]
    return {
        "contentType": "application/vnd.microsoft.card.adaptive",
        "content": {"type": "AdaptiveCard", "version": "1.4", "body": blocks, "msteams": {"width": "Full"}},
    }


def _shorten(text: str, limit: int = MAX_TEXT) -> str:
    kept = "\n".join(text.splitlines()[:MAX_LINES])[:limit]
    return kept if len(kept) >= len(text.rstrip()) else f"{kept}\n(shortened)"
