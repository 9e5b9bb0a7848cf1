"""Pull the new image of a service, and tell whether it may take the place of the one that runs."""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from nanny_ops.machine.procedure import disk_space
from nanny_ops.machine.procedure.applications import docker, labels
from nanny_ops.machine.procedure.applications.discovery import Found
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.patch_scripts.assembled import compact
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import Service
from nanny_ops.protocol.logic.package_list import plain

#: The room that a pull needs, in sizes of the old image: its download, and its files.
ROOM = 1.5
_NO_ROOM = 7
#: The variable by which an official image of a database tells its version, and the part that its data depends on.
_DATABASES = {
    "PG_MAJOR": ("PostgreSQL", r"\d+(?:\.\d+)?"),
    "MYSQL_MAJOR": ("MySQL", r".+"),
    "MARIADB_VERSION": ("MariaDB", r"\d+\.\d+"),
    "MONGO_MAJOR": ("MongoDB", r"\d+\.\d+"),
}
_DETAILS = (
    '{"id":{{json .Id}},"size":{{json .Size}},"created":{{json (or (index . "Created") "")}},'
    '"platform":"{{.Os}}/{{.Architecture}}{{with index . "Variant"}}/{{.}}{{end}}",'
    '"variables":{{json (index .Config "Env")}},"volumes":{{json (index .Config "Volumes")}},'
    f'"labels":{labels.TEMPLATE}}}'
)


@dataclass(frozen=True, kw_only=True)
class Details:
    """What a local image says about itself; ``size`` is in bytes."""

    id: str
    size: int = 0
    created: str = ""
    platform: str = ""
    variables: list[str] | None = None
    volumes: dict[str, Any] | None = None
    labels: dict[str, str] = field(default_factory=dict)

    def version(self, variable: str) -> str:
        """Return the major version of a database; empty if the image has none of that kind."""
        value = dict(text.partition("=")[::2] for text in self.variables or ()).get(variable, "")
        return found[0] if (found := re.search(_DATABASES[variable][1], value)) else ""

    def is_older_than(self, other: "Details") -> bool:
        """Return whether it was built first; a reproducible build has no true date."""
        try:
            mine, theirs = datetime.fromisoformat(self.created), datetime.fromisoformat(other.created)
            return mine.year > 2000 and mine < theirs
        except (ValueError, TypeError):
            return False


@dataclass(frozen=True)
class Pulled:
    """A pulled image; or why there is none, as a key of ``WHY_LEFT`` with details."""

    digest: str = ""
    details: Details = field(default_factory=lambda: Details(id=""))
    why: str = ""
    reason: str = ""


def waiting_tag(image: str) -> str:
    """Return the tag that a pulled image has until the end of the job."""
    repository, _, tag = image.rpartition(":")
    return f"{repository}:{f'nanny-ops-next-{tag}'[:128]}"


def details(target: Target, ids: Iterable[str]) -> dict[str, Details]:
    """Return local images by their IDs. Raises MachineError."""
    query = docker.with_errors(docker.command("image", "inspect", "--format", _DETAILS, *sorted(ids)), 400_000)
    return {item.id: item for item in docker.records(run_queries(target, [query])[0], Details)}


def pull(target: Target, found: Found, service: Service, old: Details, digest: str, seconds: int) -> Pulled:
    """Pull a digest, or without one the newest image of the service's tag. Raises MachineError."""
    wanted = f"{service.image.rpartition(':')[0]}@{digest}" if digest else service.image
    needed = round(ROOM * old.size / 1024) + disk_space.MIN_MIB * 1024
    arguments = [wanted, service.image, waiting_tag(service.image), old.platform, old.id, str(needed), found.root_dir]
    script = compact(Path(__file__).with_suffix(".sh").read_text("ascii"))
    argv = ["sh", "-c", script, "pull", *arguments, *docker.command(config=found.login_for(service.image))]
    (result,) = run_queries(target, [Query(argv=argv, seconds=seconds)])
    words = result.output.split()
    if result.code == _NO_ROOM and words and words[0].isdigit():
        room = f"{int(words[0]) // 1024} MiB are free for images, and about {needed // 1024} MiB are needed."
        return Pulled(why="no_room", reason=room)
    if result.code != 0 or len(words) != 2 or not all(map(image_name.DIGEST.fullmatch, words)):
        reason = docker.failure(result)
        return Pulled(why="no_room" if "no space left" in reason else "not_pulled", reason=reason)
    return Pulled(words[0], old if words[1] == old.id else details(target, [words[1]])[words[1]])


def new_major_version(old: Details, new: Details) -> str:
    """Return a sentence if the new image has a version of a database that cannot simply take over the data."""
    for variable, (product, _part) in _DATABASES.items():
        if (was := old.version(variable)) and (now := new.version(variable)) and was != now:
            advice = "Upgrade its data yourself, or name the version in the image's tag."
            return f"{plain(f'{product} would go from {was} to {now}.')[:200]} {advice}"
    return ""


def lost_volumes(old: Details, new: Details) -> str:
    """Return a warning if the new image keeps its data elsewhere; it may then start empty, and healthy."""
    if not (gone := sorted(set(old.volumes or ()) - set(new.volumes or ()))):
        return ""
    return plain(f"The new image no longer has the volume {', '.join(gone)[:300]}; check that it has found its data.")
