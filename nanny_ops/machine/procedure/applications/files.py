"""The Compose files of a project: how to call Compose with them, and whether they are what runs.

No label has the shell's variables, the profiles or the scale of the first ``up``. Profiles and scale are read from what
runs, and Compose says what it would recreate. Where its hash proves nothing, the settings themselves are compared.
"""

import re
import shlex
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import docker, inspection, settings
from nanny_ops.machine.procedure.applications.definition import JOB, Config, Definition
from nanny_ops.machine.procedure.applications.docker import Container
from nanny_ops.machine.procedure.target_query import Query, QueryResult, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.text.plural import first_of

_MISSING = 65
#: Compose writes warnings beside its result, so its errors are asked for only after a failure. The lines after a
#: complaint about an interpolation have the value, which may be a password.
_CONFIG = f"""
    files=$1; shift
    IFS=,; set -f
    for file in $files; do [ -e "$file" ] || {{ echo "$file"; exit {_MISSING}; }}; done
    config=$("$@" 2>/dev/null) ||
        {{ "$@" 2>&1 >/dev/null | sed '/invalid interpolation format/q' | tail -n 3; exit 1; }}
    printf '%s\\n' "$config" | sed 's/^ *//'
"""
_MAX_CONFIG = 220 * 1024
_CHANGE = re.compile(r"Container (\S+)\s+(?:Recreate|Creating|Stopping|Removing)\b")
_NEW_NETWORK = re.compile(r"Network (\S+)\s+Remov")
#: The options with which ``up`` neither builds nor pulls, whatever the files say.
UP = ("up", "--detach", "--no-build", "--pull=never")


@dataclass(eq=False)
class Files:
    """The containers of a project that the same files have started; :func:`examine` fills in the other fields."""

    name: str
    containers: list[Container]
    #: For a stack of Portainer, the words before a program that is to find the files.
    portainer_view: list[str] = field(default_factory=list, repr=False)
    config: Config = field(default_factory=Config, repr=False)
    definitions: dict[str, Definition] = field(default_factory=dict)
    profiles: list[str] = field(default_factory=list)
    #: What ``docker compose version`` has said.
    compose_version: str = ""
    #: A key of ``WHY_LEFT`` if Compose cannot work with the files, with details.
    why: str = ""
    reason: str = ""

    @property
    def labelled(self) -> Container:
        """Return the container whose labels count: each has those of the ``up`` that created it."""
        return max(self.containers, key=_rank)

    @property
    def running(self) -> list[str]:
        """Return the services that run."""
        return sorted({item.service for item in self.containers if item.is_running})

    @property
    def advice(self) -> str:
        """Return how the admin makes the containers agree with their files."""
        if self.portainer_view:
            return "Update the stack in Portainer; the variables that it uses belong in the stack."
        return "Run 'docker compose up -d' there; variables of your shell belong in the file .env."

    @property
    def advice_to_keep(self) -> str:
        """Return how the admin keeps a setting that a container has, and its files lack."""
        if self.portainer_view:
            return "Put that into the stack, and redeploy the stack in Portainer."
        return "Put that into the files or .env, and run 'docker compose up -d --force-recreate' there."

    def of(self, services: Collection[str]) -> list[Container]:
        """Return the containers of some services."""
        return [item for item in self.containers if item.service in services]

    def needed_by(self, services: Iterable[str]) -> set[str]:
        """Return these services and what must run before them, also a job that must end well, such as a migration.

        A service that was stopped on purpose is needed by none.
        """
        found, present, running = set(services), {item.service for item in self.containers}, self.running
        waiting = list(found)
        while waiting:
            for name, tie in self.definitions.get(waiting.pop(), Definition()).depends_on.items():
                is_job = tie.condition == JOB and name in present
                if name not in found and name in self.definitions and (name in running or is_job):
                    found.add(name)
                    waiting.append(name)
        return found

    @property
    def active(self) -> set[str]:
        """Return the services that run, and the jobs that ``up`` runs before them."""
        return self.needed_by(self.running)

    def compose(self) -> list[str]:
        """Return the call of Compose with the project's name, folder, files and profiles."""
        labelled = self.labelled
        arguments = [f"--file={path}" for path in labelled.files.split(",")]
        arguments += [f"--env-file={path}" for path in labelled.env_files.split(",") if path]
        return [*self.without_files(), *arguments]

    def without_files(self) -> list[str]:
        """Return that call without its files."""
        directory = self.labelled.directory
        environment = [*self._shell_variables(), "COMPOSE_REMOVE_ORPHANS=false"]  # they may run from other files
        arguments = ["--ansi=never", f"--project-name={self.name}", f"--project-directory={directory}"]
        arguments += [f"--profile={name}" for name in self.profiles]
        numbered = [item for item in self.containers if re.search(r"[-_]\d+$", item.name)]
        if numbered and all(item.name.startswith(f"/{self.name}_{item.service}_") for item in numbered):
            arguments.append("--compatibility")
        return [*self.portainer_view, *docker.command("compose", *arguments, environment=environment)]

    def _shell_variables(self) -> list[str]:
        """Return the values that "$PWD" and "~" had for whoever started the project."""
        if self.portainer_view:  # it has no shell
            return ["PWD="]
        directory = self.labelled.directory
        sources = [mount.source for item in self.containers for mount in item.mounts if mount]
        homes = [found[0] for path in (directory, *sources) if (found := re.match(r"/home/[^/]+", path))]
        if homes and not any(source.startswith("/root/") for source in sources):
            return [f"PWD={directory}", f"HOME={homes[0]}"]
        return [f"PWD={directory}"]

    def naming(self, services: Collection[str]) -> list[str]:
        """Return the last arguments of an ``up`` for these services, each with as many containers as it has."""
        scales = [f"--scale={name}={len(self.of([name]))}" for name in sorted(services) if self.is_scaled(name)]
        return [*scales, "--", *sorted(services)]

    def is_scaled(self, service: str) -> bool:
        """Return whether a service has another number of containers than the files give it."""
        return len(self.of([service])) != self.definitions[service].replicas

    def leave(self, why: str, reason: str) -> None:
        """Record why Compose cannot work with the files."""
        self.why, self.reason = why, plain(reason)[:1024]


