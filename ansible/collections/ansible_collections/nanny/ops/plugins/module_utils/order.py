# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find an order's agent, wait for the order, and show its result."""

from __future__ import annotations

from ansible_collections.nanny.ops.plugins.module_utils.control_plane import ControlPlaneError
from ansible_collections.nanny.ops.plugins.module_utils.definition import given
from ansible_collections.nanny.ops.plugins.module_utils.guest import find_guest
from ansible_collections.nanny.ops.plugins.module_utils.record import record_result

OPEN = ("pending", "delivered", "running", "in_progress")
GOOD = ("ok", "nothing_to_do")
#: The options of which a task needs one to name its target, and those that exclude each other.
TARGET = ("guest", "vmid", "agent_id", "hostname")
EXCLUSIVE = [("guest", "agent_id", "hostname"), ("guest", "vmid")]


def agent_of(plane, agent_id, hostname):
    """Return an agent by ID, host name or both. Raises ControlPlaneError unless exactly one matches."""
    if agent_id and hostname:
        return claimed_agent(plane, agent_id, hostname)
    if agent_id:
        return plane.ask("agent", agent_id=agent_id)
    known = plane.every("agents", hostname=hostname)
    trusted = [agent for agent in known if agent["status"] != "revoked"] or known[:1]
    if not trusted:
        raise ControlPlaneError("There is no agent on a host '%s' in the teams of this token." % hostname)
    if len(trusted) > 1:
        ids = ", ".join(sorted(agent["agent_id"] for agent in trusted))
        raise ControlPlaneError("Several agents are on hosts named '%s'; choose one by its ID: %s." % (hostname, ids))
    return trusted[0]


def claimed_agent(plane, agent_id, host):
    """Return the agent whose ID a host has reported as its own. Raises ControlPlaneError if it may be another's.

    ``host`` is a name or an address. The host cannot change those of other agents, so the ID is accepted only if no
    other agent has that name or address.
    """
    agent = plane.ask("agent", agent_id=agent_id)
    advice = "Check the ID with 'nanny-ops agent list', and set it as the host's nanny_agent_id in the inventory."
    if not _is_on(agent, host):
        raise ControlPlaneError(
            "The agent %s is on '%s', not on '%s'. %s" % (agent_id, agent["hostname"], host, advice)
        )
    if agent["status"] != "revoked":
        named = [row for row in plane.every("agents") if row["status"] != "revoked" and _is_on(row, host)]
        if len(named) > 1:
            raise ControlPlaneError("Several agents have the host name or address '%s'. %s" % (host, advice))
    return agent


def _is_on(agent, host):
    """Return whether an agent has an address or a host name; a name without a domain matches in any domain."""
    one, other = agent["hostname"].lower(), host.lower()
    return other in (one, one.partition(".")[0], *agent["all_ips"]) or one == other.partition(".")[0]


def target_of(plane, options):
    """Return the fields that name a task's guest or host in a request. Raises ControlPlaneError."""
    if options["agent_id"] is None and options["hostname"] is None:
        word = options["vmid"] if options["guest"] is None else options["guest"]
        if word in (None, ""):
            raise ControlPlaneError("The target is empty; give one of %s." % ", ".join(TARGET))
        guest = find_guest(plane, str(word), options["cluster"])
        return {"agent_id": guest["agent_id"], "vmid": guest["vmid"]}
    target = {"agent_id": agent_of(plane, options["agent_id"], options["hostname"])["agent_id"]}
    if options["vmid"] is not None:
        target["vmid"] = options["vmid"]
    return target


def body_of(options, names, target):
    """Return the request for an order: the options in ``names`` that are set, and the target."""
    return {**{name: given(options[name]) for name in names if options[name] is not None}, **target}


def wait(poll, is_over, timeout, clock, sleep, interval=2.0, max_interval=15.0):
    """Poll until ``is_over`` is true or ``timeout`` seconds have passed; return the last response.

    The delay grows from ``interval`` to ``max_interval`` seconds, so that short orders return quickly.
    """
    until, pause = clock() + timeout, interval
    result = poll()
    while not is_over(result) and clock() < until:
        sleep(min(pause, max(0.0, until - clock())))
        pause = min(max_interval, pause * 1.3)
        result = poll()
    return result


def has_ended(operation):
    """Return whether an order has ended."""
    return operation["status"] not in OPEN


def name_of(plane, options, task):
    """Return the name of a task's guest or host; its target, such as ``lxc:101``, if the name is unknown."""
    if task["target"] == "host":
        return options.get("hostname") or task["target"]
    if options.get("guest") and not options["guest"].isdecimal():
        return options["guest"]
    try:
        rows = plane.every("guests", vmid=task["target"].partition(":")[2])
    except ControlPlaneError:  # this must not hide the result of the task
        return task["target"]
    return next((row["name"] for row in rows if row["agent_id"] == task["agent_id"]), "") or task["target"]


def result_of(name, task, reason):
    """Return ``record`` and ``msg`` for a finished patch or reboot; ``reason`` is shown if it has no record."""
    fallback = "The task %s ended as %s. %s" % (task["id"], task["outcome"], reason)
    return record_result(name, task, fallback.strip())


def lines(packages, version):
    """Return packages as lines of a diff, with the version under the key ``version``."""
    rows = sorted((package["name"], package.get(version) or "") for package in packages or [])
    return "".join("%s %s\n" % row for row in rows if row[1])


def diff_of(operation):
    """Return an order's package changes as an Ansible diff."""
    packages = operation.get("package_list") or []
    if not packages:
        return {}
    return {
        "before_header": "packages before",
        "after_header": "packages after",
        "before": lines(packages, "old_version"),
        "after": lines(packages, "version"),
    }
