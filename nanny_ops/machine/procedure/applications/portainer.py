"""Find the files of Portainer's stacks, so that the guest's own Compose can update them like other projects.

Portainer runs Compose inside its container, so the labels name paths that the guest lacks. Translating those paths
would move each relative bind mount, and so empty it. Compose gets Portainer's view of the files instead.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path, PurePosixPath

from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.applications.docker import Container
from nanny_ops.machine.procedure.applications.files import Files, split
from nanny_ops.machine.procedure.target_query import MAX_OUTPUT, Query, QueryResult, run_queries
from nanny_ops.machine.targets.target import STANDARD_PATH, Target
from nanny_ops.patch_scripts.assembled import compact

#: A stack's folder has its number. The files may lie deeper: in a Git repository, or in a folder for each version.
_STACK_FOLDER = re.compile(r"/data/compose/\d+(?=/|$)")
#: Some releases of Portainer name no file in the labels. Its editor saves under the first name.
_USUAL_FILES = ("docker-compose.yml", "docker-compose.yaml", "compose.yaml", "compose.yml")
#: Portainer writes the variables of a stack into this file, after those of the repository's ``.env``.
_VARIABLES = "stack.env"
#: The folders of the guest that Docker's client needs.
_SYSTEM = ("bin", "dev", "etc", "lib", "lib64", "proc", "root", "run", "sbin", "usr", "var")
_EXISTING = 'for path; do [ ! -f "$path" ] || printf "%s\\n" "$path"; done'


def has_started(container: Container) -> bool:
    """Return whether a container belongs to a stack of Portainer."""
    return any(_STACK_FOLDER.match(path) for path in (container.directory, container.files))


def files_of(target: Target, stacks: Sequence[Files], everything: Sequence[Container]) -> list[Files]:
    """Divide stacks by the files that have started their containers; one whose files are out of reach is left."""
    servers = [item for item in everything if item.portainer_server]
    if not (stacks and servers):
        return [_left(stack, "Its files are in a Portainer that is not in this guest.") for stack in stacks]
    view = _view(max(servers, key=lambda item: item.is_running))  # and not a stopped predecessor
    results = run_queries(target, [_existing_files(stack, view) for stack in stacks])
    return [part for stack, result in zip(stacks, results, strict=True) for part in _parts(stack, view, result)]


def _existing_files(stack: Files, view: list[str]) -> Query:
    paths = {path for item in stack.containers for path in (*_compose_files(item), *_variable_files(item))}
    size = sum(len(path.encode()) + 1 for path in paths) + MAX_OUTPUT  # the smaller, the more fit into one call
    return docker.with_errors([*view, "sh", "-c", _EXISTING, "sh", *sorted(paths)], size)


def _parts(stack: Files, view: list[str], result: QueryResult) -> list[Files]:
    if result.code != 0 or not result.complete:
        return [_left(stack, f"Portainer's files cannot be read: {docker.failure(result)}")]
    existing = set(result.output.splitlines())
    located = [_located(item, existing) for item in stack.containers]
    known = next((item for item in located if item.files), None)
    if known is None:
        return [_left(stack, "The Portainer in this guest has no files of this stack.")]
    # A container that an edit did not change still names the folder of an earlier version, which may be gone.
    containers = [
        item if item.files else replace(item, directory=known.directory, files=known.files, env_files=known.env_files)
        for item in located
    ]
    return [replace(files, portainer_view=view) for files in split(stack.name, containers)]


def _left(stack: Files, reason: str) -> Files:
    stack.leave("portainer", reason)
    return stack


def _view(server: Container) -> list[str]:
    """Return the words before a program that is to see the folders of Portainer's container."""
    mounts = []
    for mount in sorted(filter(None, server.mounts), key=lambda mount: mount.destination):
        if mount.destination.strip("/").partition("/")[0] not in ("", *_SYSTEM):
            mounts += [mount.source, mount.destination]
    script = compact(Path(__file__).with_suffix(".sh").read_text("ascii"))
    return ["env", f"PATH={STANDARD_PATH}", "unshare", "-m", "sh", "-c", script, "sh", " ".join(_SYSTEM), *mounts, "--"]


def _compose_files(container: Container) -> list[str]:
    """Return the paths at which the first Compose file of a container may be."""
    if container.files:
        return container.files.split(",")[:1]
    return [f"{container.directory}/{name}" for name in _USUAL_FILES]


def _variable_files(container: Container) -> Iterator[str]:
    """Yield the paths at which the variables may be, the outermost first: a repository may have such a file too."""
    directory = PurePosixPath(container.directory)
    for folder in (*reversed(directory.parents), directory):
        if _STACK_FOLDER.match(str(folder)):
            yield str(folder / _VARIABLES)


def _located(container: Container, existing: set[str]) -> Container:
    """Return a container with the labels that Compose's command would have given it; without files if they are gone."""
    first_file = next((path for path in _compose_files(container) if path in existing), None)
    if first_file is None:
        return replace(container, files="")
    variables = next((path for path in _variable_files(container) if path in existing), "")
    return replace(container, files=container.files or first_file, env_files=variables)
