"""The files outside the data directory that go into a backup. Each is named by its purpose, never by its path."""

import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from nanny_ops.cli.operator.server.recovery.installation import Installation
from nanny_ops.control.admin.backup import MACHINE_CAP, SavedFile
from nanny_ops.control.settings import Settings
from nanny_ops.control.settings_loader import CREDENTIALS
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import toml_file

SETTINGS, ORIGIN = "control.toml", "origin"
CERTIFICATE, KEY, CA, CA_KEY = "tls/cert.pem", "tls/key.pem", "tls/ca.pem", "tls/ca-key.pem"
#: Prefixes of the secrets of systemd, and of the files that settings name.
CREDENTIAL, NAMED = "credstore/", "named/"
#: Prefix of the drop-ins of the service's unit. The manual has them name the files of playbooks, beside the settings.
DROP_IN, DROP_INS = "drop-ins/", "systemd/system/nanny-ops.service.d"
KNOWN_HOSTS = "playbook-known-hosts"
OF_PLAYBOOKS = (KNOWN_HOSTS, "playbook-ssh-key", "playbook-vault-password")
NAMING_SETTINGS = (
    "oidc_ca_file",
    "playbook_ssh_key_file",
    "playbook_vault_password_file",
    "playbook_known_hosts_file",
    "playbook_ca_file",
    "rule_dir",
    "playbook_dir",
)
MACHINE_ID = Path("/etc/machine-id")


@dataclass
class Collection:
    """The files that were read, and a sentence for each that was not."""

    files: dict[str, SavedFile] = field(default_factory=dict)
    gaps: list[str] = field(default_factory=list)
    room: int = MACHINE_CAP

    def add(self, name: str, path: Path) -> None:
        """Read a regular file, if it exists."""
        # A secret may have been protected only by its directory, which somebody who unpacks the backup does not get.
        kept_bits = 0o644 if name == SETTINGS else stat.S_IRWXU
        try:
            if not path.is_file():
                return
            with path.open("rb") as file:
                found = os.fstat(file.fileno())
                if found.st_size > self.room:
                    self.gaps.append(
                        f"The backup lacks {path}, since it has room for {MACHINE_CAP >> 20} MiB of files."
                    )
                    return
                self.files[name] = SavedFile(file.read(found.st_size), found.st_mode & kept_bits)
                self.room -= found.st_size
        except OSError as error:
            self.note(error)

    def note(self, error: OSError) -> None:
        """Record a file or directory that cannot be read."""
        self.gaps.append(f"The backup lacks {error.filename}: {error.strerror}.")


def collect(installation: Installation) -> Collection:
    """Read the files. Those that a restore lets the service read are read with its rights. Raises SettingsError."""
    settings, mark = installation.settings, origin(installation)
    found = Collection({ORIGIN: SavedFile(mark, 0o600)}, room=MACHINE_CAP - len(mark))
    if installation.settings_file:
        found.add(SETTINGS, installation.settings_file)
        for name in OF_PLAYBOOKS:
            found.add(name, installation.settings_file.with_name(name))
    if store := installation.credential_store:
        for name in CREDENTIALS:
            found.add(CREDENTIAL + name, store / name)
        for drop_in in sorted((store.parent / DROP_INS).glob("*.conf")):
            found.add(DROP_IN + drop_in.name, drop_in)
    if settings.tls_cert and settings.tls_key:
        found.add(CA_KEY, settings.tls_cert.with_name("ca-key.pem"))
        with installation.as_service():
            found.add(CA, settings.tls_cert.with_name("ca.pem"))
            found.add(CERTIFICATE, settings.tls_cert)
            found.add(KEY, settings.tls_key)
    if SETTINGS in found.files:
        with installation.as_service():
            for purpose, path in named_paths(parse(found.files[SETTINGS].content)):
                _add_tree(found, NAMED + purpose, Path(path))
    return found


def origin(installation: Installation) -> bytes:
    """Return what tells this installation from one on another machine."""
    machine = MACHINE_ID.read_text().strip() if MACHINE_ID.exists() else ""
    return f"{machine} {installation.settings_file}".encode()


def parse(content: bytes) -> dict[str, Any]:
    """Return the values of a settings file. Raises SettingsError."""
    try:
        return toml_file.read(content, Settings.model_fields)
    except ValueError as error:
        raise SettingsError(f"The {SETTINGS} of the backup is not valid TOML: {error}.") from error


def named_paths(values: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the purpose and the path of each file or directory that a settings file names."""
    for number, model in enumerate(values.get("llm_fallbacks", ()), 1):
        if isinstance(model, dict) and model.get("api_key_file"):
            yield f"api_key_file_{number}", str(model["api_key_file"])
    for key in NAMING_SETTINGS:
        if values.get(key):
            yield key, str(values[key])


def _add_tree(found: Collection, name: str, top: Path) -> None:
    found.add(name, top)
    if name in found.files:
        return
    for parent, directories, files in os.walk(top, onerror=found.note):
        directories[:] = sorted(set(directories) - {".git"})
        for path in sorted(Path(parent, file) for file in files):
            found.add(f"{name}/{path.relative_to(top)}", path)
