"""The agent's settings: one table, read from flags, environment, a TOML file and defaults, in this order."""

import ipaddress
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from nanny_ops.errors import SettingsError
from nanny_ops.machine.migrations import former_token
from nanny_ops.protocol.text import duration, text_file, toml_file
from nanny_ops.protocol.token import AGENT_PREFIX

Kind = Literal["url", "path", "text", "secret", "seconds", "count", "digest", "level"]
DEFAULT_FILE = Path("/etc/nanny-ops/agent.toml")
PREFIX = "NANNY_AGENT_"
CONFIG_ENV = PREFIX + "CONFIG"
LEVELS = ("debug", "info", "warning", "error")
#: Where systemd puts the secrets that a unit loads (systemd.exec(5)), and what ours are called there.
CREDENTIALS_ENV, CREDENTIAL = "CREDENTIALS_DIRECTORY", "nanny-agent."
#: Where root stores the secrets that systemd passes to the daemon.
CREDENTIAL_STORE = Path("/etc/credstore")
#: Maximum size of a secret's file in bytes.
SECRET_CAP = 16 * 1024
#: The kinds of strings that have a form, and may be written in any case.
_TYPES = {
    "digest": toml_file.matching("|[0-9a-f]{64}", "64 hex digits, with or without colons"),
    "level": toml_file.matching("|".join(LEVELS), f"one of {', '.join(LEVELS)}"),
}


@dataclass(frozen=True, kw_only=True)
class Setting:
    """One row of the table; ``name`` is the field of :class:`Settings`, ``key`` the TOML key."""

    name: str
    env: str
    kind: Kind
    default: Any
    help: str
    #: Smallest and largest value of a number.
    bounds: tuple[int, int] = (0, 0)

    @property
    def key(self) -> str:
        """Return the TOML key."""
        return self.name

    @property
    def secret(self) -> bool:
        """Return whether the value must never be shown."""
        return self.kind == "secret"

    @property
    def flag(self) -> str:
        """Return the command line flag; empty for a secret, which must not appear in arguments."""
        return "" if self.secret else "--" + self.name.replace("_", "-")


def _row(name: str, kind: Kind, default: Any, text: str, bounds: tuple[int, int] = (0, 0)) -> Setting:
    return Setting(name=name, env=PREFIX + name.upper(), kind=kind, default=default, help=text, bounds=bounds)


