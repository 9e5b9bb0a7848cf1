# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse a patch script's output: its list of packages, and its notes as a report of nanny-ops.

A script is untrusted: unreadable parts are skipped, and all values are bounded and safe to print.
"""

from __future__ import annotations

import json
import re

from ansible_collections.nanny.ops.plugins.plugin_utils import profile
from ansible_collections.nanny.ops.plugins.plugin_utils.carried import DATA

MARK = b"nanny-note {"
#: Characters of a name or version, of a path or repository, and of a word.
NAME, PATH, WORD = 255, 4096, 64
LIMITS = DATA["most"]
#: Control characters and lone surrogates.
UNPRINTABLE = re.compile("[\x00-\x1f\x7f-\x9f\ud800-\udfff]")
SECRETS = [re.compile(pattern, re.IGNORECASE if folded else 0) for pattern, folded in DATA["secrets"]]
#: Report fields that only an agent fills.
AGENT_FIELDS = {
    "restarted": [],
    "boot_services": [],
    "abilities": {},
    "lost_abilities": {},
    "untested": [],
    "installed": None,
    "steps": [],
    "probes": [],
    "hooks": [],
    "protection": None,
    "outside_state": None,
    "rolled_back": None,
    "discarded_seconds": None,
    "intake": None,
    "watch": None,
    "pins": None,
    "pinned_holds": {},
    "unreadable": None,
    "appliance": "",
    "guest_lock": "",
    "pending_changes": [],
    "applied_changes": [],
    "served_storages": [],
    "incoming_backup": "",
    "evidence": [],
    "suspects": [],
    "port_owners": [],
    "regression_check": None,
    "service_updates": [],
    "recent_updates": None,
    "downgraded": [],
    "remedies": None,
    "data_check": None,
    "kept_states": [],
    "cautions": [],
    "applications": None,
    "images": [],
    "outside_data": [],
    "updaters": None,
    "updater_results": [],
    "release_upgrade": None,
    "rehearsal": None,
    "dns_addresses": None,
    "connections": None,
    "as_client": None,
    "clients": [],
    "end": "",
    "lock_left": "",
    "way_out": "",
    "found": "",
    "left_in": "",
    "strays": [],
    "removed": [],
    "notes": [],
}
MAX_LENGTHS = {"name": NAME, "version": NAME, "old_version": NAME, "action": WORD, "repository": NAME}


def plain(text):
    """Replace control characters in a text."""
    return UNPRINTABLE.sub("\N{REPLACEMENT CHARACTER}", text)


def masked(text):
    """Replace likely secrets in a text with asterisks."""
    letters = list(text)
    for sign in SECRETS:
        for match in sign.finditer(text):
            letters[match.start(1) : match.end(1)] = re.sub(".", "*", match.group(1))
    return "".join(letters)


def without_secrets(value):
    """Mask likely secrets in all strings of a JSON value."""
    if isinstance(value, dict):
        return {key: without_secrets(item) for key, item in value.items()}
    if isinstance(value, list):
        return [without_secrets(item) for item in value]
    return masked(value) if isinstance(value, str) else value


def packages(stdout):
    """Return the packages of the last line that is a JSON list. Raises ValueError if there is none."""
    listed = _last_list(stdout.decode("utf-8", "replace"))
    if len(listed) > LIMITS["packages"]:
        raise ValueError("The script names %d packages; the maximum is %d." % (len(listed), LIMITS["packages"]))
    return [_package(entry) for entry in listed]


def _last_list(text):
    for line in reversed(text.split("\n")):
        stripped = line.strip()
        if stripped.startswith("[") and stripped.endswith("]"):
            parsed = _load_json(stripped)
            if isinstance(parsed, list):
                return parsed
    raise ValueError("The script's output has no line with a JSON list of packages.")


def _load_json(text):
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return None


def _package(entry):
    if not isinstance(entry, dict):
        raise ValueError("The script's list has an entry that is not a package.")  # noqa: TRY004  the text is wrong
    package_fields = {key: _field(entry, key) for key in MAX_LENGTHS}
    if not package_fields["name"]:
        raise ValueError("The script's list has a package without a name.")
    security, size = entry.get("security"), entry.get("size")
    package_fields["action"] = package_fields["action"] or "upgrade"
    package_fields["security"] = security if isinstance(security, bool) else None
    package_fields["size"] = (
        size if isinstance(size, int) and not isinstance(size, bool) and 0 <= size <= 2**53 else None
    )
    return package_fields


def _field(entry, key):
    value = entry.get(key)
    if value is None:
        return ""
    if not isinstance(value, str) or len(value) > MAX_LENGTHS[key]:
        raise ValueError("A package's '%s' is not a text of at most %d characters." % (key, MAX_LENGTHS[key]))
    if plain(value) != value:
        raise ValueError("A package's '%s' contains control characters or invalid Unicode." % key)
    return value


def notes(stdout):
    """Return a report and the script's own outcome: partial, blocked, quarantined, disk_full or empty."""
    report = {
        "left": [],
        "conffiles": [],
        "lock": None,
        "interrupted": None,
        "not_refreshed": [],
        "reboot_required": None,
        "reboot_why": [],
        "services": [],
        "stale": [],
        "service_changes": None,
        "kernel_running": "",
        "kernel_newest": "",
        "kernel_installed": "",
        "system": None,
    }
    report.update({name: list(value) if isinstance(value, list) else value for name, value in AGENT_FIELDS.items()})
    ended = ""
    for record in _records(stdout):
        kind = record.get("kind")
        if kind == "ended" and record.get("how") in ("partial", "blocked", "quarantined", "disk_full"):
            ended = record["how"]
        elif isinstance(kind, str) and kind in READERS:
            READERS[kind](report, record)
    return report, ended


