# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Windows, schedules and rollouts, which a task names by their name within a team."""

from __future__ import annotations

from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError


def find(plane, listing, name, team):
    """Return the first row of a list with this name, or None. Raises ControlPlaneError if several teams have one."""
    rows = [row for row in plane.every(listing, name=name) if row["name"] == name]
    if team:
        ids = [row["id"] for row in plane.every("teams") if team in (row["id"], row["name"])]
        if not ids:
            raise ControlPlaneError("There is no team '%s' among the token's teams." % team)
        rows = [row for row in rows if row["team_id"] in ids]
    if len({row["team_id"] for row in rows}) > 1:
        raise ControlPlaneError("Several teams have %s named '%s'; name one with 'team'." % (listing, name))
    return rows[0] if rows else None


def given(value):
    """Return options without those that were not given, at any depth."""
    if isinstance(value, list):
        return [given(item) for item in value]
    if isinstance(value, dict):
        return {name: given(item) for name, item in value.items() if item is not None}
    return value


def covers(stored, wanted):
    """Return whether a stored value has everything that is wanted; it may have further keys."""
    if isinstance(wanted, dict):
        return all(covers((stored or {}).get(name), item) for name, item in wanted.items())
    if isinstance(wanted, list):
        return len(stored) == len(wanted) and all(map(covers, stored, wanted))
    return stored == wanted


def outcome(before, after, **more):
    """Return the result of a module with its diff."""
    return {"changed": before != after, "diff": {"before": before, "after": after}, **more}
