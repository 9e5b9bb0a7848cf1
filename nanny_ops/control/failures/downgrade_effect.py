"""Whether a downgrade is in effect. While a service still runs the newer version, a failure clears no update."""

import re
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime

from nanny_ops.control.failures import failure_history
from nanny_ops.control.fleet import installed as fleet_installed
from nanny_ops.control.fleet.store.patch_status_store import PatchStatus
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.protocol.action import Action, Advice
from nanny_ops.protocol.agents.restart import unit_problem
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.logic import target_key
from nanny_ops.protocol.patch_report import PatchReport, StaleService
from nanny_ops.protocol.regression import FAILS, UNUSED, Regression
from nanny_ops.protocol.text.clock import EPOCH, parse_reported
from nanny_ops.protocol.text.plural import first_of

#: These keep a common library until the next boot on nearly every system, and serve no application.
_BASE_SYSTEM = re.compile(
    r"init$|systemd-|dbus|elogind|.*getty|user@|unattended-upgrades|packagekit|qemu-g|nanny-|[Nn]etwork|ifup|dhclient|dhcpcd"
)
_ENGINE = re.compile(r"docker|containerd|podman|crio|k[03]s")
#: A guest chooses the names of its services, so only these stand in a command.
_PLAIN_NAME = re.compile(r"\w[\w@.-]*", re.ASCII)
#: The services that a sentence names, and the restarts beyond which one reboot is the simpler advice.
MAX_NAMED_SERVICES, MAX_RESTARTS = 10, 3


@dataclass(frozen=True)
class Downgraded:
    """An update whose previous versions are installed again."""

    update: RecentUpdate
    #: The end of the downgrade, or of the last restart that it has waited for.
    at: datetime
    #: The services whose restart it waits for, as of the last check.
    waits_for: list[StaleService] = field(default_factory=list)


def not_restarted(report: PatchReport, updates: Sequence[RecentUpdate]) -> list[StaleService]:
    """Return all that a downgrade has left running with the replaced files of some updates."""
    packages = _packages(updates)
    return [one for one in report.stale if packages.intersection(map(bare_name, one.packages))]


def of_report(status: PatchStatus, report: PatchReport, at: datetime) -> list[Downgraded]:
    """Return the downgrades of a patch. They wait for the base system or a mere process only if that has a symptom."""
    own = failure_history.of(status)
    failing = {*own.units, *(one.symptom.service for one in own.regressions if one.symptom.is_open)}

    def matters(service: StaleService) -> bool:
        return service.name in failing or not (service.why == "no_service" or _BASE_SYSTEM.match(service.name))

    return [Downgraded(one, at, list(filter(matters, not_restarted(report, [one])))) for one in report.downgraded]


def after_check(status: PatchStatus, done: Downgraded, began_at: datetime) -> Downgraded:
    """Return a downgrade without the services that were restarted; the check dates a restart by hand."""
    left = _still_stale(status, done)
    if left == done.waits_for:
        return done
    installed = fleet_installed.of(status)
    ordered_at = (installed.restarted_at if installed else None) or EPOCH
    return replace(done, at=ordered_at if ordered_at > done.at else max(done.at, began_at), waits_for=left)


def services_awaiting_restart(status: PatchStatus | None, done: Sequence[Downgraded]) -> list[StaleService]:
    """Return the services whose restart some downgrades still wait for."""
    found = {service.name: service for one in done for service in _still_stale(status, one)}
    # The node also knows a service that is older than the downgrade, though it has no replaced file open.
    # It may read its code anew for each request, so that counts only once the symptom has shown again.
    packages = _packages([one.update for one in done if not one.waits_for])
    for symptom in (one.symptom for one in failure_history.of(status).regressions if one.symptom.state == FAILS):
        if any(one.still_runs and bare_name(one.name) in packages for one in symptom.suspects):
            found.setdefault(symptom.service, StaleService(name=symptom.service))
    return list(found.values())


def corrected_symptom(symptom: Regression, done: Sequence[Downgraded]) -> Regression:
    """Return a symptom whose failures clear no update that was still running.

    The node knows that only of the failing service itself, and not of an engine or a database behind it.
    """
    last_at = parse_reported(symptom.last_at) or EPOCH
    running = _packages([one.update for one in done if one.waits_for])
    untried = _packages([one.update for one in done if last_at < one.at.replace(microsecond=0)])
    suspects, state = [], symptom.state
    for one in symptom.suspects:
        if not one.is_installed and bare_name(one.name) in running:
            suspects.append(replace(one, still_runs=True, is_cleared=False))
        elif one.is_cleared and bare_name(one.name) in untried:
            suspects.append(replace(one, is_cleared=False))
            state = UNUSED if state == FAILS else state
        else:
            suspects.append(one)
    return replace(symptom, suspects=suspects, state=state)


def still_running_clause(names: Collection[str]) -> str:
    """Return the clause that names the services with the newer version."""
    return f"{first_of(list(names), MAX_NAMED_SERVICES)} still {'runs' if len(names) == 1 else 'run'} the newer version"


def restart_step(services: Sequence[StaleService], target: str, named: str) -> Advice:
    """Return the commands that renew some services, with their cost; ``named`` stands for the target."""
    if target_key.parse(target).is_host:  # its spared services carry the cluster, the storage and the guests
        return Advice.of("restart each service when the host's guests can tolerate that, or run ", Action.REBOOT(named))
    if len(services) > MAX_RESTARTS or not all(map(_can_be_restarted, services)):
        return Advice.of("run ", Action.REBOOT(named), "; the guest is down during the reboot")
    first, *others = (Action.RESTART_SERVICE(named, f"unit={one.name}") for one in services)
    run = Advice.of("run ", first, *(Advice.of(" and ", one) for one in others))
    if any(_ENGINE.match(one.name) for one in services):
        return Advice.of(run, "; the restart may stop all containers, and those without a restart policy stay down")
    return Advice.of(run, "; the restart interrupts connections and work in progress")


def _can_be_restarted(service: StaleService) -> bool:
    if service.why in {"no_service", "still_stale"} or _BASE_SYSTEM.match(service.name):
        return False
    # Without systemd, a protected name may be that of a process, such as dockerd, which has no init script.
    if service.why == "protected" and not service.name.endswith(".service"):
        return False
    return bool(_PLAIN_NAME.fullmatch(service.name)) and not unit_problem(service.name)


def _still_stale(status: PatchStatus | None, done: Downgraded) -> list[StaleService]:
    names = status.body.get("services", ()) if status else ()
    return [one for one in done.waits_for if one.name in names]


def _packages(updates: Sequence[RecentUpdate]) -> set[str]:
    return {bare_name(one.name) for update in updates for one in update.packages}
