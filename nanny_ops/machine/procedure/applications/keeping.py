"""What containers have beyond their files: the calls of ``recreation.sh`` that keep it, or why it cannot be kept.

Compose's hash covers a service alone. It knows neither the caller's proxies, nor the names of volumes and networks, nor
the content of secrets and configs, nor what was done to a container afterwards, by hand or by another tool.
"""

import hashlib
import json
import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import docker, inspection, settings
from nanny_ops.machine.procedure.applications.definition import Config
from nanny_ops.machine.procedure.applications.files import Files
from nanny_ops.machine.procedure.applications.inspection import Inspected
from nanny_ops.machine.procedure.applications.settings import NETWORK, PROXIES, VARIABLE
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target
from nanny_ops.protocol.text.plural import first_of

#: The options of ``docker network connect`` for fixed addresses.
_FIXED = {"ip": "IPv4Address", "ip6": "IPv6Address"}
#: Prints the folder and the arguments of each Compose that stops its whole project when one container ends.
_ABORTING = r"""
    for file in $(grep -slx docker-compose /proc/[0-9]*/comm); do
        words=$(tr '\0' '\n' <"${file%comm}cmdline")
        case $words in *--abort-on-container-* | *--exit-code-from*) readlink "${file%comm}cwd"; echo "$words" ;; esac
    done; true
"""


@dataclass(frozen=True)
class Kept:
    """The calls before and after Compose creates the containers."""

    before: list[list[str]] = field(default_factory=list)
    after: list[list[str]] = field(default_factory=list)


def plan(target: Target, files: Files, services: Collection[str], updated: Collection[str]) -> Kept:
    """Return what keeps the containers of some services as they are. Raises MachineError with what cannot be kept."""
    containers = files.of(services)
    for item in containers:
        if not item.is_running and item.service in files.running:
            raise MachineError(f"Compose would start {item.name.lstrip('/')}, which is stopped. Start or remove it.")
    inspected = inspection.containers(target, [item.id for item in containers])
    pairs = [(item.service, inspected[item.id]) for item in containers]
    for service, one in pairs:
        if not one.has_image and service not in updated:
            raise MachineError(f"{one.name.lstrip('/')} must be recreated too, and a pull has removed its image.")
        if lost := settings.against_files(one, files.config, service):
            difference = f"{one.name.lstrip('/')} differs from its files in {first_of(lost, 3)}."
            raise MachineError(f"{difference} {files.advice_to_keep}")
    _check_copied_files(target, files, pairs)
    _check_foreground(target, files)
    after = [call for service, one in pairs for call in _by_hand(files.config, service, one)]
    return Kept([["proxies", *_proxies(files, pairs)]], after)


def _by_hand(config: Config, service: str, item: Inspected) -> Iterator[list[str]]:
    """Yield the calls that repeat a ``docker rename``, ``docker update`` and ``docker network connect``."""
    name, labels = item.name.lstrip("/"), (item.config or {}).get("Labels") or {}
    yield ["named", service, labels.get(docker.COMPOSE_LABEL + "container-number", "1"), name]
    limits = {option: item.host.get(key) for option, key in settings.LIMITS.items()}
    options = [f"--{option}={value}" for option, value in limits.items() if value]
    yield ["limited", name, f"--restart={settings.restart_policy(item)}", *options]
    wanted = settings.of_service(item, config, service)
    for network, endpoint in (item.networks or {}).items():
        if NETWORK + network not in wanted:
            fixed = endpoint.get("IPAMConfig") or {}
            options = [f"--alias={alias}" for alias in endpoint.get("Aliases") or () if alias != item.id[:12]]
            options += [f"--{option}={fixed[key]}" for option, key in _FIXED.items() if fixed.get(key)]
            options += [f"--driver-opt={key}={value}" for key, value in (endpoint.get("DriverOpts") or {}).items()]
            options += [f"--gw-priority={endpoint['GwPriority']}"] if endpoint.get("GwPriority") else []
            yield ["connected", name, network, *options]


