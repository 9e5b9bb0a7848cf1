"""What Compose files say about their services, as ``docker compose config`` has resolved it."""

from dataclasses import dataclass, field
from typing import Any

import msgspec

from nanny_ops.errors import MachineError

#: Conditions of ``depends_on``.
JOB, HEALTHY = "service_completed_successfully", "service_healthy"


@dataclass(frozen=True)
class Dependency:
    """An entry of ``depends_on``."""

    condition: str = ""
    restart: bool = False


@dataclass(frozen=True)
class Deployment:
    """The section ``deploy``."""

    replicas: int = 1


@dataclass(frozen=True)
class Definition:
    """How a service is tied to others; it has none of the service's values, which may be secrets."""

    profiles: list[str] = field(default_factory=list)
    depends_on: dict[str, Dependency] = field(default_factory=dict)
    network_mode: str = ""
    pid: str = ""
    ipc: str = ""
    volumes_from: list[str] = field(default_factory=list)
    scale: int | None = None
    deploy: Deployment = field(default_factory=Deployment)

    @property
    def replicas(self) -> int:
        """Return how many containers it is to have."""
        return self.deploy.replicas if self.scale is None else self.scale

    def shares(self, kind: str) -> set[str]:
        """Return the names of the kind ``service`` or ``container`` whose network, processes or IPC it shares."""
        modes = (mode.partition(":") for mode in (self.network_mode, self.pid, self.ipc))
        return {name for prefix, _, name in modes if prefix == kind}

    @property
    def refers_to(self) -> set[str]:
        """Return the services whose containers Compose names by their IDs in its container, and in its hash."""
        lenders = {text.partition(":")[0] for text in self.volumes_from if not text.startswith("container:")}
        return self.shares("service") | lenders


@dataclass(frozen=True, repr=False)
class Config:
    """The resolved files. They have secrets, so they are neither stored nor shown."""

    services: dict[str, dict[str, Any]] = field(default_factory=dict)
    networks: dict[str, dict[str, Any]] = field(default_factory=dict)
    volumes: dict[str, dict[str, Any]] = field(default_factory=dict)
    secrets: dict[str, dict[str, Any]] = field(default_factory=dict)
    configs: dict[str, dict[str, Any]] = field(default_factory=dict)

    @classmethod
    def parse(cls, text: str) -> "Config":
        """Read the output of ``config --format=json``, in which each dollar sign is doubled. Raises MachineError."""
        try:
            config = msgspec.json.decode(text.replace("$$", "$"), type=cls)
            config.definitions()
        except (msgspec.DecodeError, msgspec.ValidationError, RecursionError) as error:
            raise MachineError("Its configuration has an unknown form.") from error
        return config

    def definitions(self) -> dict[str, Definition]:
        """Return the services by name."""
        return msgspec.convert(self.services, dict[str, Definition])
