"""What the datacenter's option ``token-policy`` demands of new API tokens, since Proxmox VE 9.3."""

from dataclasses import dataclass

from nanny_ops.machine.proxmox.pvesh import Pvesh
from nanny_ops.protocol.pve.volume import TRUE

DAY = 86_400
#: The lifetime of a token if the policy demands an expiry and sets no limit.
USUAL_LIFETIME = 365 * DAY


@dataclass(frozen=True)
class TokenPolicy:
    """Whether a token needs grants of its own, and the seconds for which it is made; 0 for no expiry."""

    is_separated: bool = False
    lifetime: int = 0


def read_token_policy(api: Pvesh) -> TokenPolicy:
    """Ask Proxmox VE. Raises ProxmoxError."""
    rules = api.get("cluster/options").get("token-policy") or {}
    lifetime = int(rules.get("max-lifetime") or 0)
    if not lifetime and str(rules.get("require-expiry")) in TRUE:
        lifetime = USUAL_LIFETIME
    return TokenPolicy(str(rules.get("require-privilege-separation")) in TRUE, lifetime)
