"""Prepare texts from machines for reports and messages, and choose their time zone."""

from collections import Counter
from contextlib import suppress
from datetime import tzinfo

from nanny_ops.control.db.database import Tx
from nanny_ops.control.reports import store as report_store
from nanny_ops.control.support.shown_text import visible
from nanny_ops.control.windows import store as window_store
from nanny_ops.control.windows.local_time import find_zone
from nanny_ops.errors import ValidationFailed
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked
from nanny_ops.protocol.text.shortening import shortened

#: Characters of a line.
LINE = 500
#: Those of a line on a failure, which may have a command and all that the command destroys.
LONG_LINE = 2000
#: Windows of a team that decide about its time zone.
MAX_WINDOWS = 100


def line(text: str, limit: int = LINE) -> str:
    """Return a text as one line of bounded length, without control characters and known secrets."""
    clean = masked(visible(plain(" ".join(text.split()))).encode()).decode(errors="replace")
    return shortened(clean, limit)


def zone_of(tx: Tx, team_id: str, window_id: str = "") -> tzinfo | None:
    """Return the time zone of a window, else that of most of the team's windows or nodes; None is this machine's."""
    own = window_store.get(tx, window_id) if window_id else None
    windows = [own] if own else window_store.page(tx, [team_id], MAX_WINDOWS, 0)[0]
    names = [window.definition.time_zone or "UTC" for window in windows] or report_store.zones_of_nodes(tx, team_id)
    for name, _ in Counter(names).most_common():
        with suppress(ValidationFailed):
            return find_zone(name)
    return None
