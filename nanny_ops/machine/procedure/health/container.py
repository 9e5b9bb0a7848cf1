"""How the containers of a target's Docker engine are doing, read from the rows of ``containers.sh``."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime

from nanny_ops.machine.procedure.health.unit import Unit, number

#: Before the name of a container. Compose keeps that name when it recreates one.
CONTAINER = "container:"
#: The packages of the engine and its runtimes.
ENGINE = re.compile(r"(docker(\.io|-ce|-engine)?|moby-(engine|containerd|runc)|containerd(\.io)?|runc|crun)(:\w+)?")
#: Seconds between two runs of a healthcheck above which its first result is not waited for.
RARE_CHECK = 600
_FIELDS = (
    "ticks listens id name status pid exit started ended health restarts image policy removes network interval kind"
)
_FIELDS += " published error"
#: The states of Docker, as those of systemd.
_STATES = {"running": ("active", "running"), "restarting": ("activating", "auto-restart")}


@dataclass(frozen=True, kw_only=True)
class Container(Unit):
    """A container; ``result`` is success unless it has ended with an error, also if it runs again."""

    id: str
    #: The beginning of its image's ID.
    image_id: str
    #: Docker's own word for its state, and why it could not be started.
    state: str
    error: str = ""
    #: healthy, unhealthy or starting; empty without a healthcheck.
    health: str = ""
    #: Whether Docker removes it at its end.
    is_transient: bool = False
    #: Whether Swarm replaces it by itself.
    is_task: bool = False
    #: The TCP ports on which it listens in its own network, and for each published port, such as ``tcp/80``, its own.
    listens: frozenset[int] = frozenset()
    published: tuple[tuple[str, int], ...] = ()

    @property
    def serves(self) -> bool:
        """Return whether it is a service and no job, by its restart policy, its healthcheck or its ports."""
        return self.at_boot or bool(self.health or self.listens or self.published)

    def status(self) -> str:
        """Return its state in the words of Docker."""
        words = [self.state, self.health, "" if self.is_up else f"exit code {self.exit_status}"]
        return ", ".join(filter(None, [*words, f"{self.restarts} automatic restarts", self.error]))


@dataclass(frozen=True)
class Engine:
    """The process of a running engine; ``started`` is None if it gave no answer."""

    pid: int
    started: int | None


def parse(rows: Iterable[str], exits: Mapping[str, str]) -> dict[str, Container]:
    """Return the containers by name, except those of ``compose run``; ``exits`` has the last exit code of each ID."""
    names = _FIELDS.split()
    split = (row.split("|", len(names) - 1) for row in rows)
    values = (dict(zip(names, fields, strict=True)) for fields in split if len(fields) == len(names))
    found = [_container(row, exits.get(row["id"], "")) for row in values if row["kind"] != "oneoff"]
    return {one.name: one for one in sorted(found, key=lambda one: (one.is_up, one.started))}


def without_error(row: str) -> str:
    """Return the row of a container without its last field, in which Docker says why it could not be started."""
    count = len(_FIELDS.split())
    fields = row.split("|", count - 1)
    return "|".join([*fields[: count - 1], ""])


def _container(row: dict[str, str], last_exit: str) -> Container:
    name, restarts, code = row["name"].lstrip("/"), number(row["restarts"]), number(row["exit"])
    if row["kind"] == "swarm":  # each task of a service has another ID at the end of its name
        name = name.rpartition(".")[0]
    active, sub = _STATES.get(row["status"], ("failed", "failed") if code else ("inactive", "dead"))
    is_rare = row["health"] == "starting" and number(row["interval"]) > RARE_CHECK * 1e9
    ports = {int(port, 16) for port in re.findall(r"\b[0-9A-F]{4}\b", row["listens"])}
    published = re.findall(r"(\d{1,5}):(\d{1,5})/(tcp|udp)", row["published"])
    return Container(
        name=CONTAINER + name[:180],
        active=active,
        sub=sub,
        result="exit-code" if code or (restarts and last_exit != "0") else "success",
        restarts=restarts,
        pid=number(row["pid"]),
        started=_time(row["started"]),
        ended=_time(row["ended"]),
        exit_status=code,
        cpu_seconds=number(row["ticks"]) / 100,
        at_boot=row["policy"] in ("always", "unless-stopped") or row["kind"] == "swarm",
        id=row["id"],
        image_id=row["image"],
        state=row["status"],
        error=row["error"].strip('"').replace('\\"', '"'),
        health="" if is_rare or sub != "running" else row["health"],
        is_transient=row["removes"] == "true",
        is_task=row["kind"] == "swarm",
        listens=frozenset(port for port in ports if not 32768 <= port <= 60999),  # those are chosen by chance
        published=tuple((f"{protocol}/{outer}", int(inner)) for outer, inner, protocol in published),
    )


def _time(text: str) -> float:
    try:
        return max(0.0, datetime.fromisoformat(text).replace(tzinfo=UTC).timestamp())
    except ValueError:
        return 0
