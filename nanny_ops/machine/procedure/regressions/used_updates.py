"""The updates that the services of a symptom are known to use. The text of an error adds none."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace

from nanny_ops.diagnosis.sources import load_errors
from nanny_ops.machine.procedure.health import container_suspects, suspects, updater_suspects, uses
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.sample import Sample
from nanny_ops.machine.procedure.regressions.changes import bare
from nanny_ops.machine.procedure.regressions.period import ObservedPatch
from nanny_ops.machine.procedure.regressions.readings import Readings
from nanny_ops.machine.procedure.regressions.search_scope import CRON, Leads
from nanny_ops.protocol.patch_report import SavedEvidence, Suspect
from nanny_ops.protocol.updater import UPDATER, UPDATER_RAN

#: How an update is tied to a symptom, the closest first.
_TIES = (
    *("named", UPDATER, "unit", "called", "module", "configuration", "runtime", "library"),
    *("dependency", "script", UPDATER_RAN),
)
#: The words of a cron job's command that may name a program.
_PROGRAM = re.compile(r"(?<=[: ])[A-Za-z/][A-Za-z0-9_./+@-]*")
#: A program that introduces its own message.
_SPEAKER = re.compile(r"^/\S*bin/[\w.-]+: ")
_MISSING_LIBRARY = re.compile(r"(?<=error while loading shared libraries: )[^/\s:]+")


@dataclass(frozen=True)
class Used:
    """The updates, the closest first; and the admin's own scripts, units and folders of those services."""

    updates: list[Suspect]
    paths: list[str]
    #: The packages that those services use closely; at least the changed ones, whoever has changed them.
    packages: list[str]
    #: Whether some may be missing. The search in a large folder always times out, so no symptom waits for it.
    lacks_uses: bool = False


def find(
    readings: Readings, look: Sample, patches: Sequence[ObservedPatch], leads: Leads, changed: Collection[str]
) -> Used:
    """Return what the services of a symptom use, in at most one call into the target. Raises MachineError.

    ``changed`` are the packages that somebody else has changed.
    """
    versions = {one.name: one.version for patch in patches for one in patch.updates}
    used = _of_packages(readings, look, patches[0].began, versions, leads, changed)
    images = [image for patch in reversed(patches) for image in patch.images]
    found = _of_containers(Baseline(order_id="", before=look, packages=versions, images=images), leads)
    for one in (one for patch in reversed(patches) for one in patch.applications):
        if one.why != UPDATER or any(updater_suspects.is_its(one, name) for name in leads.services):
            found.append(one)
        elif not updater_suspects.serve_only_themselves(leads.services):  # a web server may run its code
            found.append(replace(one, why="module"))
    closest: dict[str, Suspect] = {}
    for one in sorted([*found, *used.updates], key=lambda one: _TIES.index(one.why)):
        closest.setdefault(one.name, one)
    return replace(used, updates=list(closest.values())[: suspects.MAX_SUSPECTS])


def _of_packages(
    readings: Readings, look: Sample, since: int, versions: Mapping[str, str], leads: Leads, changed: Collection[str]
) -> Used:
    units = [name for name in leads.services if not name.startswith((CONTAINER, CRON))]
    jobs = [f"job={word}" for name in leads.services if name.startswith(CRON) for word in _PROGRAM.findall(name)]
    if not (units or jobs):
        return Used([], [], [])
    error = ""  # the paths in a container's error are not those of the target
    if load_errors.failed_file(leads.line) and not leads.services[0].startswith(CONTAINER):
        error = _SPEAKER.sub("", leads.line)
    queries = [
        suspects.query(since, suspects.Trail(units, [], _as_clue(error))),
        uses.query([*versions, *changed], *units, *jobs, has_systemd=look.has_systemd),
    ]
    owners, answer = readings.ask("The updates that it uses", *queries)
    found = uses.read(answer)
    updates = tied(owners.output.splitlines(), found, versions, error)
    packages = [use.package for use in found if not use.is_distant]
    return Used(updates, uses.own_paths(answer, [*units, "job"]), packages, lacks_uses=not uses.is_complete(answer))


def tied(rows: Sequence[str], found: Sequence[uses.Use], versions: Mapping[str, str], error: str) -> list[Suspect]:
    """Return each tie of an updated package, by the rows of ``owners.sh`` and ``uses.sh``.

    ``error`` is a line about a file that cannot be loaded, or empty.
    """
    changed = {bare(name): name for name in versions}
    used = [use for use in found if use.package in changed]
    ties = [(changed[use.package], "dependency" if use.is_distant else use.why) for use in used]
    for one in suspects.rank(rows, versions, None):
        if one.why in ("unit", "configuration", "script"):
            ties.append((one.name, one.why))
        elif one.why != "neighbour":
            ties.append((one.name, one.why if suspects.is_interpreter(one.name) else "dependency"))
    named = {changed.get(row.removeprefix("named ")) for row in rows if row.startswith("named ")}
    if library := _MISSING_LIBRARY.search(error):  # a file that is gone has no owner
        named |= {one.name for one in suspects.rank([], versions, _as_clue(library[0])) if one.why == "named"}
    ties += [(name, "named") for name, _ in ties if name in named]
    return [Suspect(name=name[:255], version=versions[name][:255], why=why) for name, why in ties]


def _as_clue(line: str) -> SavedEvidence | None:
    return SavedEvidence(subject="", kind="log", text="", line=line) if line else None


def _of_containers(updates: Baseline, leads: Leads) -> list[Suspect]:
    """Return the updated images of some containers, and the updates of their engine."""
    names = [name for name in leads.services if name.startswith(CONTAINER)]
    if not names:
        return []
    present = [updates.before.containers[name] for name in names if name in updates.before.containers]
    images = [
        image
        for image in updates.images
        if any(name.startswith(CONTAINER + image.project) for name in names)
        or any(image.image_id.startswith(one.image_id) for one in present)
    ]
    found = container_suspects.find(replace(updates, images=images), updates.before, names)
    # Each packaged file of a container comes with its image.
    is_named = names == leads.services and load_errors.is_packaged(load_errors.failed_file(leads.line))
    why = "named" if is_named else "unit"
    own = [replace(one, why=why) for one in found if one.why == "unit"]
    return [*own, *(replace(one, why="dependency") for one in found if one.why == "runtime")]
