"""Policies for tests whose patch script is not a shipped one."""

from typing import Any

from nanny_ops.machine.trust.policy import Policy

OWN_SCRIPTS = 'own_scripts = ["guests", "host"]\n'


def with_own_scripts(**keys: Any) -> Policy:
    """Return a policy that allows custom scripts on all targets."""
    return Policy(own_scripts=frozenset({"guests", "host"}), **keys)
