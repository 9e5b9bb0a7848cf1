"""Who may use each route. This is written down apart from the code, so that a weakened permission fails a test.

A new GET route without a line in ``READS`` must be open to the team's readers only. Any other new route must be listed
in ``changes.toml``.
"""

import re
import tomllib
from pathlib import Path
from typing import Any

from tests.support import routers

ROOT = {"root"}
ADMINS = ROOT | {"admin", "token:admin"}
OPERATORS = ADMINS | {"operator", "colleague"}
PATCHERS, ENROLLERS, OUTPUT_READERS = (OPERATORS | {f"token:{scope}"} for scope in ("patch", "enrol", "read"))
READERS = OUTPUT_READERS | {"viewer", "viewer's token"}
PEOPLE = {"root", "admin", "operator", "colleague", "viewer"}
OWNER, AGENT, AGENTS = {"operator"}, {"agent"}, {"agent", "other agent"}
STRANGERS = {"stranger", "stranger's agent"}
#: Routes that need no credential or take it in their own way; other tests have them. They must still show nothing.
PUBLIC = (
    r"^(/|/ws|/metrics|(/api)?/health.*|/api/config|/api/realtime|/console/(static.*|sign-in.*|{path:path}))$"
    r"|^/api/join/(script|package)$"
    r"|^/api/auth/(login|token|refresh|config|dev_login|callback|second-factor(/key)?)$"
)
#: Routes that concern only the caller's own session or second factor; signing out would end the walk.
OWN_SESSION = r"/second-factor|/(logout|sign-out|theme|console/scope|join/leave)$"
#: Who may read, by the first pattern that a path has.
READS = {
    "/ws/stats": ROOT,
    "/me$": READERS,
    "/(users|members|ssh-key)": ADMINS,
    "/(settings|audit)": ADMINS | {"token:read"},
    "/(stdout|stderr|steps|output|device)$": OUTPUT_READERS,
    "^/console/(guests/.*/patch|cves/.*/fix)$": OPERATORS,
    "^/console/schedules/.*/edit$": OPERATORS,
    "^/console/new-(schedule|window)$": OPERATORS | {"token:read"},
    "^/console/notifications/new$": ADMINS | {"token:read"},
    "/agent-identity|/join/progress": AGENTS,
    "/operations$": AGENT,
    "{script_id}/(script|sha256|signature|validate)$|{release_id}/|^/api/files": READERS | AGENTS,
    "^/api/(agent/{agent_id}|investigations/{investigation_id})$": READERS | AGENT,
    "{thread_id}|{job_id}|/(agent|runs)/{run_id}": OWNER,
    "": READERS,
}
#: A key of ``changes.toml`` -> who may use its routes. The keys "public" and "own-session" are not walked.
ROLES = {
    "admin-of-the-installation": ROOT,
    "admin": ADMINS,
    "operator-with-scope-enrol": ENROLLERS,
    "operator-with-scope-patch": PATCHERS,
    "viewer-without-a-token": PEOPLE,
    "owner": OWNER,
    "viewer": READERS,
    "viewer-with-more-than-scope-read": READERS - {"token:read"},
    "operator-or-own-agent": PATCHERS | AGENT,
    "own-agent": AGENT,
    "agent": AGENTS,
}
#: The method, the path and the lowest role of each listed route.
CHANGES = [
    (*route.split(), role)
    for role, routes in tomllib.loads(Path(__file__).with_name("changes.toml").read_text()).items()
    for route in routes
]
ROUTES = sorted({(method, route.path) for route in routers.ROUTES for method in route.methods})


def first(table: dict[str, Any], path: str) -> Any:
    """Return the value of the first pattern that a path has."""
    return next(value for pattern, value in table.items() if re.search(pattern, path))
