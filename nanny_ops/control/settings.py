"""Settings of the control plane."""

import ipaddress
import json
import re
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any, Literal, get_args, get_origin
from urllib.parse import urlsplit

from pydantic import (
    AfterValidator,
    BaseModel,
    BeforeValidator,
    ConfigDict,
    Field,
    JsonValue,
    SecretStr,
    field_validator,
)

from nanny_ops.errors import SettingsError
from nanny_ops.protocol.text import text_file, toml_file

PREFIX = "NANNY_"
_PRIVATE_NETWORKS = tuple(map(ipaddress.ip_network, ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7")))
#: Ollama's port, and the names of the models that Ollama passes on to its cloud.
_OLLAMA_PORT, _CLOUD_MODEL = 11434, re.compile(r"[:-]cloud$", re.IGNORECASE)


def _check_url(url: str, example: str) -> str:
    match = re.fullmatch(r"https?://(?:[\w.-]+|\[[0-9a-fA-F:]+\])(?::(\d{1,5}))?(?:/[^\s?#]*)?", url.strip())
    if url and (match is None or int(match[1] or 0) > 65535):
        wanted = "without credentials" if "@" in url else "that begins with http:// or https://"
        raise ValueError(f"give a URL {wanted}, such as {example}")
    return url.strip()


def _url_like(example: str) -> AfterValidator:
    return AfterValidator(lambda url: _check_url(url, example))


def origin_of(url: str) -> str:
    """Return the origin of an HTTP URL as browsers write it, or an empty string for anything else."""
    match = re.match(r"(https?)://([a-z0-9_.-]+|\[[0-9a-f:]+\])(:[0-9]{1,5})?(?:[/?#]|\Z)", url.lower())
    if match is None:
        return ""
    scheme, host, port = match.groups("")
    return f"{scheme}://{host}{'' if scheme + port in {'http:80', 'https:443'} else port}"


def is_loopback(host: str) -> bool:
    """Return whether a name or an address means this machine."""
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def _is_on_site(host: str) -> bool:
    """Return whether a host is this machine or has a private address; any other name may point anywhere."""
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return is_loopback(host)
    return address.is_loopback or any(address in network for network in _PRIVATE_NETWORKS)


def _check_origins(given: str) -> str:
    origins = [origin_of(item.strip()) for item in given.split(",") if item.strip()]
    if not all(origins):
        raise ValueError("give each origin in full, such as https://app.example.com; * is not allowed")
    return ",".join(origins)


def _check_registries(given: str) -> str:
    urls = (url.strip() for url in given.split(",") if url.strip())
    return ",".join(_check_url(url, "https://registry.example.com:5000").rstrip("/") for url in urls)


def _read_switch(given: Any) -> Any:
    """Take true and false, as the policy of a node does, for on and off."""
    value = toml_file.unquoted(given)
    if isinstance(value, bool):
        return "on" if value else "off"
    return given


ModelUrl = Annotated[str, _url_like("http://localhost:11434/v1")]
Switch = Annotated[Literal["on", "off"], BeforeValidator(_read_switch)]


def _read_fields(given: Any) -> Any:
    fields = json.loads(given or "{}") if isinstance(given, str) else given
    if isinstance(fields, dict) and (fixed := fields.keys() & {"model", "messages", "system", "stream"}):
        raise ValueError(f"remove '{min(fixed)}', which the control plane sets itself")
    return fields


#: Tokens that a model may write in one answer, unless the settings say otherwise.
ANSWER_TOKENS = 4096
AnswerTokens = Annotated[int, Field(ge=64, le=1_000_000)]
RequestFields = Annotated[dict[str, JsonValue], BeforeValidator(_read_fields)]


class ModelSettings(BaseModel):
    """A language model; for the provider ``scripted``, ``model`` is the file with its answers."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    provider: Literal["openai", "anthropic", "scripted"]
    model: str = Field(min_length=1)
    base_url: ModelUrl = ""
    api_key: SecretStr = SecretStr("")
    api_key_file: str = ""
    answer_tokens: AnswerTokens = ANSWER_TOKENS
    request_fields: RequestFields = {}

    @property
    def is_local(self) -> bool:
        """Return whether the model is known to run on the site.

        Any other server at a private address may be a gateway to a hosted model, so only Ollama counts.
        """
        if self.provider == "scripted":
            return True
        has_key = self.api_key.get_secret_value().strip() or self.api_key_file
        if self.provider != "openai" or has_key or _CLOUD_MODEL.search(self.model.strip()):
            return False
        try:
            url = urlsplit(self.base_url)
            return url.port == _OLLAMA_PORT and _is_on_site(url.hostname or "")
        except ValueError:  # brackets without an IPv6 address
            return False

    def read_key(self) -> str:
        """Return the API key. Raises SettingsError."""
        key = self.api_key.get_secret_value().strip()
        if self.api_key_file:
            key = read_secret("api_key_file", self.api_key_file, "api_key")
        if not (key.isascii() and key.isprintable()):
            raise SettingsError(f"The API key of the model {self.model} has a special character; copy it again.")
        return key


class Settings(BaseModel):
    """Every setting of the control plane; the descriptions are the documentation."""

    model_config = ConfigDict(extra="forbid", frozen=True)

    data_dir: Path = Field(
        Path("/var/lib/nanny-ops"), description="Directory of the database, the keys and uploaded results."
    )
    database_url: SecretStr = Field(
        SecretStr(""), description="PostgreSQL URL (postgresql://...); if empty, SQLite in the data directory is used."
    )
    secret_key: SecretStr = Field(
        SecretStr(""), description="Secret that signs tokens; if empty, a key file is created in the data directory."
    )
    host: str = Field("127.0.0.1", description="Address to listen on.")
    port: int = Field(8000, ge=0, le=65535, description="Port to listen on; 0 lets the system choose.")
    tls_cert: Path | None = Field(None, description="Certificate chain in PEM; needs tls_key.")
    tls_key: Path | None = Field(None, description="Private key in PEM; needs tls_cert.")
    behind_proxy: bool = Field(
        False, description="Trust the forwarding headers of a reverse proxy on this machine that terminates TLS."
    )
    trusted_proxies: str = Field(
        "", description="Addresses or networks of reverse proxies on other machines, separated by commas."
    )
    public_url: str = Field(
        "", description="URL by which users and agents reach the control plane; shown as verification_uri."
    )
    rate_limits: Switch = Field("on", description="Enable request limits; off is for benchmarks.")
    rate_limit_requests: int = Field(
        100, ge=1, le=1_000_000, description="Requests per minute and user to the chat and operator APIs."
    )
    max_message_length: int = Field(
        10_000, ge=1, le=1_000_000, description="Maximum number of characters of a message."
    )
    max_thread_messages: int = Field(1000, ge=1, le=1_000_000, description="Maximum number of messages in a thread.")
    answer_timeout_seconds: int = Field(
        120, ge=1, le=3600, description="Seconds that a request waits for the assistant's answer; the run continues."
    )
    max_websockets_per_user: int = Field(5, ge=1, description="Open WebSockets of a user; one more closes the oldest.")
    environment: Literal["production", "development"] = Field(
        "production", description="With development, local clients can sign in without a password."
    )
    anonymous_chat: bool = Field(
        False, description="Let local clients use the chat API without a token, as a viewer; only on loopback."
    )
    authorized_javascript_origins: Annotated[str, AfterValidator(_check_origins)] = Field(
        "", description="Origins of other sites whose pages may call the API, separated by commas."
    )
    second_factor: Literal["optional", "required"] = Field(
        "optional", description="With required, whoever signs in with a password must set up an authenticator app."
    )
    oidc_issuer: Annotated[str, _url_like("https://accounts.google.com")] = Field(
        "https://accounts.google.com", description="Issuer URL of the OpenID Connect provider."
    )
    oidc_client_id: str = Field("", description="Client ID at that provider; if empty, single sign-on is off.")
    oidc_client_secret: SecretStr = Field(SecretStr(""), description="Client secret at that provider.")
    oidc_ca_file: Path | None = Field(
        None, description="File with the CA certificates in PEM for that provider; default: those of the system."
    )
    oidc_trust_email: bool = Field(
        False, description="Accept e-mail addresses that the provider does not mark as verified."
    )
    oidc_signup_domains: str = Field(
        "", description="E-mail domains, separated by commas, whose users become viewers at their first sign-in."
    )
    log_format: Literal["console", "json"] = Field("console", description="Format of the log on stderr.")
    log_level: Literal["debug", "info", "warning", "error"] = Field("info", description="Minimum severity to log.")
    result_cap_bytes: int = Field(
        64 * 1024 * 1024,
        ge=1024,
        description="Maximum size of uploaded results in bytes; larger uploads get status 413.",
    )
    metrics_retention_hours: int = Field(48, ge=1, description="Hours to keep raw metrics.")
    event_retention_hours: int = Field(720, ge=1, description="Hours to keep events for replay.")
    output_retention_days: int = Field(
        90, ge=0, description="Days to keep the output of scripts after a task has ended; 0 keeps it forever."
    )
    operation_retention_days: int = Field(
        730,
        ge=0,
        description="Days to keep ended tasks, except their audit entries; 0 keeps them forever.",
    )
    survey_hours: int = Field(
        24,
        ge=0,
        description="Hours between the dry runs that find pending updates; 0 disables them and regression checks.",
    )
    advisory_feeds: Switch = Field(
        "off", description="Download security advisories from their publishers every six hours, to find known CVEs."
    )
    advisory_mirror: Annotated[str, _url_like("https://mirror.example.com/advisories")] = Field(
        "",
        description="URL of a directory with the files of a bundle of advisories, fetched instead of the publishers.",
    )
    advisory_proxy: Annotated[str, _url_like("http://proxy.example.com:3128")] = Field(
        "", description="URL of an HTTP proxy without a password, through which the publishers' advisories are fetched."
    )
    image_checks: Switch = Field(
        "off", description="Ask registries every six hours whether the container images of guests have updates."
    )
    image_registries: Annotated[str, AfterValidator(_check_registries)] = Field(
        "",
        description="URLs of registries at private addresses that the control plane may ask, separated by commas.",
    )
    application_checks: Switch = Field(
        "off",
        description="Ask GitHub and Codeberg every six hours for new releases of applications from community-scripts.",
    )
    cve_exploited_days: int = Field(
        7, ge=0, le=3650, description="Days from the fix of an exploited CVE until it is overdue; 0 sets no deadline."
    )
    cve_critical_days: int = Field(
        14, ge=0, le=3650, description="Days from the fix of a critical CVE until it is overdue; 0 sets no deadline."
    )
    cve_high_days: int = Field(
        14,
        ge=0,
        le=3650,
        description="Days from the fix of a CVE of high severity until it is overdue; 0 sets no deadline.",
    )
    cve_medium_days: int = Field(
        90,
        ge=0,
        le=3650,
        description="Days from the fix of a CVE of medium severity until it is overdue; 0 sets no deadline.",
    )
    cve_low_days: int = Field(
        0,
        ge=0,
        le=3650,
        description="Days from the fix of a CVE of low severity until it is overdue; 0 sets no deadline.",
    )
    cve_unrated_days: int = Field(
        30, ge=0, le=3650, description="Days from the fix of an unrated CVE until it is overdue; 0 sets no deadline."
    )
    patch_node_limit: int = Field(
        4, ge=1, description="Maximum number of patches at the same time on a node and its guests."
    )
    patch_storage_limit: int = Field(
        4,
        ge=1,
        description="Maximum number of patches with a snapshot or backup at the same time on one storage.",
    )
    patch_cluster_limit: int = Field(20, ge=1, description="Maximum number of patches at the same time in a cluster.")
    snapshot_keep: int = Field(
        1,
        ge=0,
        le=100,
        description="Snapshots per guest that 'snapshot prune' keeps; if you set it, patches too keep no more.",
    )
    snapshot_max_age_hours: int = Field(
        72, ge=0, le=8760, description="Default age in hours at which these snapshots are removed."
    )
    snapshot_prune: Switch = Field(
        "on", description="Remove expired snapshots automatically; off leaves them until a user removes them."
    )
    patch_rest_failures: int = Field(
        3,
        ge=1,
        description="Technical failures in a row after which a node is paused: the tasks of rollouts wait there.",
    )
    patch_rest_seconds: int = Field(
        900, ge=1, description="Seconds that a node is paused before one of its tasks is tried."
    )
    package_dir: Path = Field(
        Path("/usr/share/nanny-ops/packages"),
        description="Directory of the agent's Debian packages, for the join command.",
    )
    backup_dir: Path = Field(Path("/var/backups/nanny-ops"), description="Directory for backups.")
    backup_keep: int = Field(14, ge=1, description="Number of backups to keep; the oldest are deleted.")
    playbook_dir: Path | None = Field(
        None, description="Directory of your own playbooks; NAME.meta.yml beside NAME.yml allows one to be run."
    )
    playbook_ssh_key_file: Path | None = Field(
        None, description="File with the SSH key for playbooks of the team default."
    )
    playbook_vault_password_file: Path | None = Field(
        None, description="File with the Ansible Vault password for playbooks."
    )
    playbook_known_hosts_file: Path | None = Field(
        None,
        description="File with known SSH host keys for playbooks; default: known_hosts of the control plane's user.",
    )
    playbook_url: str = Field("", description="URL by which playbooks reach this control plane; if empty, public_url.")
    playbook_ca_file: Path | None = Field(
        None, description="File with the CA certificates in PEM that playbooks trust for this URL."
    )
    playbook_remote_user: str = Field(
        "",
        pattern=r"^([A-Za-z_][A-Za-z0-9_.@\\-]{0,127})?$",
        description="Default SSH user of playbooks.",
    )
    playbook_parallel: int = Field(
        2, ge=1, description="Maximum number of playbook runs at the same time; others wait."
    )
    playbook_forks: int = Field(
        5, ge=1, le=500, description="Maximum number of hosts that a run works on at the same time (Ansible's forks)."
    )
    playbook_timeout_seconds: int = Field(
        3600, ge=1, le=86_400, description="Default time limit of a playbook run in seconds."
    )
    playbook_memory_mb: int = Field(
        2048, ge=256, description="Limit of address space in MiB for each process of a run."
    )
    playbook_check_hours: int = Field(
        24, ge=1, description="Hours for which a check of a playbook allows a run that makes changes."
    )
    playbook_keep_days: int = Field(30, ge=1, description="Days to keep ended playbook runs.")
    play_report_days: int = Field(
        90,
        ge=0,
        description="Days to keep play reports, at most 10,000 for each team; 0 keeps them without a time limit.",
    )
    playbook_keep_runs: int = Field(200, ge=1, description="Maximum number of ended playbook runs to keep.")
    rule_dir: Path | None = Field(None, description="Directory of your own rules for investigations.")
    investigation_timeout_seconds: int = Field(
        300, ge=1, le=3600, description="Default time limit of an investigation in seconds."
    )
    investigation_max_steps: int = Field(12, ge=1, le=50, description="Maximum number of steps of an investigation.")
    investigation_max_bytes: int = Field(
        8 * 1024 * 1024, ge=1024, description="Maximum size of the command output of an investigation in bytes."
    )
    investigation_max_tokens: int = Field(200_000, ge=1, description="Maximum number of tokens of an investigation.")
    investigation_after_patch: Annotated[Literal["local", "on", "off"], BeforeValidator(_read_switch)] = Field(
        "local",
        description="Investigate a target that a patch has broken, and let a model explain a rollback; "
        "local asks only local models, on also sends logs to hosted ones.",
    )
    investigation_schedule_hours: int = Field(
        0, ge=0, le=8760, description="Hours between scheduled investigations of a host or guest; 0 disables them."
    )
    investigation_schedule_tag: str = Field(
        "investigate", pattern=r"^[\w.+-]+$", description="Tag of the hosts and guests that the schedule applies to."
    )
    llm_provider: Literal["rules", "openai", "anthropic", "scripted"] = Field(
        "rules", description="API of the model that continues an investigation after the rules; rules uses no model."
    )
    llm_base_url: ModelUrl = Field("", description="URL of that API; if empty, the vendor's own.")
    llm_model: str = Field("", description="Name of the model; for scripted, the file with its answers.")
    llm_api_key: SecretStr = Field(SecretStr(""), description="API key of the model's provider.")
    llm_answer_tokens: AnswerTokens = Field(
        ANSWER_TOKENS, description="Tokens that the model may write in one answer, including its reasoning."
    )
    llm_context_tokens: int = Field(
        32_768, ge=8192, description="Tokens of a request to the model with its answer; outputs are shortened to fit."
    )
    llm_request_fields: RequestFields = Field(
        {}, description="Further fields of each request to the model, as a table or JSON text; null removes one."
    )
    llm_fallbacks: list[ModelSettings] = Field(
        [], description="Models to try next, as tables or JSON text with provider, model, base_url and api_key_file."
    )
    llm_on_failure: Literal["rules", "fail"] = Field(
        "rules", description="If no model answers, complete with the partial result of the rules, or fail."
    )
    llm_timeout_seconds: int = Field(60, ge=1, le=3600, description="Time limit of one request to a model in seconds.")
    llm_chat_wait_seconds: int = Field(
        2, ge=0, le=120, description="Seconds that a finished answer in chat waits for each addition by a model."
    )
    llm_daily_tokens: int = Field(
        2_000_000, ge=0, description="Tokens that all investigations may use in a day (UTC); 0 means no limit."
    )
    llm_redact: str = Field(
        "", description="Further names that a model must not see, separated by commas; off hides only secrets."
    )

    @field_validator("llm_fallbacks", mode="before")
    @classmethod
    def _from_json(cls, given: Any) -> Any:
        return json.loads(given or "[]") if isinstance(given, str) else given

    @field_validator(
        "llm_redact",
        "authorized_javascript_origins",
        "oidc_signup_domains",
        "trusted_proxies",
        "image_registries",
        mode="before",
    )
    @classmethod
    def _from_list(cls, given: Any) -> Any:
        if isinstance(given, str) and given.startswith('["'):
            given = json.loads(given)
        return ",".join(map(str, given)) if isinstance(given, list) else given

    @field_validator(
        "rate_limits",
        "environment",
        "log_format",
        "log_level",
        "snapshot_prune",
        "advisory_feeds",
        "image_checks",
        "application_checks",
        "second_factor",
        "investigation_after_patch",
        "llm_provider",
        "llm_on_failure",
        mode="before",
    )
    @classmethod
    def _lower_case(cls, given: Any) -> Any:
        return given.strip().lower() if isinstance(given, str) else given

    @property
    def models(self) -> list[ModelSettings]:
        """Return the language models in order of preference. Raises SettingsError."""
        if self.llm_provider == "rules":
            return []
        if not self.llm_model:
            raise SettingsError(f"llm_provider is {self.llm_provider}, so set llm_model (NANNY_LLM_MODEL) as well.")
        first = ModelSettings(
            provider=self.llm_provider,
            model=self.llm_model,
            base_url=self.llm_base_url,
            api_key=self.llm_api_key,
            answer_tokens=self.llm_answer_tokens,
            request_fields=self.llm_request_fields,
        )
        return [first, *self.llm_fallbacks]

    @property
    def asks_models_after_patch(self) -> bool:
        """Return whether the logs of a failed patch may go to the models although nobody has asked for that."""
        if self.investigation_after_patch == "local":  # any request may reach a fallback
            return all(model.is_local for model in self.models)
        return self.investigation_after_patch == "on"

    @property
    def origins(self) -> list[str]:
        """Return the authorized origins."""
        return [origin for origin in self.authorized_javascript_origins.split(",") if origin]

    @property
    def address(self) -> str:
        """Return the public URL without a trailing slash."""
        given = self.public_url.rstrip("/")
        scheme = "https" if self.tls_cert else "http"
        host = f"[{self.host}]" if ":" in self.host else self.host
        return given or f"{scheme}://{host}:{self.port}"


@dataclass(frozen=True)
class Setting:
    """One row of the table in the documentation."""

    name: str
    env: str
    key: str
    kind: str
    default: str
    help: str


#: Names of the types of settings in the documentation; settings with choices list those instead.
KINDS: dict[Any, str] = {
    Path: "path",
    dict: "table",
    str: "text",
    int: "number",
    bool: "true or false",
    SecretStr: "secret",
    ModelSettings: "list",
}


def _row(name: str) -> Setting:
    field = Settings.model_fields[name]
    types = (get_origin(field.annotation), *get_args(field.annotation), field.annotation)
    kinds = [KINDS[item] for item in types if item in KINDS]
    kind = kinds[0] if kinds else " or ".join(get_args(field.annotation))
    default = field.default.get_secret_value() if isinstance(field.default, SecretStr) else field.default
    return Setting(
        name, PREFIX + name.upper(), name, kind, "" if default is None else str(default), field.description or ""
    )


#: The table from which the documentation is generated.
SETTINGS: tuple[Setting, ...] = tuple(_row(name) for name in Settings.model_fields)


def read_secret(name: str, file: str, key: str) -> str:
    """Read the value of a setting from a file."""
    read = _secret_key if key == "secret_key" else text_file.value
    try:
        value = read(text_file.read_bytes(Path(file))).strip()
    except OSError as error:
        raise SettingsError(f"{name}: cannot read {file}: {error.strerror}.") from error
    except ValueError as error:
        raise SettingsError(f"{name}: cannot read {file}: {error}.") from error
    if not value:  # an empty value would select another database or key
        raise SettingsError(f"{name}: {file} is empty; write the value into it, or remove the setting.")
    return value


def _secret_key(content: bytes) -> str:
    """Return the secret key as stored: any text, including quotes, line breaks and a byte-order mark.

    If the mark were removed, an installation with one could not decrypt its stored keys any more.
    """
    mark = "\ufeff" if content.startswith("\ufeff".encode()) else ""
    return mark + text_file.decode(content)
