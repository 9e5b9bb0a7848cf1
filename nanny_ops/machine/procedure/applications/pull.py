"""Pull the new image of a service, and tell whether it may take the place of the one that runs."""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path
from typing import Any

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure import disk_space
from nanny_ops.machine.procedure.applications import docker, labels
from nanny_ops.machine.procedure.applications.discovery import Found
from nanny_ops.machine.procedure.applications.docker import Engine
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.patch_scripts.assembled import compact
from nanny_ops.protocol import image_name
from nanny_ops.protocol.application import Service
from nanny_ops.protocol.logic.package_list import plain

#: The room that a pull needs, in sizes of the old image. The classic store counts its files, to which the download
#: comes for a while. The containerd store keeps both and lists their sum, to which only growth is added.
CLASSIC_ROOM, CONTAINERD_ROOM = 1.5, 1.2
#: What an image is taken to occupy in the containerd store if that does not list it, in sizes of its download.
UNPACKED = 4
_UNITS = {"": 1, "k": 10**3, "M": 10**6, "G": 10**9, "T": 10**12}
#: All that a container gets from its image.
_CONTENT = '{{json .RootFS}} {{json .Config}} {{json (index . "Created")}} {{.Os}}/{{.Architecture}}'
_UNKNOWN = re.compile(r"not found$|manifest unknown", re.MULTILINE)
_NO_ROOM, _STOPPED = 7, 8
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
    """What a local image says about itself; ``size`` is in bytes, compressed with the containerd store."""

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
    #: Whether the registry has answered that it has no such image.
    is_unknown: bool = False
    #: The bytes that were lacking to begin; 0 for a pull that has begun.
    shortage: int = 0


def waiting_tag(image: str, purpose: str = "next") -> str:
    """Return the tag that a pulled image has until the end of the job."""
    repository, _, tag = image.rpartition(":")
    return f"{repository}:{f'nanny-ops-{purpose}-{tag}'[:128]}"


def details(target: Target, ids: Iterable[str]) -> dict[str, Details]:
    """Return local images by their IDs. Raises MachineError."""
    query = docker.with_errors(docker.command("image", "inspect", "--format", _DETAILS, *sorted(ids)), 400_000)
    return {item.id: item for item in docker.records(run_queries(target, [query])[0], Details)}


def listed_sizes(target: Target, name_format: str) -> dict[str, float]:
    """Return the bytes of the images that Docker lists, each with the layers that it shares."""
    listing = docker.command("image", "ls", "--all", "--no-trunc", "--format", name_format + " {{.Size}}")
    (result,) = run_queries(target, [Query(argv=listing, seconds=4 * docker.SECONDS, max_output=400_000)])
    sizes = re.findall(r"^(\S+) (\d+(?:\.\d+)?) ?([kMGT]?)B$", result.output, re.MULTILINE)
    return {key: float(number) * _UNITS[unit] for key, number, unit in sizes}


def rooms(target: Target, engine: Engine, images: Mapping[str, Details]) -> dict[str, int]:
    """Return for each image the bytes that the pull of its successor is expected to take."""
    if not engine.uses_containerd_store:
        return {key: round(CLASSIC_ROOM * image.size) for key, image in images.items()}
    listed = listed_sizes(target, "{{.ID}}")
    return {key: round(CONTAINERD_ROOM * (listed.get(key) or UNPACKED * image.size)) for key, image in images.items()}


def is_same(target: Target, engine: Engine, one: str, other: str) -> bool:
    """Return whether two IDs name the same image for this platform. Raises MachineError.

    With the containerd store the ID is the digest of the index, which changes with the image of any platform.
    """
    if one == other or not engine.uses_containerd_store:
        return one == other
    query = docker.with_errors(docker.command("image", "inspect", "--format", _CONTENT, one, other), 400_000)
    (result,) = run_queries(target, [query])
    contents = [line for line in result.output.splitlines() if line.startswith("{")]
    if result.code != 0 or not result.complete or len(contents) != 2:
        raise MachineError(f"Docker cannot compare the images: {docker.failure(result)}")
    return contents[0] == contents[1]


@dataclass(frozen=True, kw_only=True)
class Request:
    """What to pull for a service: a digest, or without one the newest image of its tag."""

    service: Service
    old: Details
    digest: str
    #: The tag that it gets, and the bytes that must be free beside the reserve of every patch.
    tag: str
    room: int = 0

    @property
    def tags(self) -> list[str]:
        """Return the tags that the pull may leave behind: its own, and the one that keeps the old image meanwhile."""
        return [self.tag, waiting_tag(self.service.image, "old")]


def pull(target: Target, found: Found, request: Request, seconds: int) -> Pulled:
    """Pull an image, and stop when only half of the reserve is left. Raises MachineError."""
    image, old, reserve = request.service.image, request.old, disk_space.MIN_MIB * 1024
    wanted = f"{image.rpartition(':')[0]}@{request.digest}" if request.digest else image
    needed = request.room // 1024 + reserve
    arguments = [wanted, image, *request.tags, old.platform, old.id, str(needed), str(reserve // 2), found.root_dir]
    script = compact(Path(__file__).with_suffix(".sh").read_text("ascii"))
    argv = ["sh", "-c", script, "pull", *arguments, *docker.command(config=found.login_for(image))]
    (result,) = run_queries(target, [Query(argv=argv, seconds=seconds)])
    words = result.output.split()
    if result.code == _NO_ROOM and words and words[0].isdigit():
        room = f"{int(words[0]) // 1024} MiB are free for images, and about {needed // 1024} MiB are needed."
        return Pulled(why="no_room", reason=room, shortage=(needed - int(words[0])) * 1024)
    if result.code == _STOPPED:
        return Pulled(why="no_room", reason=f"The pull was stopped when less than {reserve // 2048} MiB were free.")
    if result.code != 0 or len(words) != 2 or not all(map(image_name.DIGEST.fullmatch, words)):
        why = "no_room" if "no space left" in result.output else "not_pulled"
        return Pulled(why=why, reason=docker.failure(result), is_unknown=bool(_UNKNOWN.search(result.output)))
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