def split(name: str, containers: Sequence[Container]) -> list[Files]:
    """Divide the containers of a project by the files that have started them.

    Several files of one folder, and folders of one name, make one project. A container from before an override file was
    added keeps its shorter list of files, and belongs to the longer one.
    """
    found: list[Files] = []
    for item in sorted(containers, key=_rank, reverse=True):
        if same := next((files for files in found if _is_within(item, files.labelled)), None):
            same.containers.append(item)
        else:
            found.append(Files(name, [item]))
    return found


def _rank(item: Container) -> tuple[bool, int, int]:
    return item.is_running, item.files.count(","), len(item.env_files)


def _is_within(item: Container, other: Container) -> bool:
    has_its_files = set(item.files.split(",")) <= set(other.files.split(","))
    return item.directory == other.directory and has_its_files and item.env_files in ("", other.env_files)


def examine(target: Target, everything: Sequence[Files], compose_version: str) -> None:
    """Read the files, and find out whether they are what runs."""
    for files, result in zip(everything, run_queries(target, [*map(_config_query, everything)]), strict=True):
        files.compose_version = compose_version.strip()
        _read(target, files, result)
    readable = [files for files in everything if not files.why]
    for files, result in zip(readable, run_queries(target, [*map(_dry_run_query, readable)]), strict=True):
        if result.code != 0 or not result.complete:
            files.leave("files_unread", _without_values(docker.failure(result)))
        elif network := _NEW_NETWORK.search(result.output):
            files.leave("files_differ", f"Compose would recreate the network {network[1][:255]}. {files.advice}")
        elif changed := set(_CHANGE.findall(result.output)):
            try:
                _compare(target, files, changed)
            except MachineError as error:
                files.leave("files_unread", error.message)


def _config_query(files: Files, *options: str) -> Query:
    """Name the services, which enables their profiles; other profiles may have the same names, or lack a file."""
    call = [*files.compose(), "config", "--format=json", *(options or ["--", *files.running])]
    in_the_guest = "" if files.portainer_view else files.labelled.files
    argv = ["sh", "-c", _CONFIG, "sh", in_the_guest, *call]
    return Query(argv=argv, seconds=docker.SECONDS, max_output=_MAX_CONFIG)


def _dry_run_query(files: Files) -> Query:
    up = ["--dry-run", *UP, "--no-start", "--no-deps", *files.naming(files.active)]
    return docker.with_errors([*files.compose(), *up], 32 * 1024)


