"""The updates that the services of a symptom are known to use. An error ranks them, but adds none."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from nanny_ops.diagnosis.sources import error_causes
from nanny_ops.machine.procedure.health import container_suspects, suspects, updater_suspects, uses
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.regressions.changes import bare
from nanny_ops.machine.procedure.regressions.leads import CRON, Leads
from nanny_ops.machine.procedure.regressions.period import ObservedPatch
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.protocol.patch_report import SavedEvidence, Suspect
from nanny_ops.protocol.updater import UPDATER, UPDATER_RAN

#: How an update is tied to a symptom, the closest first.
_TIES = (
    *("named", UPDATER, "unit", "logged", "called", "module", "configuration", "runtime", "library"),
    *("server", "dependency", "script", UPDATER_RAN),
)
#: The words of a cron job's command that may name a program.
_PROGRAM = re.compile(r"(?<=[: ])[A-Za-z/][A-Za-z0-9_./+@-]*")
#: A program that introduces its own message.
_SPEAKER = re.compile(r"^/\S*bin/[\w.-]+: ")
#: How the error of a container names a part of the engine, and the packages of that part.
_OF_ENGINE = {"OCI runtime": r"runc|crun|containerd\.io", "response from daemon|API version": "docker|moby-engine"}


@dataclass(frozen=True)
class Used:
    """The updates, the closest first; and the admin's own scripts, units and folders of those services."""

    updates: list[Suspect]
    paths: list[str]
    #: The packages that those services use closely; at least the changed ones, whoever has changed them.
    packages: list[str]


def find(
    readings: Readings, look: Look, patches: Sequence[ObservedPatch], leads: Leads, changed: Collection[str]
) -> Used:
    """Return what the services of a symptom use, in at most one call into the target. Raises MachineError.

    ``changed`` are the packages that somebody else has changed.
    """
    versions = {one.name: one.version for patch in patches for one in patch.updates}
    used = _of_packages(readings, look, patches[0].began, versions, leads, changed)
    images = [image for patch in reversed(patches) for image in patch.images]
    found = _of_containers(Baseline(order_id="", before=look, packages=versions, images=images), leads)
    has_owner = any(one.why in ("unit", "named") for one in (*found, *used.updates))
    applications = [_of_application(one, leads) for patch in reversed(patches) for one in patch.applications]
    found += [one for one in applications if one.why in (UPDATER, "module") or not has_owner]
    closest: dict[str, Suspect] = {}
    for one in sorted([*found, *used.updates], key=lambda one: _TIES.index(one.why)):
        closest.setdefault(one.name, one)
    return replace(used, updates=list(closest.values())[: suspects.MAX_SUSPECTS])


def _of_packages(
    readings: Readings, look: Look, since: int, versions: Mapping[str, str], leads: Leads, changed: Collection[str]
) -> Used:
    units = [name for name in leads.services if not name.startswith((CONTAINER, CRON))]
    jobs = [f"job={word}" for name in leads.services if name.startswith(CRON) for word in _PROGRAM.findall(name)]
    servers = [name for name in leads.servers if not name.startswith(CONTAINER)]
    if not (units or jobs or servers):
        return Used([], [], [])
    clue = None  # the paths in a container's error are not those of the target
    if leads.clue is not None and not leads.clue.subject.startswith(CONTAINER):
        clue = replace(leads.clue, line=_SPEAKER.sub("", leads.clue.line))
    queries = [
        suspects.query(since, suspects.Trail(units, [], clue)),
        uses.query([*versions, *changed], *units, *jobs, *servers, has_systemd=look.has_systemd),
    ]
    owners, answer = readings.ask("The updates that it uses", *queries)
    found = uses.read(answer)
    updates = ranked(owners.output.splitlines(), found, servers, versions, clue)
    packages = [use.package for use in found if use.user not in servers and not use.is_distant]
    paths = uses.own_paths(answer, [*units, "job"] if leads.services else servers)
    return Used(updates, paths, packages)


