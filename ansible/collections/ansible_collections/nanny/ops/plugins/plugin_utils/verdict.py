# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Map the result of a run to an outcome of nanny-ops and a readable reason."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase

from ansible_collections.nanny.ops.plugins.plugin_utils import report
from ansible_collections.nanny.ops.plugins.plugin_utils.carried import DATA

GOOD = ("ok", "nothing_to_do")
#: Characters at the end of stderr that are searched for the reason, and those that are kept of its line.
STDERR_END, REASON_LINE = 65536, 2000
#: Number of remaining updates that a reason names.
NAMED = 5
#: Outcome and reason for a script that was not started, by the keyword that the target reports.
REFUSED = {
    "busy": ("blocked", "Another patch run is in progress on the target; only one runs at a time."),
    "torn": ("checksum_mismatch", "The script that arrived on the target is not the one that was sent."),
    "lacks": ("unsupported", "The target lacks %s."),
    "interpreter": ("interpreter_missing", "The script needs %s, which the target does not have."),
    "folder": ("agent_error", "The script could not be copied to a private folder in /var/tmp: %s"),
    "needed": ("blocked", "The cluster may depend on this node. %s"),
    "root": ("refused", "Patches need root: connect as root, or use become."),
}


def refused(word, more):
    """Return outcome and reason for a script that was not started."""
    outcome, reason = REFUSED.get(word, ("agent_error", "The target reported: %s" % word))
    if "No space left on device" in more:
        outcome = "disk_full"
    more = report.plain(report.masked(more))[:300]
    return outcome, reason % more if "%s" in reason else reason


def evaluate(ended, limit):
    """Return outcome and reason for a script that has ended."""
    if ended.code in DATA["timeout_codes"] and ended.seconds >= limit:
        return "timed_out", "The script was ended after %d s with all its children." % limit
    if ended.code != 0:
        return _failure_outcome(ended), _failure(ended)
    try:
        packages = report.packages(ended.stdout)
    except ValueError as error:
        return "bad_output", str(error)
    return "ok" if packages else "nothing_to_do", _summary(len(packages), report.notes(ended.stdout)[0]["left"])


def _summary(count, left):
    """Count the changes, and name the security updates that are left; without changes, any that are left."""
    waiting = [entry for entry in left if entry["version"]]
    if not count and not waiting:
        return "There is nothing to update."
    changes = "%d package%s." % (count, "s" if count > 1 else "") if count else "No package changes."
    fixes = [entry for entry in waiting if entry["security"]]
    if count and not fixes:
        return changes
    named = fixes or waiting
    names = ", ".join("%s (%s)" % (entry["name"], entry["why"].replace("_", " ")) for entry in named[:NAMED])
    noun = ("security " if fixes else "") + ("updates are" if len(named) > 1 else "update is")
    return "%s %d %s left: %s%s." % (changes, len(named), noun, names, " and others" if len(named) > NAMED else "")


def _failure_outcome(ended):
    word, outcome = DATA["meant"].get(str(ended.code), ("", "script_failed"))
    reported = report.notes(ended.stdout)[1]
    return outcome if word and reported == word else "script_failed"


def _failure(ended):
    text = report.masked(ended.stderr.decode("utf-8", "replace")[-STDERR_END:])
    last = next((line.strip() for line in reversed(text.splitlines()) if line.strip()), "")
    if len(last) > REASON_LINE:  # the cause is at its start or at its end
        last = "%s ... %s" % (last[: REASON_LINE // 2], last[-REASON_LINE // 2 :])
    return "The script ended with exit code %d%s" % (ended.code, ": " + report.plain(last) if last else ".")


def operation(name, mode, outcome, reason, ended=None, holds=()):
    """Return a run's result in the format of an order of the control plane.

    ``holds`` are packages with the reasons for which they are held back.
    """
    run_result = {
        "id": None,
        "agent_id": None,
        "target": name,
        "mode": mode,
        "status": "completed" if outcome in GOOD else "failed",
        "outcome": outcome,
        "reason": reason,
        "exit_code": ended.code if ended else None,
        "duration": ended.seconds * 1000 if ended else None,
        "package_list": None,
        "package_count": None,
        "report": None,
    }
    if ended:
        changes = report.service_changes(ended.stdout) if mode == "apply" and outcome != "nothing_to_do" else None
        run_result["report"] = report.without_secrets(dict(report.notes(ended.stdout)[0], service_changes=changes))
        run_result["reason"] = ("%s %s" % (reason, report.losses(run_result["report"]))).rstrip()
        _name_holds(run_result["report"]["left"], {hold["name"]: hold.get("reason") or "" for hold in holds})
        try:
            run_result["package_list"] = report.packages(ended.stdout)
            run_result["package_count"] = len(run_result["package_list"])
        except ValueError as error:
            run_result["report"]["notes"].append(str(error))
    return run_result


def _name_holds(left, reasons):
    for entry in left:
        # A hold without an architecture covers all: apt appends it after a colon, rpm after a dot.
        names = (entry["name"], re.sub(r":[^:]*$|\.i[3-6]86$", "", entry["name"]))
        held = [hold for hold in reasons if any(fnmatchcase(name, hold) for name in names)]
        if entry["why"] == "excluded" and held:
            entry.update(why="exception", reason=reasons.get(entry["name"], reasons[held[0]]))
