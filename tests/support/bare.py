"""Requests without the default safeguards, for tests whose subject is something else."""

from typing import Any

#: Fields of a patch task, or of the policy of a rollout, a schedule or a maintenance.
BARE: dict[str, Any] = {
    "protect": "none",
    "probes": [],
    "restart_services": False,
    "undo_losses": False,
    "replace_packages": False,
    "portainer_stacks": False,
}
#: Further fields of a rollout or a schedule.
BARE_RUN: dict[str, Any] = {
    "rings": [],
    "versions": "newest",
    "after_failure": "wait",
    "recheck_minutes": 0,
}


def bare(request: dict[str, Any]) -> dict[str, Any]:
    """Return a request in which each safeguard that it does not name is switched off.

    The control plane still adds the health check to a list of other probes.
    """
    if "policy" not in request:
        return request if request.get("careful") else _policy(request)
    if request.get("careful"):
        return request
    return ({} if "nodes" in request else BARE_RUN) | request | {"policy": _policy(request["policy"])}


def _policy(fields: Any) -> Any:
    if not isinstance(fields, dict) or fields.get("mode") != "apply":
        return fields
    return BARE | {"backup_storage": ""} | fields
