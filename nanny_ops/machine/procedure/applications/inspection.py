"""Read from Docker how containers are set up, and how they are tied to each other."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target

#: Containers in one query, and the bytes for their answers.
_AT_ONCE, _MAX_OUTPUT = 12, 400 * 1024
_INSPECTED = (
    '{"id":{{json .Id}},"name":{{json .Name}},"image_id":{{json .Image}},"config":{{json .Config}},'
    '"host":{{json .HostConfig}},"mounts":{{json .Mounts}},"networks":{{json .NetworkSettings.Networks}}}'
)
_WHAT_EXISTS = """exec "$@" 2>&1 | grep -iv '^error.*no such'; exit 0"""
_IMAGE = '{"id":{{json .Id}},"config":{{json .Config}}}'
_LABELS = {"project": "project", "service": "service", "number": "container-number", "oneoff": "oneoff"}
_MEMBER = (
    '{"id":{{json .Id}},"name":{{json (slice .Name 1)}},"state":{{json .State.Status}},"pid":{{json .State.Pid}},'
    '"started":{{json .State.StartedAt}},"links":{{json .HostConfig.Links}},'
    '"modes":[{{with .HostConfig}}{{json .PidMode}},{{json .NetworkMode}},{{json .IpcMode}}{{end}}],'
    '"depends_on":{{json (or (index .Config.Labels "com.docker.compose.depends_on") "")}},'
    + "".join(
        f'"{name}":{{{{json (or (index .Config.Labels "{docker.COMPOSE_LABEL}{label}") "")}}}},'
        for name, label in _LABELS.items()
    )
    + '"endpoints":[{{range $name, $it := .NetworkSettings.Networks}}{"network":{{json $name}},'
    '"addresses":[{{json .IPAddress}},{{json .GlobalIPv6Address}}],"aliases":{{json .Aliases}}},{{end}}null]}'
)


@dataclass(frozen=True, kw_only=True, repr=False)
class Inspected:
    """The parts of ``docker inspect`` with the settings of a container. They have secrets, and are not stored."""

    id: str
    name: str = ""
    image_id: str = ""
    config: dict[str, Any] | None = None
    host: dict[str, Any] = field(default_factory=dict)
    mounts: list[dict[str, Any]] | None = None
    networks: dict[str, dict[str, Any]] | None = None
    #: The ``config`` of its image. On the containerd store a pull can remove an image in use; then this is its own.
    defaults: dict[str, Any] = field(default_factory=dict)
    has_image: bool = True


@dataclass(frozen=True, kw_only=True)
class Endpoint:
    """The place of a container in a network; the addresses of IPv4 and IPv6 are empty while it has none."""

    network: str
    addresses: list[str]
    aliases: list[str] | None = None


@dataclass(frozen=True, kw_only=True)
class Member:
    """A container among the others of its engine, whatever has started it."""

    id: str
    name: str
    state: str
    pid: int = 0
    started: str = ""
    #: The modes of its processes, its network and its IPC.
    modes: list[str] = field(default_factory=list)
    links: list[str] | None = None
    endpoints: list[Endpoint | None] = field(default_factory=list)
    project: str = ""
    service: str = ""
    number: str = ""
    oneoff: str = ""
    depends_on: str = ""

    @property
    def is_up(self) -> bool:
        """Return whether it has processes, or is between two of its own restarts."""
        return self.state in ("running", "restarting", "paused")

    def is_called(self, reference: str) -> bool:
        """Return whether Docker finds it by this name or ID."""
        return reference.lstrip("/") == self.name or (len(reference) >= 12 and self.id.startswith(reference))

    def shares(self, other: "Member") -> str:
        """Return the first of ``processes``, ``network`` and ``IPC`` that it has of another container; else empty."""
        for kind, mode in zip(("processes", "network", "IPC"), self.modes, strict=False):
            if mode.startswith("container:") and other.is_called(mode.removeprefix("container:")):
                return kind
        return ""

    def network_owner(self, members: Sequence["Member"]) -> "Member":
        """Return the container whose network it shares, or itself."""
        modes = [mode.removeprefix("container:") for mode in self.modes[1:2] if mode.startswith("container:")]
        return next((other for mode in modes for other in members if other.is_called(mode)), self)

    def is_bound_to(self, other: "Member") -> bool:
        """Return whether it breaks when the other is removed: by a namespace, or a link on the default bridge."""
        linked = [text.partition(":")[0] for text in self.links or () if text.startswith("/")]
        return bool(self.shares(other)) or any(map(other.is_called, linked))


def members(target: Target) -> list[Member]:
    """Return all containers. Raises MachineError."""
    return docker.records(run_queries(target, [docker.inspect_all("container", _MEMBER, _MAX_OUTPUT)])[0], Member)


def containers(target: Target, ids: Iterable[str]) -> dict[str, Inspected]:
    """Return some containers by their IDs. Raises MachineError, also if one is gone."""
    wanted = sorted(set(ids))
    found = _inspect(target, "container", _INSPECTED, wanted)
    if found.keys() != set(wanted):
        raise MachineError("Docker cannot be read: a container has just been removed.")
    images = _inspect(target, "image", _IMAGE, sorted({item.image_id for item in found.values()}))
    return {
        key: replace(item, defaults=images.get(item.image_id, item).config or {}, has_image=item.image_id in images)
        for key, item in found.items()
    }


def _inspect(target: Target, kind: str, template: str, ids: Sequence[str]) -> dict[str, Inspected]:
    """Return those of the objects that exist; any other error of Docker is no record. Raises MachineError."""
    call = ["sh", "-c", _WHAT_EXISTS, "sh", *docker.command(kind, "inspect", "--format", template)]
    queries = [
        Query(argv=[*call, *ids[at : at + _AT_ONCE]], seconds=docker.SECONDS, max_output=_MAX_OUTPUT)
        for at in range(0, len(ids), _AT_ONCE)
    ]
    return {item.id: item for result in run_queries(target, queries) for item in docker.records(result, Inspected)}
