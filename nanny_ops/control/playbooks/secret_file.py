"""Files that settings name for playbook runs: SSH key, Ansible Vault password, host keys, certificates."""

from collections.abc import Callable
from pathlib import Path

from nanny_ops.control.settings import Settings
from nanny_ops.errors import NotConfigured

#: Settings that name a file, and its description.
SECRET_LABELS = {
    "playbook_ssh_key_file": "the SSH key",
    "playbook_vault_password_file": "the vault's password",
    "playbook_known_hosts_file": "the known host keys",
    "playbook_ca_file": "the certificates",
}


#: Hint if permission is denied.
HIDDEN = " It must be readable for the control plane's user, and cannot be below /root or /home, which its unit hides."


def _check_readable(path: Path) -> None:
    with path.open("rb") as file:
        file.read(1)


def require_readable(settings: Settings, check: Callable[[Path], None] = _check_readable) -> None:
    """Raise NotConfigured, with the setting but without the path, for a file that cannot be read."""
    for setting, label in SECRET_LABELS.items():
        path: Path | None = getattr(settings, setting)
        if path is None:
            continue
        try:
            check(path)
        except OSError as error:
            message = f"Cannot read the file of {label}: {error.strerror}. Check the setting {setting}."
            more = HIDDEN if isinstance(error, PermissionError) else ""
            raise NotConfigured(message + more, setting=setting) from error
