"""Restart the containers that may still use the address that another had before its recreation.

Docker gives a container the lowest free address, and a program such as nginx looks a name up only at its start.
"""

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from datetime import UTC, datetime

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.applications import docker
from nanny_ops.machine.procedure.applications.inspection import Endpoint, Member
from nanny_ops.machine.procedure.job_facts import ContainerState
from nanny_ops.machine.procedure.target_query import Query, run_queries
from nanny_ops.machine.targets.target import Target

#: Programs that keep the addresses of their upstream servers, and the folders in which images have their settings.
_PROXIES = "nginx|openresty|haproxy|httpd|apache2|lighttpd|varnishd|pgbouncer"
_FOLDERS = "etc/nginx etc/haproxy etc/apache2 etc/httpd etc/lighttpd etc/varnish etc/pgbouncer usr/local/etc/haproxy"
_FOLDERS += " usr/local/apache2/conf usr/local/openresty/nginx/conf data/nginx config/nginx"
#: Prints the IDs of the containers in which one runs.
_FIND = f"""
    grep -slxE '{_PROXIES}' /proc/[0-9]*/comm | sed 's/comm$/cgroup/' | xargs -r grep -shoE '[0-9a-f]{{64}}' | sort -u
"""
#: Prints the addresses that a process has talked to, and those of some names that its settings have.
_PEERS = f"""
    cd "/proc/$1" || exit; shift
    cut -d ' ' -f 1 net/arp
    cd root && grep -rshowF "$@" {_FOLDERS} | sort -u
"""
#: A restart can change an address too, so that the next proxy in a chain needs one.
ROUNDS, RESTART_SECONDS = 8, 300
#: Docker's words if the container whose namespace another needs has crashed, which is for the health check to judge.
_OWNER_IS_DOWN = re.compile(r"non.running container|is restarting|is not running")


def users(target: Target, members: Sequence[Member]) -> dict[str, set[str]]:
    """Return, by name, the containers whose addresses each running one may have cached. Raises MachineError.

    Those are its ``depends_on``. A proxy also counts for each neighbour that it has talked to or that its settings
    name. Other programs do not: a database has talked to its clients too, and its restart would harm them.
    """
    running = [item for item in members if item.state == "running"]
    found = {item.name: {other.name for other in members if _depends(item, other)} for item in running}
    (listed,) = run_queries(target, [Query(argv=["sh", "-c", _FIND], seconds=docker.SECONDS, max_output=32 * 1024)])
    if listed.code is None or listed.timed_out:
        raise MachineError(f"The processes of the containers cannot be read: {docker.failure(listed)}")
    proxies = [(item, near) for item in running if item.id in listed.output and (near := _neighbours(item, members))]
    queries = []
    for item, near in proxies:
        names = sorted({f"-e{name}" for other, endpoint in near for name in _names(other, endpoint)})
        argv = ["sh", "-c", _PEERS, "sh", str(item.pid), *names]
        queries.append(Query(argv=argv, seconds=docker.SECONDS, max_output=16 * 1024))
    for (item, near), result in zip(proxies, run_queries(target, queries), strict=True):
        words = set(result.output.split())
        for other, endpoint in near:
            if words & {*_names(other, endpoint), *endpoint.addresses} and not _depends(other, item):
                found[item.name].add(other.name)
    return found


def _depends(item: Member, other: Member) -> bool:
    return item.project == other.project != "" and other.service in re.findall(r"([^,:]+):[^,]*", item.depends_on)


def _names(item: Member, endpoint: Endpoint) -> set[str]:
    return {item.name, *(endpoint.aliases or ())}


def _endpoints(item: Member, members: Sequence[Member]) -> list[Endpoint]:
    """Return the endpoints of a container, or of the one whose network it shares."""
    return [endpoint for endpoint in item.network_owner(members).endpoints if endpoint and any(endpoint.addresses)]


def _neighbours(item: Member, members: Sequence[Member]) -> list[tuple[Member, Endpoint]]:
    networks = {endpoint.network for endpoint in _endpoints(item, members)}
    others = ((other, endpoint) for other in members if other is not item for endpoint in other.endpoints if endpoint)
    return [(other, endpoint) for other, endpoint in others if endpoint.network in networks]


def of(item: Member, members: Sequence[Member]) -> dict[str, list[str]]:
    """Return the addresses at which a container is reached, by network."""
    return {endpoint.network: endpoint.addresses for endpoint in _endpoints(item, members)}


def refresh(target: Target, before: Sequence[ContainerState], read_members: Callable[[], list[Member]]) -> list[str]:
    """Restart what may use an old address or namespace, and return the names. Raises MachineError."""
    states, restarted = {item.name: item for item in before}, list[str]()
    known = {name: item.addresses for name, item in states.items()}
    moved: dict[str, set[str]] = {}
    # A container that crashes starts again and again; each of its users is restarted for it once.
    served: set[tuple[str, str]] = set()
    for _round in range(ROUNDS):
        members = read_members()
        for item in members:
            now, old = of(item, members), known.get(item.name, {})
            moved.setdefault(item.name, set()).update(name for name in now if old.get(name, now[name]) != now[name])
            known[item.name] = old | now
        pairs = {(item.name, other) for item in members for other in _outdated(item, members, states, moved)} - served
        stale = sorted({name for name, _other in pairs})
        if not stale:
            return restarted
        names = [name for name in stale if not _waits(name, stale, states)] or stale
        _restart(target, names)
        served = {pair for pair in served if pair[1] not in names} | {pair for pair in pairs if pair[0] in names}
        restarted += [name for name in names if name not in restarted]
    return restarted


def _outdated(
    item: Member, members: Sequence[Member], states: dict[str, ContainerState], moved: dict[str, set[str]]
) -> Iterator[str]:
    """Yield the containers that have started after this one, with another address or namespace than it knows."""
    state = states.get(item.name)
    if state is None or not state.is_up:
        return
    for other in members:
        old = states.get(other.name)
        if old is None or other.state != "running" or other.started == old.started or _start(other) <= _start(item):
            continue
        is_shared = item.state != "paused" and item.shares(other)
        has_moved = other.name in state.uses and moved[other.name] & of(item, members).keys()
        if is_shared or (has_moved and item.state == "running"):
            yield other.name


def _waits(name: str, stale: Collection[str], states: dict[str, ContainerState]) -> bool:
    return any(other != name and other in stale for other in states[name].uses)


def _start(item: Member) -> datetime:
    try:
        return datetime.fromisoformat(item.started)
    except ValueError:
        return datetime.min.replace(tzinfo=UTC)


def _restart(target: Target, names: Sequence[str]) -> None:
    query = docker.with_errors(docker.command("restart", "--", *names), seconds=RESTART_SECONDS)
    (result,) = run_queries(target, [query])
    if result.code != 0 and not _OWNER_IS_DOWN.search(result.output):
        raise MachineError(f"A container that used an old address could not be restarted: {docker.failure(result)}")
