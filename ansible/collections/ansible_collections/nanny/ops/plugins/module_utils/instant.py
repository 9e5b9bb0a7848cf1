# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse and compare timestamps from users and from the control plane."""

from __future__ import annotations

from datetime import datetime, timezone


def same_instant(first, other):
    """Return whether two timestamps are equal to the second; empty and None mean no time."""
    if not first or not other:
        return bool(first) == bool(other)
    return first == other or _read(first) == _read(other)


def upcoming(text):
    """Return a time in UTC, empty if it has passed; an invalid text is returned unchanged."""
    instant = _read(text)
    if isinstance(instant, str):
        return instant
    return instant.isoformat() if instant > datetime.now(timezone.utc) else ""


def _read(text):
    try:
        instant = datetime.fromisoformat(text.strip().upper().replace("Z", "+00:00"))
    except ValueError:
        return text  # the control plane reports the error
    known = instant if instant.tzinfo else instant.replace(tzinfo=timezone.utc)
    return known.astimezone(timezone.utc).replace(microsecond=0)