def ranked(
    rows: Sequence[str],
    found: Sequence[uses.Use],
    servers: Sequence[str],
    versions: Mapping[str, str],
    clue: SavedEvidence | None,
) -> list[Suspect]:
    """Return each tie of an updated package, by the rows of ``owners.sh`` and ``uses.sh``."""
    changed = {bare(name): name for name in versions}
    known = {changed[use.package] for use in found if use.package in changed}
    ties = [(changed[use.package], _tie(use, servers)) for use in found if use.package in changed]
    for one in suspects.rank(rows, versions, None):
        known.add(one.name)
        if one.why in ("unit", "configuration", "script") or suspects.is_interpreter(one.name):
            ties.append((one.name, "server" if one.why == "neighbour" else one.why))
        else:  # such as a package that only has the name of the service's language
            ties.append((one.name, "server" if one.why == "neighbour" else "dependency"))
    points = clue is not None and error_causes.points_at_its_cause(clue.line)
    # The trace of each crash has these.
    common = {use.package for use in found if use.why == "library" and use.is_distant}
    for one in suspects.rank(rows, versions, clue):
        if one.name in known and (one.why == "named" or (one.why == "logged" and bare(one.name) not in common)):
            is_named = points and one.why == "named" and bare(one.name) not in suspects.BY_WORDS
            ties.append((one.name, "named" if is_named else "logged"))
    ties += [(name, "logged") for name, why in ties if why == "dependency" and clue and _speaks_of(clue.line, name)]
    return [Suspect(name=name[:255], version=versions[name][:255], why=why) for name, why in ties if why]


def _speaks_of(line: str, package: str) -> bool:
    """Return whether an error has the word for a library, as ``SSL_accept`` has for ``libssl3``."""
    library = re.match(r"lib([a-z]{3,})", package)
    if library is None or library[1] == "systemd":
        return False
    words = "(open)?ssl|(gnu)?tls" if library[1] in ("ssl", "gnutls") else library[1]
    return re.search(rf"(?i)(?<![a-z/.])({words})(?![a-z/])", line) is not None


def _tie(use: uses.Use, servers: Sequence[str]) -> str:
    """Return how a package is tied to a symptom; the libraries of another service are not."""
    if use.user in servers:
        return "server" if use.why in ("unit", "module") else ""
    return "dependency" if use.is_distant else use.why


def _of_containers(updates: Baseline, leads: Leads) -> list[Suspect]:
    names = [name for name in (*leads.services, *leads.servers) if name.startswith(CONTAINER)]
    if not names:
        return []
    present = [updates.before.containers[name] for name in names if name in updates.before.containers]
    images = [
        image
        for image in updates.images
        if any(name.startswith(CONTAINER + image.project) for name in names)
        or any(image.image_id.startswith(one.image_id) for one in present)
    ]
    updates = replace(updates, images=images)
    own = {one.name for one in container_suspects.find(updates, updates.before, leads.services) if one.why == "unit"}
    line = leads.clue.line if leads.clue else ""
    found = []
    for one in container_suspects.find(updates, updates.before, names):
        why = "server"
        if one.name in own:  # all code of a container is that of its image
            why = "named" if error_causes.is_defect(line) else "unit"
        elif one.why == "runtime" and _names_engine(line, one.name):
            why = "named"
        elif own and one.why == "neighbour" and not leads.may_be_relayed:
            continue
        found.append(replace(one, why=why))
    return found


def _names_engine(line: str, package: str) -> bool:
    return any(re.search(words, line) and re.search(names, package) for words, names in _OF_ENGINE.items())


def _of_application(application: Suspect, leads: Leads) -> Suspect:
    """Return an application of an updater; only its name tells which service is its own."""
    if application.why != UPDATER or any(updater_suspects.is_its(application, name) for name in leads.services):
        return application
    is_served = not updater_suspects.serve_only_themselves(leads.services)
    return replace(application, why="module" if is_served else "server")