def service_changes(stdout):
    """Return how the script's profile after its change differs from the one before; None unless it printed both."""
    records = [record for record in _records(stdout) if record.get("kind") == "profile"]
    parts = [(record.get("stage"), record["rows"]) for record in records if isinstance(record.get("rows"), list)]
    before, after = (
        profile.parse([row for stage, rows in parts if stage == wanted for row in rows])
        for wanted in ("before", "after")
    )
    if before is None or after is None:
        return None
    return [change.record() for change in profile.compare(before, after)[: LIMITS["steps"]]]


def next_boot(stdout):
    """Return what the script says that the next boot would lack; empty if nothing."""
    found = [record for record in _records(stdout) if record.get("code") == "next_boot"]
    return " ".join(_text(record, "text", PATH) for record in found)


def losses(report):
    """Return a sentence on what a target no longer serves; empty if there is nothing."""
    return profile.losses([change["text"] for change in (report or {}).get("service_changes") or () if change["lost"]])


def _records(stdout):
    seen = 0
    for line in stdout.split(b"\n"):
        if not line.startswith(MARK) or len(line) > LIMITS["note"]:
            continue
        seen += 1
        if seen > LIMITS["notes"]:
            return
        record = _load_json(line[len(MARK) - 1 :].decode("utf-8", "replace"))
        if isinstance(record, dict):
            yield record


def _text(record, key, max_length):
    value = record.get(key)
    return plain(value)[:max_length] if isinstance(value, str) else ""


def _left(report, record):
    entry = {key: _text(record, key, NAME) for key in ("name", "old_version", "version", "pinned_by")}
    flag = record.get("security")
    entry.update(why=_text(record, "why", WORD), reason="", security=flag if isinstance(flag, bool) else None)
    entry.update((key, _text(record, key, NAME).split()[:5]) for key in ("needs", "removes"))
    if entry["name"] and len(report["left"]) < LIMITS["left"]:
        report["left"].append(entry)


def _lock(report, record):
    pid = record.get("pid")
    if not isinstance(pid, int) or isinstance(pid, bool) or not 0 < pid < 2**31:
        pid = 0
    report["lock"] = {"pid": pid, "name": _text(record, "name", NAME)}


def _interrupted(report, record):
    report["interrupted"] = {"what": _text(record, "what", PATH), "repaired": record.get("repaired") is True}


def _reboot(report, record):
    required, reason = record.get("required"), record.get("why")
    report["reboot_required"] = required if isinstance(required, bool) else None
    reasons = [plain(item)[:NAME] for item in reason if isinstance(item, str)] if isinstance(reason, list) else []
    report["reboot_why"] = reasons[: LIMITS["paths"]]


def _kernel(report, record):
    report["kernel_running"] = _text(record, "running", NAME)
    report["kernel_newest"] = _text(record, "newest", NAME)
    report["kernel_installed"] = _text(record, "installed", NAME)


def _system(report, record):
    report["system"] = {key: _text(record, key, NAME) for key in ("id", "version", "name")}
    report["system"]["support_end"] = _text(record, "support_end", WORD)


def _service(report, record):
    name, stale = _text(record, "name", NAME), report["stale"]
    if not name or len(stale) >= LIMITS["paths"] or any(service["name"] == name for service in stale):
        return
    stale.append({"name": name, "packages": [], "why": ""})  # scripts fill these only for the options of an agent
    if name != "init":
        report["services"].append(name)


def _appender(attribute, key, max_length, max_items=None):
    def add(report, record):
        text = _text(record, key, max_length)
        if text and len(report[attribute]) < (max_items or LIMITS["paths"]) and text not in report[attribute]:
            report[attribute].append(text)

    return add


READERS = {
    "left": _left,
    "conffile": _appender("conffiles", "path", PATH),
    "lock": _lock,
    "interrupted": _interrupted,
    "not_refreshed": _appender("not_refreshed", "repository", PATH),
    "reboot": _reboot,
    "service": _service,
    "kernel": _kernel,
    "system": _system,
    "warning": _appender("notes", "text", PATH, LIMITS["steps"]),
}
