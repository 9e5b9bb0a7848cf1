"""Requests with the safeguards that the control plane fills in, for tests that bypass its routes."""

from collections.abc import Mapping, Sequence
from typing import Any

from nanny_ops.control.patching import safeguards

#: Leaves a snapshot, the health check, restarts and the rollback, and no further remedy.
_NO_REMEDIES = dict.fromkeys(("undo_losses", "replace_packages", "portainer_stacks"), False)


def policy(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the terms of a guest's patch with a snapshot, the health check and restarts."""
    found: dict[str, Any] = safeguards.rollout({"policy": {"mode": "apply", **_NO_REMEDIES, **given}})["policy"]
    return found


POLICY = policy({})


def schedule(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the terms of a schedule with all defaults."""
    found = safeguards.schedule({**given, "careful": True})
    del found["careful"]
    return found


def terms(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the terms of a run with a canary and :func:`policy`, which waits for a person after a failure."""
    rings = [{"name": "canary", "canary": True}, {"name": "rest", "max_failures": 1, "max_failure_percent": 20}]
    usual = {"after_failure": "wait", "recheck_minutes": 0}
    found = schedule({**usual, **given, "policy": policy(given.get("policy", {}))})
    return found | {"rings": given.get("rings", rings if found["rings"] else [])}


def by_hand(
    names: Sequence[str], select: Mapping[str, Any], given: Mapping[str, Any], *, reboots: bool
) -> dict[str, Any]:
    """Return the request for a patch of the targets that a person has named."""
    request = {"name": ", ".join(names), "select": dict(select), "policy": given, "by_hand": True, "careful": True}
    return safeguards.rollout(request if reboots else request | {"reboot": "never"})
