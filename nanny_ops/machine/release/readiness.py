"""Look for obstacles to the next release of a guest or host, without changing it."""

import shutil
import time
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import get_args

from nanny_ops.errors import MachineError
from nanny_ops.machine.procedure.pve_guest import PveGuest
from nanny_ops.machine.release import (
    apt_checks,
    apt_files,
    facts,
    guest_checks,
    node_checklist,
    other_systems,
    signing_keys,
    simulation,
    trial,
    trixie,
)
from nanny_ops.machine.release.apt_files import FileChange
from nanny_ops.machine.release.check import found
from nanny_ops.machine.release.facts import Facts
from nanny_ops.machine.targets.target import Host, Lxc, Target
from nanny_ops.protocol.logic import next_release
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.readiness import MAX_CHECKS, MAX_REMOVALS, TIMEOUT, Check, Level, ReadinessReport, state_of


@dataclass(frozen=True)
class Checked:
    """A result, and for an upgrade the files of apt that must change."""

    readiness: ReadinessReport
    files: dict[str, FileChange] = field(default_factory=dict)


def check(target: Target, pve: PveGuest | None) -> Checked:
    """Check a target; what cannot be read is reported as unknown. ``pve`` is None for a host, or without an API."""
    deadline = time.monotonic() + TIMEOUT
    is_host = isinstance(target, Host)
    if is_host and shutil.which("pct", path=target.environment()["PATH"]):
        return Checked(node_checklist.check(target))
    try:
        system = facts.read(target)
    except MachineError as error:
        return Checked(_with(ReadinessReport(state="unknown"), [_unreadable(error)]))
    distribution = plain(system.one("id"))[:64]
    release = next_release.release_of(distribution, plain(system.one("version"))[:64])
    following = next_release.following(distribution, release)
    known = ReadinessReport(state="unsupported", distribution=distribution, release=release, next_release=following)
    if not following:
        return Checked(replace(known, state="current") if next_release.is_newest(distribution, release) else known)
    checks = [*apt_checks.before(system)]
    if not is_host:
        checks += guest_checks.checks(pve, (distribution, following), has_systemd=system.has("systemd"))
    if (distribution, release) == ("debian", trixie.MOVE.old_number):
        return _debian(target, system, replace(known, upgradable=not is_host), checks, deadline)
    return Checked(_with(known, [*checks, *_not_simulated(target, system, distribution, release)]))


def _debian(target: Target, system: Facts, known: ReadinessReport, checks: list[Check], deadline: float) -> Checked:
    boots = not isinstance(target, Lxc)
    unplanned = [*checks, *trixie.checks(system, (), (), boots=boots)]
    if short := apt_checks.lacks_room_to_simulate(system):
        return Checked(_with(known, [*unplanned, short, apt_checks.no_plan("There is no room for its indexes.")]))
    try:
        files = apt_files.read(target)
        result = simulation.simulate(target, files, trixie.MOVE, system.one("default_release"))
    except MachineError as error:
        return Checked(_with(known, [*unplanned, apt_checks.no_plan(error.message)]))
    checks += apt_checks.of_simulation(system, files, result, trixie.MOVE)
    checks += signing_keys.checks(target, files, result)
    tried = trial.run(target, system, result, deadline - time.monotonic())
    checks += trial.checks(tried, explained=trixie.explained(system))
    checks += trixie.checks(system, result.removals, result.installs, boots=boots, trials=tried)
    removals = [plain(name)[:255] for name in result.removals[:MAX_REMOVALS]]
    size = result.download_bytes or 0
    planned = replace(known, removals=removals, packages=len(result.installs), download_bytes=size, trials=tried)
    return Checked(_with(planned, checks), result.files)


def _not_simulated(target: Target, system: Facts, distribution: str, release: str) -> list[Check]:
    checks = [other_systems.not_simulated(distribution)]
    if distribution == "alpine":
        checks += other_systems.alpine(system, release)
    if distribution == "ubuntu":
        try:
            checks += other_systems.ubuntu(system, apt_files.read(target))
        except MachineError as error:
            checks.append(_unreadable(error))
    return checks


def _unreadable(error: MachineError) -> Check:
    text = f"The system could not be read. {error.message}"
    return found("unreadable", "unknown", text, "Check again while it runs; a VM needs the QEMU guest agent.")


def _with(known: ReadinessReport, checks: Iterable[Check]) -> ReadinessReport:
    """Return a result with its checks, the worst first, and the state that follows from them."""
    ordered = sorted(checks, key=lambda one: get_args(Level).index(one.level))
    return replace(known, state=state_of(ordered), checks=ordered[:MAX_CHECKS])
