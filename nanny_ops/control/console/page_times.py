"""Show the times of stored texts in the browser's time zone, which the page's other times have too."""

import re
from datetime import UTC, tzinfo

from nanny_ops.protocol.text import local_times

#: A log, a command or a field's value with its element, or any tag. Templates escape each other angle bracket.
_MARKUP_OR_TEXT = re.compile(r"<(pre|code|textarea|script)\b.*?</\1>|<[^>]*>|(?P<text>[^<]+)", re.DOTALL)


def in_zone(html: str, zone: tzinfo) -> str:
    """Return a page with the times in its sentences converted; what it quotes or would submit stays as it is."""
    if zone is UTC or " UTC" not in html:
        return html

    def convert(match: re.Match[str]) -> str:
        is_due = " UTC" in (match["text"] or "")
        return local_times.with_local_times(match[0], zone, local_times.moment) if is_due else match[0]

    return _MARKUP_OR_TEXT.sub(convert, html)