def _read(target: Target, files: Files, result: QueryResult) -> None:
    if result.code == 1:  # a service may depend on one whose profile only the command line has enabled
        files.profiles = ["*"]
        (model,) = run_queries(target, [_config_query(files, "--no-interpolate", "--no-consistency")])
        if (known := _profiles_in(model)) is not None:
            files.profiles = _profiles_for(known, files)
        (result,) = run_queries(target, [_config_query(files)])
    if result.code == _MISSING:
        files.leave("files_missing", f"{docker.failure(result)} does not exist.")
    elif gone := re.search(r"^no such service: (\S+)", result.output, re.MULTILINE):
        files.leave("files_differ", f"They lack {gone[1]}.")
    elif not result.complete:
        files.leave("files_unread", "Its configuration is too long.")
    elif result.code != 0:
        files.leave("files_unread", _without_values(docker.failure(result)))
    else:
        try:
            files.config = Config.parse(result.output)
        except MachineError as error:
            files.leave("files_unread", error.message)
        files.definitions = files.config.definitions()
        known = {name: item.profiles for name, item in files.definitions.items()}
        if not files.why and (lacking := sorted(set(files.running) - known.keys())):
            files.leave("files_differ", f"They lack {first_of(lacking, 3)}.")
        files.profiles = files.profiles or _profiles_for(known, files)


def _profiles_in(model: QueryResult) -> dict[str, list[str]] | None:
    try:
        return {name: item.profiles for name, item in Config.parse(model.output).definitions().items()}
    except MachineError:
        return None


def _profiles_for(profiles: Mapping[str, Sequence[str]], files: Files) -> list[str]:
    """Return few profiles that enable what runs and what that depends on, and as few other services as can be."""
    present = {item.service for item in files.containers}
    used = files.of(files.running)
    wanted = {item.service for item in used} | {name for item in used for name in _depends_on(item)}
    wanted |= files.definitions.keys()
    chosen: list[str] = []
    for name in sorted(wanted & profiles.keys(), key=lambda name: (len(profiles[name]), name)):
        if profiles[name] and not set(chosen).intersection(profiles[name]):
            absent = [one for other, its in profiles.items() if other not in present for one in its]
            chosen.append(min(profiles[name], key=absent.count))
    return chosen


def _depends_on(item: Container) -> set[str]:
    return {part.partition(":")[0] for part in item.depends_on.split(",") if part}


def _compare(target: Target, files: Files, changed: set[str]) -> None:
    """Tell edited files from the other reasons for which ``up`` recreates, such as a moved tag. Raises MachineError."""
    active = files.of(files.active)
    touched = [item for item in active if item.name.lstrip("/") in changed]
    if len(touched) < len(changed):  # Compose calls a container by another name than Docker, or creates one
        touched = active
    results = run_queries(target, _hash_queries(files))
    hashes = {tuple(line.split()) for result in results for line in result.output.splitlines()}
    if not (doubtful := [item for item in touched if (item.service, item.config_hash) not in hashes]):
        return
    inspected = inspection.containers(target, [item.id for item in doubtful])
    differing = []
    for item in doubtful:
        names = settings.against_files(inspected[item.id], files.config, item.service)
        names += settings.unmet(files.config.services[item.service], inspected[item.id])
        if names or _is_comparable(files, item):
            differing.append(item.name.lstrip("/") + (f" ({first_of(names, 3)})" if names else ""))
    if differing:
        files.leave("files_differ", f"Compose would recreate {first_of(differing, 3)}."[:900] + f" {files.advice}")


def _hash_queries(files: Files) -> list[Query]:
    """Before Compose 5, ``config --hash`` ignores ``env_file``; so it is also run on the resolved configuration."""
    services = sorted(files.active)
    wanted = f"--hash={','.join(services)}"
    resolved = shlex.join([*files.compose(), "config", "--", *services])
    script = f"{resolved} | {shlex.join([*files.without_files(), '--file=-', 'config', wanted])}"
    return [
        docker.with_errors(argv, 32 * 1024) for argv in ([*files.compose(), "config", wanted], ["sh", "-c", script])
    ]


def _is_comparable(files: Files, item: Container) -> bool:
    """Return whether another hash than that of a container proves that the files have changed.

    The hash depends on the version of Compose, on the IDs of other containers, and in old versions on the dependencies
    that ``up`` was told to look at.
    """
    definition = files.definitions[item.service]
    is_same_version = _release(item.compose_version) == _release(files.compose_version) != ""
    return is_same_version and not definition.refers_to and _depends_on(item) == definition.depends_on.keys()


def _release(text: str) -> str:
    """Return the number of a version; some builds of Compose have none."""
    return found[0] if (found := re.search(r"\d+\.\d+\.\d+", text)) else ""


def _without_values(text: str) -> str:
    """Compose quotes a line of an environment file that it cannot parse."""
    return re.sub(r'(["\']).*', r"\1...\1", text) if "env" in text.lower() else text
