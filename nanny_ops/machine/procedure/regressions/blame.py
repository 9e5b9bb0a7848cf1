"""Name the updates of the observation period that may have caused a symptom."""

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime

from nanny_ops.diagnosis.sources import decisive_line
from nanny_ops.machine.procedure import target_query
from nanny_ops.machine.procedure.health import container_suspects, shell, suspects, updater_suspects, uses
from nanny_ops.machine.procedure.health.baseline import Baseline
from nanny_ops.machine.procedure.health.container import CONTAINER
from nanny_ops.machine.procedure.health.look import Look
from nanny_ops.machine.procedure.health.unit import SUPERVISED
from nanny_ops.machine.procedure.regressions import changes
from nanny_ops.machine.procedure.regressions.period import ObservedPatch, Period
from nanny_ops.machine.procedure.regressions.seen import Seen
from nanny_ops.machine.procedure.regressions.symptom import Symptom, bounded, seconds
from nanny_ops.machine.procedure.target_query import Commands
from nanny_ops.protocol.dependency import DATA_PORTS
from nanny_ops.protocol.image_name import as_package
from nanny_ops.protocol.patch_report import SavedEvidence, Suspect
from nanny_ops.protocol.regression import FAILS, OF_THE_WEB, Regression, SuspectedUpdate

#: Further services whose packages are looked up for one symptom.
MAX_OTHERS = 4
#: Services to which a web server passes requests over a Unix socket.
_APPLICATION_SERVER = re.compile(r"php|fpm|wsgi|unicorn|uvicorn|fcgi|puma|daphne")
#: Services that serve no other one.
_BASE = re.compile(r"systemd-|dbus|sshd?(\.|$)|r?syslog|fail2ban")
#: The words of a cron job's command that may name a program.
_PROGRAM = re.compile(r"(?<=[: ])[A-Za-z/][A-Za-z0-9_./+@-]*")


def candidates(period: Period, symptom: Symptom, now: datetime) -> list[ObservedPatch]:
    """Return the patches that came before a symptom and were not undone, each with its updates that count."""
    since = seconds(symptom.regression.since) or now.timestamp()
    found = []
    for patch in period.patches:
        updates = [one for one in patch.updates if _was_installed(period, one, since)]
        if patch.began <= since and patch.is_observed(now) and (updates or patch.images or patch.applications):
            found.append(replace(patch, updates=updates))
    return found


def _was_installed(period: Period, update: SuspectedUpdate, time: float) -> bool:
    """Return whether an update is installed, or a later patch has replaced it only after a time."""
    later = [one for patch in period.patches if patch.began > time for one in patch.updates if one.name == update.name]
    return any(changes.is_installed(period, one) for one in (update, *later))


def backends(look: Look, service: str) -> list[str]:
    """Return the services to which a web server may pass its requests."""
    found = []
    for item in look.served.items:
        is_application = item.kind == "socket" and _APPLICATION_SERVER.search(f"{item.unit} {item.program}")
        if (is_application or item.name in look.proxied_ports) and item.unit:
            found.append(item.unit)
    return [] if service in found else list(dict.fromkeys(found))[:MAX_OTHERS]


def servers(look: Look) -> list[str]:
    """Return the services that others in the target may need."""
    listening = (item.unit for item in look.served.items if item.kind in ("port", "socket"))
    return [name for name in dict.fromkeys(listening) if name and not _BASE.match(name)]


def needed(look: Look) -> list[str]:
    """Return the backends of web servers, the databases, and the services that listen only for local clients."""
    local = [
        item.unit
        for item in look.served.items
        if item.kind == "port" and (item.on_loopback or int(item.name[4:]) in DATA_PORTS)
    ]
    return list(dict.fromkeys([*backends(look, ""), *local]))


def uses_an_update(service: str, patches: Sequence[ObservedPatch], paths: Sequence[str]) -> bool:
    """Return whether a service may use an update, without asking the target; ``paths`` are those in its errors."""
    if service.startswith(CONTAINER):
        return any(patch.images for patch in patches)
    is_listed = any(user.service == service for patch in patches for user in patch.users)
    return bool(service) and (is_listed or any(path.startswith("/usr/") for path in paths))


