# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A guest, which a task names by its name or its VMID."""

from __future__ import annotations

from http import HTTPStatus

from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError


def find_guest(plane, word, cluster):
    """Return the one guest that a word names. Raises ControlPlaneError, with the status 404 if there is none."""
    query = {"vmid": word} if word.isdecimal() else {"name": word}
    rows = [row for row in plane.every("guests", cluster=cluster, **query) if word in (row["name"], str(row["vmid"]))]
    if not rows:
        message = "No agent has reported a guest '%s'; give its name or VMID, as 'nanny-ops guest list' shows them."
        raise ControlPlaneError(message % word, HTTPStatus.NOT_FOUND.value, "not_found")
    if len(rows) > 1:
        places = ", ".join("%s on %s" % (row["vmid"], row["node"]) for row in rows)
        raise ControlPlaneError("Several guests are '%s': %s. Give the VMID, and 'cluster' if needed." % (word, places))
    return rows[0]
