"""The helper's settings: one table, read from one TOML file that only root may write."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

from msgspec import Meta

from nanny_ops.errors import SettingsError
from nanny_ops.helper import file_ownership
from nanny_ops.machine.interface.verbs import ProxmoxAccess
from nanny_ops.machine.procedure.access import JobAccess
from nanny_ops.protocol.text import text_file, toml_file

DEFAULT_FILE = Path("/etc/nanny-ops/helper.toml")
#: By kind of setting: the type in the file, and the class in :class:`Settings`.
_TYPES: dict[str, tuple[Any, type]] = {
    "text": (Annotated[str | int, Meta(description="a string")], str),
    "path": (toml_file.matching("/.*", "an absolute path"), Path),
    "seconds": (toml_file.number(1, 3600), int),
}


@dataclass(frozen=True, kw_only=True)
class Setting:
    """One row of the table; ``key`` is the TOML key and the field of :class:`Settings`."""

    key: str
    kind: str
    default: str | int
    help: str


SETTINGS: tuple[Setting, ...] = (
    Setting(key="user", kind="text", default="nannyagent", help="Name or number of the user that the daemon runs as."),
    Setting(
        key="state_dir",
        kind="path",
        default="/var/lib/nanny-agent-helper",
        help="Directory of the jobs, written by root only.",
    ),
    Setting(
        key="policy_file",
        kind="path",
        default="/etc/nanny-ops/policy.toml",
        help="File of the local policy; without it only monitoring and dry runs are allowed.",
    ),
    Setting(
        key="trusted_keys_file",
        kind="path",
        default="/etc/nanny-ops/trusted-keys",
        help="File of the keys that must sign scripts; without it, the keys that root pinned at registration.",
    ),
    Setting(
        key="pve_url",
        kind="text",
        default="https://127.0.0.1:8006",
        help="Address of this node's own API, for jobs that protect guests.",
    ),
    Setting(
        key="pve_token_file",
        kind="path",
        default="/etc/nanny-ops/pve-job-token",
        help="File of the API token for such jobs, user@realm!name=secret; without it nothing is protected.",
    ),
    Setting(key="pve_fingerprint", kind="text", default="", help="SHA-256 of that API's certificate, in hex."),
    Setting(
        key="pve_ca_file",
        kind="path",
        default="/etc/pve/pve-root-ca.pem",
        help="File of PEM certificates that sign that API's certificate, where there is no fingerprint.",
    ),
    Setting(key="idle_seconds", kind="seconds", default=60, help="Idle seconds until it exits, 1 to 3600."),
)


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The settings as the rest of the helper sees them."""

    user: str
    state_dir: Path
    policy_file: Path
    trusted_keys_file: Path
    idle_seconds: int
    pve_url: str
    pve_token_file: Path
    pve_fingerprint: str
    pve_ca_file: Path

    @property
    def proxmox(self) -> JobAccess | None:
        """Return how jobs reach Proxmox VE, None without a token. Raises SettingsError."""
        if not self.pve_token_file.exists():
            return None
        file_ownership.check_path(self.pve_token_file)
        if self.pve_token_file.stat().st_mode & 0o077:
            raise SettingsError(f"{self.pve_token_file} holds a token; only root may read it (chmod 600).")
        try:
            token = text_file.value(text_file.read_bytes(self.pve_token_file))
        except (OSError, ValueError) as error:
            raise SettingsError(f"The token in {self.pve_token_file} cannot be read: {error}") from error
        ca_file = "" if self.pve_fingerprint else str(self.pve_ca_file)
        access = ProxmoxAccess(url=self.pve_url, token=token, ca_file=ca_file, fingerprint=self.pve_fingerprint)
        return JobAccess(access=access)


def load(path: Path | None) -> Settings:
    """Read the given file, or else the default file if it exists. Raises SettingsError."""
    table = _table(path or DEFAULT_FILE, must_exist=path is not None)
    rows = {row.key: row for row in SETTINGS}
    for key in table:
        if key not in rows:
            raise SettingsError(f"'{key}' is not a setting of the helper; use {', '.join(rows)}.")
    return Settings(**{key: _read(row, table.get(key, row.default)) for key, row in rows.items()})


def _table(path: Path, *, must_exist: bool) -> dict[str, Any]:
    if not must_exist and not path.exists():
        return {}
    file_ownership.check_path(path)
    try:
        return toml_file.read(text_file.read_bytes(path), [row.key for row in SETTINGS])
    except (OSError, ValueError) as error:
        raise SettingsError(f"The settings file {path} cannot be read: {error}") from error


def _read(row: Setting, value: Any) -> Any:
    kind, make = _TYPES[row.kind]
    try:
        return make(toml_file.convert(value, kind))
    except ValueError as error:
        raise SettingsError(f"'{row.key}' {error}.") from None
