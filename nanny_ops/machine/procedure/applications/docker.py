"""How the guest's own ``docker`` is called, and what it says about its engine, containers and images."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar

import msgspec

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import labels
from nanny_ops.machine.procedure.target_query import Query, QueryResult
from nanny_ops.machine.targets.target import STANDARD_PATH
from nanny_ops.protocol.image_name import DIGEST
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.redaction import masked_text

T = TypeVar("T")
#: Seconds for a command that only reads.
SECONDS = 30
COMPOSE_LABEL = "com.docker.compose."
_LABELS = {
    "project": COMPOSE_LABEL + "project",
    "service": COMPOSE_LABEL + "service",
    "directory": COMPOSE_LABEL + "project.working_dir",
    "files": COMPOSE_LABEL + "project.config_files",
    "env_files": COMPOSE_LABEL + "project.environment_file",
    "oneoff": COMPOSE_LABEL + "oneoff",
    "compose_version": COMPOSE_LABEL + "version",
    "config_hash": COMPOSE_LABEL + "config-hash",
    "depends_on": COMPOSE_LABEL + "depends_on",
    "stack": "com.docker.stack.namespace",
    "swarm_service": "com.docker.swarm.service.name",
    "portainer_server": "io.portainer.server",
    "update": labels.OWN,
    "watchtower": labels.WATCHTOWER,
    "monitor_only": labels.MONITOR_ONLY,
}


@dataclass(frozen=True, kw_only=True)
class Mount:
    """A volume or bind mount of a container."""

    source: str
    destination: str
    writable: bool


@dataclass(frozen=True, kw_only=True)
class Container:
    """A container; the fields from ``project`` on are its labels."""

    id: str
    name: str
    #: The name by which it was created, and the ID of the image that it runs.
    image: str
    image_id: str
    state: str
    exit_code: int = 0
    pid: int = 0
    network_mode: str = ""
    mounts: list[Mount | None] = field(default_factory=list)
    #: With the containerd image store, the descriptor of the manifest that it runs.
    manifest: dict[str, Any] | None = None
    project: str = ""
    service: str = ""
    directory: str = ""
    files: str = ""
    env_files: str = ""
    oneoff: str = ""
    compose_version: str = ""
    config_hash: str = ""
    depends_on: str = ""
    stack: str = ""
    swarm_service: str = ""
    portainer_server: str = ""
    update: str = ""
    watchtower: str = ""
    monitor_only: str = ""

    @property
    def opt_out(self) -> str:
        """Return the key of ``WHY_LEFT`` if one of its labels keeps patches from updating it; else empty."""
        return labels.opt_out(self.update, self.watchtower, self.monitor_only)

    @property
    def manifest_digest(self) -> str:
        """Return the digest of the manifest that it runs; empty if the engine does not tell, as before Docker 28."""
        digest = str((self.manifest or {}).get("digest"))
        return digest if DIGEST.fullmatch(digest) else ""

    @property
    def is_running(self) -> bool:
        """Return whether it runs, or is between two of its own restarts."""
        return self.state in ("running", "restarting")

    @property
    def has_failed(self) -> bool:
        """Return whether it has never started, or has ended with an error other than the signals of ``docker stop``."""
        return self.state == "created" or (self.state == "exited" and self.exit_code not in (0, 130, 137, 143))


class PullIdentity(msgspec.Struct, frozen=True, rename="pascal"):
    """A repository that an image has come from."""

    repository: str = ""


class Identity(msgspec.Struct, frozen=True):
    """Where an image has come from, as the containerd store tells from API 1.53 on."""

    pulls: list[PullIdentity] | None = msgspec.field(default=None, name="Pull")


@dataclass(frozen=True, kw_only=True)
class Image:
    """A local image; each digest has the form ``repository@digest``."""

    id: str
    digests: list[str] | None = None
    architecture: str = ""
    variant: str | None = ""
    identity: Identity | None = None
    labels: dict[str, str] = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Engine:
    """The engine's folder, its storage driver's details, and its settings for registries."""

    root_dir: str
    driver: list[list[str]] | None = None
    registries: dict[str, Any] | None = None
    proxy: str = ""
    no_proxy: str = ""

    @property
    def uses_containerd_store(self) -> bool:
        """Return whether the ID of an image is the digest by which it was pulled."""
        return any("containerd.snapshotter" in word for row in self.driver or () for word in row)


def command(*arguments: str, config: str = "", environment: Sequence[str] = ()) -> list[str]:
    """Return a call of the guest's ``docker``; ``config`` is the folder with the logins of a user other than root.

    The socket is named, since root's context may be the engine of another machine.
    """
    fixed = ["DOCKER_HOST=unix:///var/run/docker.sock", f"DOCKER_CONFIG={config or '/root/.docker'}"]
    return ["env", f"PATH={STANDARD_PATH}:/snap/bin", "HOME=/root", *fixed, *environment, "docker", *arguments]


def with_errors(argv: Sequence[str], max_output: int = 8192, seconds: int = SECONDS) -> Query:
    """Return a query whose output includes the errors of its program."""
    return Query(argv=["sh", "-c", 'exec "$@" 2>&1', "sh", *argv], seconds=seconds, max_output=max_output)


def engine_query() -> Query:
    """Return the query for :class:`Engine`."""
    fields = {"root_dir": ".DockerRootDir", "driver": ".DriverStatus", "registries": ".RegistryConfig"}
    fields |= {"proxy": ".HTTPSProxy", "no_proxy": ".NoProxy"}
    return with_errors(command("info", "--format", _template(fields)), 16 * 1024)


def containers_query() -> Query:
    """Return the query for each :class:`Container`; their environments, which have secrets, stay in the guest."""
    fields = {
        "id": ".Id",
        "name": ".Name",
        "image": ".Config.Image",
        "image_id": ".Image",
        "state": ".State.Status",
        "exit_code": ".State.ExitCode",
        "pid": ".State.Pid",
        "network_mode": ".HostConfig.NetworkMode",
        "manifest": '(index . "ImageManifestDescriptor")',
        **{name: f'(or (index .Config.Labels "{label}") "")' for name, label in _LABELS.items()},
    }
    mount = _template({"source": ".Source", "destination": ".Destination", "writable": ".RW"})
    template = _template(fields)[:-1] + ',"mounts":[{{range .Mounts}}' + mount + ",{{end}}null]}"
    return inspect_all("container", template, 224 * 1024)


def images_query() -> Query:
    """Return the query for each :class:`Image` that a container uses."""
    fields = {"id": ".Id", "digests": ".RepoDigests", "architecture": ".Architecture", "variant": '(index . "Variant")'}
    fields["identity"] = '(index . "Identity")'
    return inspect_all("image", _template(fields)[:-1] + f',"labels":{labels.TEMPLATE}}}', 160 * 1024)


def inspect_all(kind: str, template: str, max_output: int) -> Query:
    """Return the query for all objects; one may vanish meanwhile, so only a failure of the list counts."""
    script = """
        kind=$1 template=$2; shift 2
        ids=$("$@" ps --all --quiet 2>&1) || { echo "$ids"; exit 1; }
        [ -n "$ids" ] || exit 0
        [ "$kind" = container ] || ids=$("$@" container inspect --format '{{.Image}}' $ids | sort -u)
        "$@" "$kind" inspect --format "$template" $ids 2>&1 | grep -iv '^error.*no such'; exit 0
    """
    return Query(argv=["sh", "-c", script, "sh", kind, template, *command()], seconds=SECONDS, max_output=max_output)


def _template(fields: dict[str, str]) -> str:
    return "{" + ",".join(f'"{name}":{{{{json {value}}}}}' for name, value in fields.items()) + "}"


def _lines(result: QueryResult) -> list[str]:
    """Return the lines that are not empty. Docker's JSON may hold U+0085, at which ``splitlines`` would split too."""
    return [line for line in result.output.split("\n") if line.strip()]


def records(result: QueryResult, kind: type[T]) -> list[T]:
    """Return the records of a query, one for each line. Raises MachineError if it has failed or is incomplete."""
    lines = [line for line in _lines(result) if not line.startswith("WARNING")]
    if not result.complete:
        raise MachineError("Docker has too many containers to list them.")
    try:
        if result.code == 0:
            return [msgspec.json.decode(line, type=kind) for line in lines]
    except (msgspec.DecodeError, RecursionError):
        pass
    raise MachineError(f"Docker cannot be read: {failure(result)}")


def failure(result: QueryResult) -> str:
    """Return why a command has failed: the last line that it printed beside its records."""
    if result.timed_out:
        return "it did not answer in time."
    lines = [line for line in _lines(result) if not line.startswith("{")]
    return plain(masked_text(lines[-1])).strip()[:300] if lines else f"it ended with exit code {result.code}."
