"""Read the settings from flags, the environment and a TOML file, in this order of precedence."""

import difflib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from pydantic import ValidationError

from nanny_ops.control.settings import PREFIX, Settings, read_secret
from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import text_file, toml_file

#: Variables with this prefix belong to the agent.
AGENT_PREFIX = "NANNY_AGENT_"
#: Variables of the CLI: URL and credentials of the control plane.
PEOPLE = frozenset({"NANNY_URL", "NANNY_TOKEN", "NANNY_TEAM", "NANNY_CA_FILE"})
DEFAULT_FILE = Path("/etc/nanny-ops/control.toml")
#: Credential from systemd (LoadCredential= in the unit) -> its setting.
CREDENTIALS = {
    "nanny-ops.database-url": "database_url",
    "nanny-ops.secret-key": "secret_key",
    "nanny-ops.llm-api-key": "llm_api_key",
    "nanny-ops.oidc-client-secret": "oidc_client_secret",
}


def load(environ: Mapping[str, str], flags: Mapping[str, Any], file: Path | None = None) -> Settings:
    """Read and validate all sources. Raises SettingsError, which suggests the nearest valid name."""
    values = {**_from_systemd(environ), **_from_file(file or _default_file(environ)), **from_environment(environ)}
    values.update({key: value for key, value in flags.items() if value is not None})
    try:
        settings = Settings.model_validate(values)
    except ValidationError as error:
        first = error.errors(include_url=False, include_input=False)[0]
        raise SettingsError(f"Setting '{first['loc'][0] if first['loc'] else ''}': {first['msg']}.") from None
    if bool(settings.tls_cert) != bool(settings.tls_key):
        raise SettingsError("tls_cert and tls_key must be set together.")
    return settings


def _default_file(environ: Mapping[str, str]) -> Path | None:
    named = environ.get("NANNY_CONFIG")
    if named:
        return Path(named)
    return DEFAULT_FILE if DEFAULT_FILE.exists() else None


def _from_systemd(environ: Mapping[str, str]) -> dict[str, Any]:
    """Read the credentials of the unit; all other sources take precedence."""
    folder = environ.get("CREDENTIALS_DIRECTORY")
    found = [(Path(folder) / name, key) for name, key in CREDENTIALS.items()] if folder else []
    return {key: read_secret("CREDENTIALS_DIRECTORY", str(file), key) for file, key in found if file.exists()}


def _from_file(file: Path | None) -> dict[str, Any]:
    if file is None:
        return {}
    try:
        values = toml_file.read(text_file.read_bytes(file), Settings.model_fields)
    except OSError as error:
        raise SettingsError(f"Cannot read {file}: {error.strerror}.") from error
    except ValueError as error:
        raise SettingsError(f"{file} is not valid TOML: {error}.") from error
    for key in values:
        _known(key, f"{file}: ", Settings.model_fields)
    return values


def from_environment(environ: Mapping[str, str]) -> dict[str, Any]:
    """Return the settings that variables give. Raises SettingsError."""
    values: dict[str, Any] = {}
    names = [PREFIX + name.upper() for name in Settings.model_fields]
    names += [name + "_FILE" for name in names] + ["NANNY_CONFIG"]
    for name, value in environ.items():
        if not name.startswith(PREFIX) or name.startswith(AGENT_PREFIX) or name in PEOPLE | {"NANNY_CONFIG"}:
            continue
        _known(name, "Environment: ", names)
        key = name.removeprefix(PREFIX).lower()
        if key not in Settings.model_fields:
            key = key.removesuffix("_file")
            value = read_secret(name, value, key)
        values[key] = value
    return values


def _known(name: str, where: str, names: Any) -> None:
    if name in names:
        return
    near = difflib.get_close_matches(name, names, n=1)
    hint = f"; did you mean '{near[0]}'?" if near else "; docs/settings.md lists all settings."
    raise SettingsError(f"{where}there is no setting '{name}'{hint}")
