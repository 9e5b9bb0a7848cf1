"""How large the body of each route may be, and who may send it."""

from dataclasses import dataclass, replace
from typing import Literal

from nanny_ops.control.settings import Settings

KIB, MIB = 1024, 1024 * 1024


@dataclass(frozen=True)
class BodyLimit:
    """The limits of a body: its bytes, its JSON values or form fields, and the seconds in which it must arrive.

    Values are counted because they, not bytes, cost time: each wrong one becomes an error of its own.
    """

    size: int = 256 * KIB
    values: int = 25_000
    sender: Literal["anyone", "signed_in", "operator", "agent"] = "signed_in"
    seconds: float = 60.0


#: For every route that is not in :data:`LIMITS`.
DEFAULT = BodyLimit()
SIGN_IN = BodyLimit(64 * KIB, 2000, "anyone")
REPORT = BodyLimit(MIB, 150_000, "agent")
LARGE_REPORT = BodyLimit(8 * MIB, 600_000, "agent")
#: An order with its lists of packages and targets.
ORDER = BodyLimit(8 * MIB, 100_000, "operator")
PATCH = BodyLimit(MIB, sender="operator")
#: A few long texts; an escaped character has up to six bytes.
TEXT = BodyLimit(8 * MIB, sender="operator")
#: A form with a checkbox for each guest or package.
CHECKLIST = BodyLimit(4 * MIB, sender="operator")
#: Limits by the path as its route declares it. None: the route reads its body itself, with a limit of its own.
LIMITS: dict[str, BodyLimit | None] = {
    "/api/auth": SIGN_IN,
    "/api/auth/dev_login": SIGN_IN,
    "/api/auth/login": SIGN_IN,
    "/api/auth/refresh": SIGN_IN,
    "/api/auth/second-factor": SIGN_IN,
    "/api/auth/second-factor/key": SIGN_IN,
    "/api/auth/token": SIGN_IN,
    "/console/sign-in": SIGN_IN,
    "/console/sign-in/code": SIGN_IN,
    "/api/agent": None,  # NannyAgent also enrolls here; see api/metrics.py
    "/api/agent-policy": LARGE_REPORT,
    "/api/drains/{order_id}/result": LARGE_REPORT,
    "/api/operations/{operation_id}/output": REPORT,
    "/api/operations/{operation_id}/steps": LARGE_REPORT,
    "/api/orders/{order_id}/result": REPORT,
    "/api/patches/{operation_id}/result": None,
    "/api/patches/{operation_id}/results": None,
    "/api/proxmox/cluster": REPORT,
    "/api/proxmox/inventory": LARGE_REPORT,
    "/api/proxmox/lxc": REPORT,
    "/api/proxmox/node": REPORT,
    "/api/proxmox/qemu": REPORT,
    "/api/prunes/{order_id}/result": REPORT,
    "/api/readiness-checks/{order_id}/result": LARGE_REPORT,
    "/api/realtime": REPORT,
    "/api/reboot/{reboot_id}/fail": REPORT,
    "/api/advisory-feeds/{name}": None,
    "/api/alerts": ORDER,
    "/api/corpus/{corpus_id}/documents": BodyLimit(MIB, sender="operator"),
    "/api/maintenances": ORDER,
    "/api/orders": ORDER,
    "/api/patches": PATCH,
    "/api/play-reports": ORDER,
    "/api/playbook-runs": ORDER,
    "/api/playbook-runs/scope": ORDER,
    "/api/release-upgrades": PATCH,
    "/api/downgrades": PATCH,
    "/api/downgrades/plan": PATCH,
    "/api/releases": None,
    "/api/rollouts": ORDER,
    "/api/rollouts/plan": ORDER,
    "/api/schedules": ORDER,
    "/api/schedules/{schedule_id}": ORDER,
    "/api/scripts": TEXT,
    "/api/losses": ORDER,
    "/api/windows": TEXT,
    "/api/windows/preview": TEXT,
    "/api/windows/{window_id}": TEXT,
    "/console/dry-runs": CHECKLIST,
    "/console/dry-runs/{rollout_id}/review": CHECKLIST,
    "/console/playbooks/{name}": CHECKLIST,
    "/console/scripts": TEXT,
    # The output of commands, from an agent or an operator.
    "/api/investigations": BodyLimit(8 * MIB),
    "/api/investigations/{investigation_id}/messages": BodyLimit(8 * MIB),
    # A log of a million characters, for log_analyzer.
    "/api/tools/{name}": BodyLimit(8 * MIB),
    "/api/tools/{name}/proposals": BodyLimit(MIB),
    "/mcp": BodyLimit(MIB),
}
#: Routes that take a message, whose length is a setting.
MESSAGES = frozenset(
    {"/api/agent/message", "/api/agent/run_agent", "/api/agent/stream", "/api/messages", "/console/chat"}
)


def limit_of(path: str, settings: Settings) -> BodyLimit | None:
    """Return the limit of a route."""
    if path in MESSAGES:  # two texts, and twelve bytes for an escaped emoji
        return replace(DEFAULT, size=min(DEFAULT.size + 24 * settings.max_message_length, TEXT.size))
    return LIMITS.get(path, DEFAULT)
