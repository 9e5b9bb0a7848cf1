"""Find the token for Proxmox VE at its former path, /etc/nanny-ops/pve-token.

The daemon cannot move root's file, so its unit passes the file as a further credential.
"""

from pathlib import Path

#: The unit's name for the file, and its content if the file is missing.
CREDENTIAL, MISSING = "nanny-agent.former-pve-token", b"none"


def find(credentials: Path) -> Path | None:
    """Return the token's file in systemd's directory of credentials; None if the node has no such token."""
    file = credentials / CREDENTIAL
    return file if file.exists() and file.read_bytes() != MISSING else None
