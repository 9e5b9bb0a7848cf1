# GNU General Public License v3.0+ (see COPYING or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""All API calls of this collection: their paths, and the fields that are sent and read.

A test compares each line with the OpenAPI document of the control plane, and the client refuses unlisted fields.
"""

from __future__ import annotations

from collections import namedtuple

from ansible_collections.nanny.ops.plugins.module_utils.terms import TERMS

#: One call. ``query`` and ``sends`` are the names that may be sent, ``reads`` the fields of a response (for a list, of
#: an item) that plugins use; all others are passed on unchanged.
Call = namedtuple("Call", ["method", "path", "query", "sends", "reads"])

#: Fields of a patch order, besides the agent and the guest.
ORDER = tuple(name for name in TERMS if name != "reason")  # only a reboot has a reason
#: Fields of a window, those that schedules and rollouts share, and all of each.
WINDOW = (
    "name",
    "description",
    "cron",
    "rrule",
    "at",
    "calendar",
    "duration_seconds",
    "time_zone",
    "jitter_seconds",
    "blackouts",
    "guest_ids",
    "tags",
)
ROLLOUT_TERMS = (
    "policy",
    "reboot",
    "select",
    "exclude",
    "all",
    "rings",
    "service_tags",
    "approvers",
    "approval_hours",
    "wait_seconds",
    "reboot_timeout_seconds",
    "versions",
    "if_gone",
    "if_untested",
    "min_age_hours",
    "after_failure",
    "recheck_minutes",
)
SCHEDULE = ("name", "description", "window", "maintenance", "offline", *ROLLOUT_TERMS)
#: The own window of a schedule, and all that is sent for a schedule.
SCHEDULE_TIME = ("time", "time_zone", "duration_seconds")
NEW_SCHEDULE = (*SCHEDULE, *SCHEDULE_TIME, "careful", "team_id")
ROLLOUT = ("name", "window", "until", "plan_hash", "careful", "team_id", *ROLLOUT_TERMS)
#: Fields of a reboot, besides the agent and the guest.
REBOOT = ("reason", "timeout_seconds", "expires_at", "force", "emergency")
#: Fields of a release upgrade, besides the agent and the guest.
RELEASE_UPGRADE = (
    "overrides",
    "rehearse",
    "rollback",
    "snapshot_max_age_hours",
    "backup_storage",
    "timeout_seconds",
    "probes",
    "emergency",
)
#: Fields of a downgrade, besides the agent and the guest.
DOWNGRADE = ("packages", "search", "allow_vendor", "ignore_exclusion", "emergency", "probes")
#: Fields of an investigation, beside the agent and the guest.
INVESTIGATION = ("issue", "priority", "timeout_seconds", "expires_at")
#: Fields of an enrollment token, and of an API or agent token.
ENROLLMENT = ("name", "max_uses", "expires_in", "ranges", "tags", "team_id")
OWN = ("name", "kind", "scopes", "agent_id", "expires_in", "team_id")
#: Fields of an exception.
EXCEPTION = ("package", "reason", "scope", "tag", "agent_id", "guest_id", "expires_at")
#: Fields of a notification that can be changed.
NOTIFICATION = ("url", "mail", "secret", "rules", "events", "enabled")
#: Fields of a play report.
PLAY = (
    "playbook",
    "check",
    "started_at",
    "ended_at",
    "hosts",
    "tasks",
    "left_out",
    "ansible_version",
    "team_id",
)
PLACE = ("agent_id", "vmid")
#: Fields of a host or guest in an inventory.
HOST = (
    "kind",
    "target",
    "name",
    "agent_id",
    "vmid",
    "guest_id",
    "node",
    "cluster",
    "status",
    "tags",
    "pool",
    "template",
    "os",
    "address",
    "upkeep",
    "pending",
    "security",
    "restart_required",
    "facts",
)
_TOKEN = ("id", "name", "kind", "condition", "scopes", "ranges", "tags", "max_uses", "agent_id", "team_id")
_PATCH = ("id", "status", "outcome", "reason", "mode", "package_list", "verdict", "target", "condition", "record")
_REBOOT = ("id", "status", "outcome", "explanation")
_INVESTIGATION = ("id", "status", "outcome", "reason", "actions")
_USER = ("id", "email", "name", "is_admin", "roles", "disabled")
_NOTIFICATION = ("id", "name", "team_id", "type", "address", "recipients", "rules", "events", "enabled", "advice")
_TEAM = ("id", "name", "agents")
_AGENT = ("agent_id", "hostname", "status", "resting", "team_id")


def _get(path, *query, reads=()):
    return Call("GET", path, query, (), reads)


def _list(path, *query, reads=()):
    return Call("GET", path, ("limit", "offset", *query), (), reads)


def _post(path, *sends, reads=()):
    return Call("POST", path, (), sends, reads)


CALLS = {
    "agents": _list("/api/agents", "hostname", reads=_AGENT),
    "agent": _get("/api/agents/{agent_id}", reads=_AGENT),
    "revoke agent": _post("/api/agents/{agent_id}/revoke", reads=_AGENT),
    "resume agent": _post("/api/agents/{agent_id}/resume", reads=_AGENT),
    "hosts": _list("/api/hosts", reads=HOST),
    "place patch": _post("/api/patches", *PLACE, *ORDER, reads=_PATCH),
    "patches": _list("/api/patches", "agent_id", "status", "outcome", "vmid", "mode", reads=_PATCH),
    "patch": _get("/api/patches/{operation_id}", reads=_PATCH),
    "cancel patch": _post("/api/patches/{operation_id}/cancel", reads=_PATCH),
    "patch stdout": _get("/api/patches/{operation_id}/stdout", "offset"),
    "patch stderr": _get("/api/patches/{operation_id}/stderr", "offset"),
    "place release upgrade": _post("/api/release-upgrades", *PLACE, *RELEASE_UPGRADE, reads=_PATCH),
    "plan downgrade": _post(
        "/api/downgrades/plan",
        *PLACE,
        *DOWNGRADE,
        reads=("updates", "chosen", "symptoms", "warnings", "notes", "refusal"),
    ),
    "place downgrade": _post("/api/downgrades", *PLACE, *DOWNGRADE, reads=("id",)),
    "downgrade": _get(
        "/api/downgrades/{order_id}", reads=("name", "status", "outcome", "reason", "changed", "downgraded", "record")
    ),
    "place order": _post("/api/orders", "kind", *PLACE, reads=("id",)),
    "order": _get("/api/orders/{order_id}", reads=("id", "status", "outcome", "reason", "result")),
    "place reboot": _post("/api/reboots", *PLACE, *REBOOT, reads=_REBOOT),
    "reboots": _list("/api/reboots", "agent_id", "status", "outcome", reads=_REBOOT),
    "reboot": _get("/api/reboots/{reboot_id}", reads=_REBOOT),
    "cancel reboot": _post("/api/reboots/{reboot_id}/cancel", reads=_REBOOT),
    "investigate": _post("/api/investigations", *PLACE, *INVESTIGATION, reads=_INVESTIGATION),
    "investigations": _list("/api/investigations", "agent_id", "status", "outcome", reads=_INVESTIGATION),
    "investigation": _get("/api/investigations/{investigation_id}", reads=_INVESTIGATION),
    "cancel investigation": _post("/api/investigations/{investigation_id}/cancel", reads=_INVESTIGATION),
    "approve action": _post(
        "/api/investigations/{investigation_id}/actions/{number}/approve", reads=("state", "reason", "check_id")
    ),
    "make enrollment token": _post("/api/enrollment-tokens", *ENROLLMENT, reads=(*_TOKEN, "token")),
    "enrollment tokens": _list("/api/enrollment-tokens", "name", reads=_TOKEN),
    "revoke enrollment token": _post("/api/enrollment-tokens/{token_id}/revoke", reads=_TOKEN),
    "make token": _post("/api/tokens", *OWN, reads=(*_TOKEN, "token")),
    "tokens": _list("/api/tokens", "name", reads=_TOKEN),
    "revoke token": _post("/api/tokens/{token_id}/revoke", reads=_TOKEN),
    "add script": _post("/api/scripts", "name", "content", "description", reads=("id", "sha256")),
    "scripts": _list("/api/scripts", "name", reads=("id", "name", "sha256", "shipped")),
    "script": _get("/api/scripts/{script_id}", reads=("id", "name", "sha256")),
    "script signatures": _get("/api/patches/{script_id}/signature", reads=("signatures", "key_id")),
    "sign script": _post("/api/scripts/{script_id}/signatures", "key_id", "signature", reads=("signatures",)),
    "add exception": _post("/api/package-exceptions", *EXCEPTION, reads=("id",)),
    "exceptions": _list("/api/package-exceptions", "active", reads=("id", *EXCEPTION)),
    "images": _list("/api/images", "state", reads=("name", "image", "state")),
    "cves": _list("/api/cves", "all", "package", "exploited", "severity", reads=("cve", "exploited", "targets")),
    "cve": _get("/api/cves/{cve_id}", reads=("cve", "exploited", "targets")),
    "cve findings": _list("/api/cves/{cve_id}/targets", reads=("name", "state")),
    "users": _list("/api/users", "email", reads=_USER),
    "add user": _post("/api/users", "email", "role", "password", "name", "team_id", reads=_USER),
    "change user": Call("PATCH", "/api/users/{user_id}", (), ("role", "team_id", "name", "disabled"), _USER),
    "set password": Call("PUT", "/api/users/{user_id}/password", (), ("password",), ("changed",)),
    "remove user": Call("DELETE", "/api/users/{user_id}", (), (), ("id",)),
    "teams": _list("/api/teams", "name", reads=_TEAM),
    "team": _get("/api/teams/{team_id}", reads=_TEAM),
    "add team": _post("/api/teams", "name", reads=_TEAM),
    "rename team": Call("PATCH", "/api/teams/{team_id}", (), ("name",), _TEAM),
    "remove team": Call("DELETE", "/api/teams/{team_id}", ("purge",), (), ("id",)),
    "team members": _list("/api/teams/{team_id}/members", reads=("email", "role")),
    "join team": Call("PUT", "/api/teams/{team_id}/members/{user_id}", (), ("role",), ("email", "role")),
    "leave team": Call("DELETE", "/api/teams/{team_id}/members/{user_id}", (), (), ("email",)),
    "team key": _get("/api/teams/{team_id}/ssh-key", reads=("public_key", "fingerprint")),
    "move agent": Call("PUT", "/api/agents/{agent_id}/team", (), ("team_id", "cluster"), ("agent_ids",)),
    "pause": _get("/api/pause", reads=("paused", "pauses", "running")),
    "pause changes": Call("PUT", "/api/pause", (), ("reason", "until"), ("paused", "pauses", "running")),
    "resume changes": Call("DELETE", "/api/pause", (), (), ("paused", "pauses", "running")),
    "windows": _list("/api/windows", "name", reads=("id", "team_id", *WINDOW)),
    "window": _get("/api/windows/{window_id}", reads=("current",)),
    "check window": _post("/api/windows/preview", *WINDOW, "team_id"),
    "preview window": _get("/api/windows/{window_id}/preview", "count", reads=("occurrences",)),
    "add window": _post("/api/windows", *WINDOW, "team_id"),
    "change window": Call("PUT", "/api/windows/{window_id}", (), (*WINDOW, "team_id"), ()),
    "remove window": Call("DELETE", "/api/windows/{window_id}", (), (), ()),
    "schedules": _list(
        "/api/schedules", "name", reads=("id", "team_id", "state", "paused_until", "unprotected", *SCHEDULE)
    ),
    "schedule runs": _list("/api/schedules/{schedule_id}/runs"),
    "add schedule": Call(
        "POST", "/api/schedules", ("dry",), NEW_SCHEDULE, ("id", "window_id", "preview", "starts_now")
    ),
    "change schedule": Call("PUT", "/api/schedules/{schedule_id}", ("dry",), NEW_SCHEDULE, (*SCHEDULE, *SCHEDULE_TIME)),
    "pause schedule": _post("/api/schedules/{schedule_id}/pause", "until"),
    "resume schedule": _post("/api/schedules/{schedule_id}/resume"),
    "remove schedule": Call("DELETE", "/api/schedules/{schedule_id}", (), (), ()),
    "rollouts": _list("/api/rollouts", "name", "state", "schedule_id", reads=("id", "name", "team_id")),
    "rollout": _get(
        "/api/rollouts/{rollout_id}",
        reads=(
            "state",
            "outcome",
            "reason",
            "request",
            "actions",
            "approvals",
            "unprotected",
            "lost",
            "to_repair",
            "verdict_counts",
            "needs_attention",
        ),
    ),
    "report": _get("/api/reports/{report_id}", reads=("title", "lead", "summary", "targets", "needs_attention")),
    "rollout plan": _get("/api/rollouts/{rollout_id}/plan"),
    "rollout targets": _list("/api/rollouts/{rollout_id}/targets", "records"),
    "plan rollout": _post("/api/rollouts/plan", *ROLLOUT, reads=("hash", "rings")),
    "start rollout": _post("/api/rollouts", *ROLLOUT),
    "approve rollout": _post("/api/rollouts/{rollout_id}/approve", "plan_hash"),
    "pause rollout": _post("/api/rollouts/{rollout_id}/pause"),
    "resume rollout": _post("/api/rollouts/{rollout_id}/resume"),
    "retry rollout": _post("/api/rollouts/{rollout_id}/retry"),
    "abort rollout": _post("/api/rollouts/{rollout_id}/abort"),
    "notifications": _list("/api/notifications", "name", reads=_NOTIFICATION),
    "add notification": _post("/api/notifications", "name", "heartbeat", "team_id", *NOTIFICATION, reads=("secret",)),
    "change notification": Call("PATCH", "/api/notifications/{target}", (), NOTIFICATION, ("endpoint_changed",)),
    "remove notification": Call("DELETE", "/api/notifications/{target}", (), (), ()),
    "guests": _list("/api/proxmox/guests", "cluster", "name", "vmid", reads=("id", "name", "vmid", "node", "upkeep")),
    "exclude guest": Call(
        "PUT", "/api/proxmox/guests/{guest_id}/exclusion", (), ("reason", "expires_at"), ("exclusion", "running")
    ),
    "include guest": Call("DELETE", "/api/proxmox/guests/{guest_id}/exclusion", (), (), ("exclusion",)),
    "report play": _post("/api/play-reports", *PLAY, reads=("id",)),
    "end exception": Call("DELETE", "/api/package-exceptions/{exception_id}", (), (), ("id",)),
}
