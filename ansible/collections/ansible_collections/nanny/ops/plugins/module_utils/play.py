# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record the results of a play, within size limits and without hidden output."""

from __future__ import annotations

from datetime import datetime, timezone

#: Maximum hosts and tasks in a report, and the extra room for unsuccessful tasks; maximum characters of a message, of
#: a diff, and of all of them together.
MAX_HOSTS, MAX_TASKS, RESERVE = 5000, 1500, 500
MAX_MESSAGE, MAX_DIFF, MAX_CHARACTERS = 1000, 8000, 1000000
MAX_NAME = 255
COUNTED = ("ok", "changed", "failures", "unreachable", "skipped", "rescued", "ignored")


class Play:
    """Collects the results of hosts in one playbook."""

    def __init__(self, playbook, check, version, clock):
        """Start recording; ``clock`` returns seconds since 1970."""
        self._playbook, self._check, self._version, self._clock = playbook, check, version, clock
        self._start_time = clock()
        self._tasks, self._left_out, self._characters = [], 0, 0
        self._running, self._seconds = {}, {}

    def start(self, host, task_id):
        """Record the start of a task on a host."""
        self._running[host, task_id] = self._clock()

    def end(self, host, task_id):
        """Record the end of a task on a host; return its duration in seconds."""
        now = self._clock()
        seconds = max(0.0, now - self._running.pop((host, task_id), now))
        self._seconds[host] = self._seconds.get(host, 0.0) + seconds
        return round(seconds, 3)

    def record(self, state, host, task, play, action, seconds, hidden=False, message="", diff=""):
        """Record a changed or unsuccessful task, up to the limit; for a hidden one only its name."""
        if len(self._tasks) >= MAX_TASKS + (0 if state == "changed" else RESERVE):
            self._left_out += 1
            return
        task_entry = {
            "host": host[:MAX_NAME],
            "task": task[:MAX_NAME],
            "state": state,
            "play": play[:MAX_NAME],
            "action": action[:MAX_NAME],
            "seconds": seconds,
            "hidden": hidden,
            "message": "" if hidden else self._bounded(message, MAX_MESSAGE),
            "diff": "" if hidden else self._bounded(diff, MAX_DIFF),
        }
        self._tasks.append(task_entry)

    def report(self, recap):
        """Return the report; ``recap`` maps each host to Ansible's counts."""
        names = sorted(recap)[:MAX_HOSTS]
        hosts = {
            host[:MAX_NAME]: dict(
                {name: recap[host].get(name, 0) for name in COUNTED}, seconds=round(self._seconds.get(host, 0.0), 3)
            )
            for host in names
        }
        return {
            "playbook": (self._playbook or "unknown")[:MAX_NAME],
            "check": self._check,
            "started_at": _stamp(self._start_time),
            "ended_at": _stamp(max(self._start_time, self._clock())),
            "hosts": hosts,
            "tasks": self._tasks,
            "left_out": self._left_out,
            "ansible_version": self._version,
        }

    def _bounded(self, text, max_length):
        cut = text[: min(max_length, MAX_CHARACTERS - self._characters)]
        self._characters += len(cut)
        return cut


def since(recap, before):
    """Subtract earlier counts: Ansible's totals accumulate when one command runs several playbooks."""
    rest = {}
    for host, counts in recap.items():
        earlier = before.get(host, {})
        left = {name: counts.get(name, 0) - earlier.get(name, 0) for name in COUNTED}
        if not earlier or any(left.values()):
            rest[host] = left
    return rest


def message_of(result):
    """Return a failed task's message; for a loop, that of the first failed item."""
    for item in _items(result):
        if isinstance(item, dict) and (item.get("failed") or item.get("unreachable")):
            return str(item.get("msg") or "")
    return str(result.get("msg") or "")


def diffs_of(result):
    """Return a task's diffs; for a loop, those of all items that are not hidden."""
    diffs = []
    for item in _items(result) or [result]:
        diff = item.get("diff") if isinstance(item, dict) and not is_hidden(item) else None
        diffs += diff if isinstance(diff, list) else [diff] if diff else []
    return [item for item in diffs if isinstance(item, dict)]


def is_hidden(result):
    """Return whether a result is hidden by no_log."""
    return bool(result.get("_ansible_no_log")) or "censored" in result


def _items(result):
    items = result.get("results")
    return items if isinstance(items, list) else []


def _stamp(seconds):
    return datetime.fromtimestamp(seconds, timezone.utc).isoformat().replace("+00:00", "Z")
