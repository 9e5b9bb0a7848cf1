"""Whose signature installs a release of the agent. A release is code that runs as root on the host."""

from collections.abc import Mapping

from nanny_ops.machine.trust.policy import HOST, Policy
from nanny_ops.machine.trust.trusted_keys import LOCAL, TrustedKey

NO_KEY = (
    "The local policy allows no custom scripts on the host, so a release must be signed with a key that is not on the "
    f"control plane. List such a key in {LOCAL} on the node, and sign with 'nanny-ops release sign'; or upgrade the "
    "agent on the node. To accept the control plane's key, run 'nanny-agent allow own-scripts-on-host' on the node."
)


def for_releases(trusted: Mapping[str, TrustedKey], policy: Policy) -> dict[str, TrustedKey]:
    """Return those of the trusted keys whose signatures of a release count.

    A control plane can call any key offline, at a registration or by endorsing it. So where it may run no code on the
    host, only the offline keys count that root has named itself.
    """
    if policy.allows_own_scripts(HOST):
        return dict(trusted)
    return {name: key for name, key in trusted.items() if key.origin == "offline" and key.how == "file"}


def refusal(trusted: Mapping[str, TrustedKey], policy: Policy) -> str:
    """Return why no release can be installed although enough keys are trusted; otherwise nothing."""
    return NO_KEY if len(for_releases(trusted, policy)) < policy.threshold <= len(trusted) else ""