SETTINGS: tuple[Setting, ...] = (
    Setting(
        name="url",
        env="NANNYAPI_URL",
        kind="url",
        default="",
        help="Address of the control plane; https, or http for a loopback address only. By default NANNY_URL.",
    ),
    _row("state_dir", "path", "/var/lib/nannyagent", "Directory of the token, the spool and the jobs."),
    _row("token_path", "path", "", "File of the tokens; empty means token.json in the state directory."),
    _row("token", "secret", "", "Static token nsk_... of this agent, instead of registering."),
    _row("token_file", "path", "", "File that holds the static token; a new token in it is used without a restart."),
    _row("ca_file", "path", "", "File of PEM certificates that sign the control plane's certificate."),
    _row("pin_sha256", "digest", "", "SHA-256 of the control plane's own certificate, in hex."),
    _row("enrollment_token", "secret", "", "Enrollment token, for registering without a user's approval."),
    _row("enrollment_token_file", "path", "", "File that holds the enrollment token."),
    _row("pve_url", "url", "", "Address of a Proxmox VE API; empty on a node means the node itself."),
    _row("pve_token", "secret", "", "API token of Proxmox VE, written user@realm!name=secret."),
    _row("pve_token_file", "path", "", "File that holds the API token of Proxmox VE."),
    _row("pve_fingerprint", "digest", "", "SHA-256 of the Proxmox VE certificate, in hex."),
    _row("pve_ca_file", "path", "", "File of PEM certificates that sign the Proxmox VE certificate."),
    _row(
        "pmxcfs_root",
        "path",
        "/etc/pve",
        "Where the cluster file system of Proxmox VE is mounted; with a local pve_url, only another path is read.",
    ),
    _row("metrics_interval", "seconds", 30, "Seconds between two samples of the host's metrics.", (5, 86_400)),
    _row("proxmox_interval", "seconds", 300, "Seconds between two polls of Proxmox VE.", (30, 86_400)),
    _row("pull_interval", "seconds", 120, "Seconds between two requests for open tasks.", (5, 3600)),
    _row(
        "helper_socket",
        "path",
        "",
        "Socket of the privileged helper; if empty, the agent starts jobs itself and must run as root.",
    ),
    _row(
        "policy_file",
        "path",
        "",
        "File of the local policy, which the control plane cannot widen; empty means /etc/nanny-ops/policy.toml.",
    ),
    _row(
        "trusted_keys_file",
        "path",
        "",
        "File of the keys that must sign scripts; empty means /etc/nanny-ops/trusted-keys, else the pinned ones.",
    ),
    _row("log_level", "level", "info", "Lowest level that is logged: debug, info, warning or error."),
    _row(
        "spool_metrics_cap", "count", 20_000, "Readings kept while the control plane cannot be reached.", (1, 1_000_000)
    ),
)
_ROWS = {row.name: row for row in SETTINGS}


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The settings as the rest of the agent sees them; intervals in seconds, digests as bare lower-case hex."""

    url: str
    state_dir: Path
    token_path: Path
    token: str = field(repr=False)
    token_file: str
    ca_file: str
    pin_sha256: str
    enrollment_token: str = field(repr=False)
    enrollment_token_file: str
    pve_url: str
    pve_token: str = field(repr=False)
    pve_fingerprint: str
    pve_ca_file: str
    pmxcfs_root: Path
    metrics_interval: int
    proxmox_interval: int
    pull_interval: int
    helper_socket: str
    policy_file: str
    trusted_keys_file: str
    log_level: str
    spool_metrics_cap: int


def enrollment_token(settings: Settings) -> str:
    """Return the enrollment token or an empty string; its file is read only now, as it may be deleted after use.

    Raises SettingsError.
    """
    if settings.enrollment_token_file:
        return _read_secret("enrollment_token_file", Path(settings.enrollment_token_file))
    return settings.enrollment_token


def static_token(settings: Settings) -> str:
    """Return the current static token from its setting or file; empty if neither is set.

    Raises SettingsError.
    """
    token = _read_secret("token_file", Path(settings.token_file)) if settings.token_file else settings.token
    if token and not (token.startswith(AGENT_PREFIX) and token.isascii() and token.isprintable() and " " not in token):
        named = _label(_ROWS["token_file" if settings.token_file else "token"])
        raise SettingsError(
            f"{named} holds no agent's token; 'nanny-ops token add --agent' makes one, {AGENT_PREFIX}..."
        )
    return token


def suggest(word: str, known: Iterable[str]) -> str:
    """Return a "did you mean" suffix with the known word closest to ``word``."""
    from difflib import get_close_matches  # the daemon does not need it in its memory

    matches = get_close_matches(word, list(known), n=1, cutoff=0.5)
    return f"; did you mean '{matches[0]}'?" if matches else "."


def is_loopback(host: str) -> bool:
    """Return whether a host name or address never leaves this machine."""
    if host.lower() == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def load(
    flags: Mapping[str, str], environ: Mapping[str, str], default_file: Path = DEFAULT_FILE, *, needs_url: bool = True
) -> Settings:
    """Read every source and return checked settings; ``flags`` may hold ``config``. Raises SettingsError."""
    named = flags.get("config") or environ.get(CONFIG_ENV, "")
    layers = (
        {name: str(value) for name, value in flags.items() if name != "config"},
        _from_environment(environ),
        _from_file(Path(named) if named else default_file, must_exist=bool(named)),
        _from_credentials(environ.get(CREDENTIALS_ENV, "")),
        # Last, so that a shell which is set up for nanny-ops does not redirect an agent that has its address.
        {"url": environ.get("NANNY_URL", "")},
    )
    raw = {row.name: next((layer[row.name] for layer in layers if row.name in layer), row.default) for row in SETTINGS}
    values = {row.name: _read(row, raw[row.name]) for row in SETTINGS}
    if needs_url and not values["url"]:
        advice = f'write url = "https://HOST:PORT" into {named or default_file}'
        raise SettingsError(f"The address of the control plane is missing: {advice}, or set NANNY_URL.")
    return _assemble(values, layers)


def _from_environment(environ: Mapping[str, str]) -> dict[str, Any]:
    by_env = {row.env: row.name for row in SETTINGS}
    for variable in environ:
        if variable.startswith(PREFIX) and variable not in by_env and variable != CONFIG_ENV:
            raise SettingsError(f"{variable} is not a setting{suggest(variable, [*by_env, CONFIG_ENV])}")
    return {name: environ[env] for env, name in by_env.items() if environ.get(env)}


def _from_file(path: Path, *, must_exist: bool) -> dict[str, Any]:
    try:
        table = toml_file.read(text_file.read_bytes(path), _ROWS)
    except FileNotFoundError:
        if must_exist:
            raise SettingsError(f"The settings file {path} does not exist.") from None
        return {}
    except (OSError, ValueError) as error:
        raise SettingsError(f"The settings file {path} cannot be read: {error}") from error
    for key in table:
        if key not in _ROWS:
            raise SettingsError(f"'{key}' in {path} is not a setting{suggest(key, _ROWS)}")
    return table


def _from_credentials(directory: str) -> dict[str, Any]:
    """Return the secret files passed by systemd; all other sources take precedence."""
    files = {
        f"{row.name}_file": f"{directory}/{CREDENTIAL}{row.name.replace('_', '-')}" for row in SETTINGS if row.secret
    }
    existing = {name: file for name, file in files.items() if directory and Path(file).exists()}
    if directory and "pve_token_file" not in existing and (former := former_token.find(Path(directory))):
        existing["pve_token_file"] = str(former)
    return existing


def _assemble(values: dict[str, Any], layers: Iterable[Mapping[str, Any]]) -> Settings:
    token_file = values.pop("pve_token_file")
    if token_file and not _takes_precedence(layers, "pve_token", "pve_token_file"):
        values["pve_token"] = _read_secret("pve_token_file", Path(token_file))
    for plain, file in (("enrollment_token", "enrollment_token_file"), ("token", "token_file")):
        if values[file] and _takes_precedence(layers, plain, file):
            values[file] = ""
    values["state_dir"] = Path(values["state_dir"])
    values["token_path"] = Path(values["token_path"] or values["state_dir"] / "token.json")
    values["pmxcfs_root"] = Path(values["pmxcfs_root"])
    return Settings(**values)


def _takes_precedence(layers: Iterable[Mapping[str, Any]], plain: str, file: str) -> bool:
    for layer in layers:
        if plain in layer and file in layer:
            raise SettingsError(f"{_label(_ROWS[plain])} and {_label(_ROWS[file])} are both set; keep one.")
        if plain in layer or file in layer:
            return plain in layer
    return False


def _read_secret(name: str, path: Path) -> str:
    try:
        text = text_file.value(text_file.read_bytes(path, SECRET_CAP))
    except PermissionError as error:
        store = CREDENTIAL_STORE / f"{CREDENTIAL}{name.removesuffix('_file').replace('_', '-')}"
        advice = f"move it to {store}, which systemd hands to the agent, and remove this setting"
        raise SettingsError(f"{_label(_ROWS[name])}: {path} cannot be read: {error.strerror}; {advice}.") from error
    except FileNotFoundError as error:
        advice = "write the secret there, or correct the setting"
        raise SettingsError(f"{_label(_ROWS[name])}: {path} cannot be read: {error.strerror}; {advice}.") from error
    except (OSError, ValueError) as error:
        raise SettingsError(f"{_label(_ROWS[name])} cannot be read: {error}") from error
    if not text:
        raise SettingsError(f"{_label(_ROWS[name])} names an empty file, {path}.")
    return text


def _label(row: Setting) -> str:
    return f"{row.env} ({row.key})"


def _read(row: Setting, value: Any) -> Any:
    kind = toml_file.number(*row.bounds) if any(row.bounds) else _TYPES.get(row.kind, toml_file.TEXT)
    try:
        found = toml_file.convert(_normalized(row.kind, value) if isinstance(value, str) else value, kind)
    except ValueError as error:
        given = f", not '{value}'" if row.kind in {"seconds", "count", "level"} else ""  # others may hold a secret
        raise SettingsError(f"{_label(row)} {error}{given}.") from None
    return _url(row, found.rstrip("/")) if row.kind == "url" else found


def _normalized(kind: Kind, text: str) -> str:
    if kind == "seconds" and (seconds := duration.parse(text)) is not None:
        return str(seconds).removesuffix(".0")
    text = text.strip().lower() if kind in _TYPES else text.strip()
    return text.replace(":", "") if kind == "digest" else text


def _url(row: Setting, url: str) -> str:
    if not url:
        return ""
    try:
        parts = urlsplit(url)
        host, _ = parts.hostname or "", parts.port
    except ValueError as error:
        raise SettingsError(f"{_label(row)} is not an address: {error}.") from error
    if parts.scheme not in {"http", "https"} or not host or re.search(r"\s", url):
        raise SettingsError(f"{_label(row)} must look like https://name:port.")
    if parts.username is not None or parts.query or parts.fragment:
        raise SettingsError(f"{_label(row)} must hold no user, password, query or fragment.")
    if parts.scheme == "http" and not is_loopback(host):
        raise SettingsError(f"{_label(row)} uses http for {host}; http is allowed for loopback addresses only.")
    return url