def explain(target: Commands, look: Look, patches: Sequence[ObservedPatch], symptom: Symptom, seen: Seen) -> Regression:
    """Return a symptom with its quote, its suspects and its patch; ``look`` is the good state."""
    regression = symptom.regression
    others = [one for one in seen.symptoms if one.regression.state == FAILS]
    units = [regression.service] if regression.service else []
    if regression.subject.startswith("cron:"):  # the packages of cron itself are not those of its jobs
        units = [regression.subject]
    if regression.signal in OF_THE_WEB:  # a proxy mostly passes on the failure of its backend
        units = [*backends(look, regression.service), *units]
    errors = [one for unit in units for one in others if one.regression.service == unit and _is_error(one)]
    clue = _clue(target, look, patches[-1], symptom, errors) if seen.may_read_logs else None
    if errors and regression.signal in OF_THE_WEB:
        units = list(dict.fromkeys([errors[0].regression.service, *units]))
    neighbours = [] if regression.signal == "error_line" else [name for name in servers(look) if name not in units]
    if not units:  # a check of the admin may be about any of them
        units, neighbours = neighbours[:MAX_OTHERS], neighbours[MAX_OTHERS:]
    named = _suspects(target, seen.look or look, patches, symptom, suspects.Trail(units, neighbours[:MAX_OTHERS], clue))
    if not regression.service and regression.signal != "job":
        named = [one if one.why == "named" else replace(one, why="neighbour") for one in named]
    updates = _to_updates(named, patches, symptom.worked_at)
    quote = clue.line if clue else ""
    patch_id = updates[0].patch_id if updates else patches[-1].id
    return bounded(replace(regression, suspects=updates, patch_id=patch_id, quote=quote or regression.quote))


def _is_error(symptom: Symptom) -> bool:
    return symptom.regression.signal in ("error_line", "process") and bool(symptom.regression.quote)


def _clue(
    target: Commands, look: Look, patch: ObservedPatch, symptom: Symptom, errors: Sequence[Symptom]
) -> SavedEvidence | None:
    """Return the line that tells most: that in the journal of a service or job that has ended, or a new error."""
    regression = symptom.regression
    service = regression.service
    has_journal = not service.startswith((SUPERVISED, "cron:"))
    if regression.signal in ("service", "job", "process") and service and has_journal:
        kind = "container" if service.startswith(CONTAINER) else "unit"
        arguments = (kind, service, str(patch.began), str(patch.ended))
        query = shell.query("evidence", *arguments, seconds=15, max_output=17_000, has_systemd=look.has_systemd)
        (answer,) = target_query.run_queries(target, [query])
        earlier, _, text = answer.output.partition("\n--\n")
        if line := decisive_line.since_change(earlier.splitlines(), text.splitlines()):
            return SavedEvidence(subject=service, kind="log", text=text, line=line)
    for one in [*errors, symptom] if regression.signal in OF_THE_WEB else [symptom, *errors]:
        if line := one.regression.quote:
            text = f"{line}\n{' '.join(one.paths)}"
            return SavedEvidence(subject=one.regression.service, kind="log", text=text, line=line)
    return None


def _suspects(
    target: Commands, look: Look, patches: Sequence[ObservedPatch], symptom: Symptom, trail: suspects.Trail
) -> list[Suspect]:
    """Return the packages, images and applications at the end of a trail, the likeliest first."""
    packages = {one.name: one.version for patch in patches for one in patch.updates}
    images = [image for patch in reversed(patches) for image in patch.images]
    together = Baseline(order_id="", before=look, packages=packages, images=images)
    named = container_suspects.find(together, look, trail.units)
    if packages and (units := [name for name in trail.units if not name.startswith(CONTAINER)]):
        is_inside = trail.clue is not None and trail.clue.subject.startswith(CONTAINER)
        programs = [f"job={word}" for word in _PROGRAM.findall(units[0]) if units[0].startswith("cron:")]
        units = [name for name in units if not name.startswith("cron:")]
        trail = suspects.Trail(units, trail.neighbours, None if is_inside else trail.clue)
        since = patches[0].began
        queries = [suspects.query(since, trail), uses.query(since, *units, *programs, has_systemd=look.has_systemd)]
        owners, used = target_query.run_queries(target, queries)
        named += suspects.rank_by_use(owners.output.splitlines(), uses.read(used), packages, trail.clue)
    applications = [one for patch in reversed(patches) for one in patch.applications]
    is_alone = updater_suspects.serve_only_themselves(trail.units)
    is_down = is_alone or symptom.regression.signal not in OF_THE_WEB
    ranked = updater_suspects.ranked(applications, named, trail.units, is_service_down=is_down)
    if is_alone and ranked and ranked[0].why == "unit":  # a package's service is not known to use an application
        return [replace(one, why="neighbour") if one in applications else one for one in ranked]
    return ranked


def _to_updates(named: Sequence[Suspect], patches: Sequence[ObservedPatch], worked_at: float) -> list[SuspectedUpdate]:
    """Return suspects with their patches; an update that the subject has worked with comes after the others."""
    known: dict[str, SuspectedUpdate] = {}
    for patch in patches:
        names = [*(as_package(image.image) for image in patch.images), *(one.name for one in patch.applications)]
        known |= {name: SuspectedUpdate(name=name, patch_id=patch.id) for name in names}
        known |= {one.name: one for one in patch.updates}
    found: dict[str, SuspectedUpdate] = {}
    for one in named:
        found.setdefault(one.name, replace(known[one.name], version=one.version, why=one.why))
    survived = {patch.id for patch in patches if patch.ended < worked_at}
    ranked = sorted(found.values(), key=lambda one: (one.why == "neighbour", one.patch_id in survived))
    return ranked[: suspects.MAX_SUSPECTS]