def _proxies(files: Files, pairs: Sequence[tuple[str, Inspected]]) -> Iterator[str]:
    """Yield the key of each proxy that the caller had, and a container and variable that have its value.

    The value may have a password, so the script reads it in the guest. Raises MachineError.
    """
    config = files.config
    for key, variables in PROXIES.items():
        seen: dict[str, tuple[str, str]] = {}
        for service, item in pairs:
            present, wanted = settings.of_container(item), settings.of_service(item, config, service)
            wanted = wanted if item.has_image else {}
            free = [name for name in variables if name not in (config.services[service].get("environment") or {})]
            added = [name for name in free if present.get(VARIABLE + name) != wanted.get(VARIABLE + name)]
            if free:
                value = present.get(VARIABLE + added[0], "") if added else ""
                seen[value] = item.name.lstrip("/"), (added or free)[0]
        if len(seen) > 1:
            names = " and ".join(sorted(name for name, _variable in seen.values())[:2])
            raise MachineError(f"{names} were started with different values of {variables[0]}. {files.advice_to_keep}")
        if any(seen):
            yield from (key, *next(iter(seen.values())))


def _check_foreground(target: Target, files: Files) -> None:
    """Look for an ``up`` that would end the project with its first old container. Raises MachineError."""
    (result,) = run_queries(target, [Query(argv=["sh", "-c", _ABORTING], seconds=docker.SECONDS)])
    if result.code != 0:
        raise MachineError(f"The processes of Compose cannot be read: {docker.failure(result)}")
    words = {word.removeprefix("--file=") for word in result.output.splitlines()}
    if words & {files.labelled.directory, *files.labelled.files.split(",")}:
        advice = "Start it with 'up -d', or without --abort-on-container-exit."
        raise MachineError(f"A 'docker compose up' in the foreground stops it when a container ends. {advice}")


def _check_copied_files(target: Target, files: Files, pairs: Sequence[tuple[str, Inspected]]) -> None:
    """Compare the secrets and configs that Compose has copied from a text or a variable. Raises MachineError."""
    copied = [
        (item, path, source)
        for service, item in pairs
        for path, source in settings.files_of(files.config.services[service], files.config)
        if source.get("environment") or source.get("content")
    ]
    values = _values(target, files, {source["environment"] for _, _, source in copied if source.get("environment")})
    script = 'path=$1; shift; "$@" cp "$path" - | tar -xO | sha256sum'
    queries = [
        Query(argv=["sh", "-c", script, "sh", f"{item.id}:{path}", *docker.command()], seconds=docker.SECONDS)
        for item, path, _source in copied
    ]
    for (item, path, source), result in zip(copied, run_queries(target, queries), strict=True):
        content = values.get(source["environment"], "") if source.get("environment") else source["content"]
        if not result.output.startswith(hashlib.sha256(content.encode()).hexdigest()):
            raise MachineError(f"{item.name.lstrip('/')} would get another file {path}. {files.advice_to_keep}")


def _values(target: Target, files: Files, variables: Collection[str]) -> Mapping[str, str]:
    """Return the values that Compose has for some variables, by a file that only names them. Raises MachineError."""
    if not variables:
        return {}
    text = json.dumps({"services": {"asked": {"image": "none", "environment": sorted(variables)}}})
    env_files = [word for word in files.compose() if word.startswith("--env-file=")]
    call = shlex.join([*files.without_files(), *env_files, "--file=-", "config", "--format=json"])
    query = Query(argv=["sh", "-c", f'printf %s "$0" | {call}', text], seconds=docker.SECONDS, max_output=128 * 1024)
    (result,) = run_queries(target, [query])
    given = Config.parse(result.output).services.get("asked", {}).get("environment") or {}
    return {name: value or "" for name, value in given.items()}
