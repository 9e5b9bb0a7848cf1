# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Filter for the packages that orders changed."""

from __future__ import annotations

from collections.abc import Mapping

from ansible.errors import AnsibleFilterError


def package_changes(orders, security=None, action=None, names=None):
    """Return the packages of orders or task results as one list."""
    if isinstance(orders, Mapping):
        orders = [orders]
    if not isinstance(orders, (list, tuple)):
        raise AnsibleFilterError("nanny.ops.package_changes takes a patch, a registered result, or a list of them")
    changes = [change for order in orders for change in _changes_of(order)]
    return [item for item in changes if _matches(item, security, action, names)]


def _changes_of(order):
    if not isinstance(order, Mapping):
        raise AnsibleFilterError("nanny.ops.package_changes cannot read '%s' as the result of a patch" % (order,))
    if "results" in order:  # a task with a loop
        return [change for item in order["results"] for change in _changes_of(item)]
    order = order.get("order", order) or {}
    where = {"target": order.get("target"), "agent_id": order.get("agent_id"), "operation_id": order.get("id")}
    return [{**item, **where} for item in order.get("package_list") or []]


def _matches(change, security, action, names):
    return (
        (security is None or bool(change.get("security")) == security)
        and action in (None, change.get("action"))
        and (names is None or change["name"] in names)
    )


class FilterModule:
    """Filters of this collection."""

    def filters(self):
        """Return the filters by name."""
        return {"package_changes": package_changes}
