"""The updates that the names in a request stand for."""

import difflib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.fleet.store.package_set_store import PackageSet
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patching import downgrade as patch_downgrade
from nanny_ops.control.patching.failure import downgrade_offer, recent_updates
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.updaters import status as application_status
from nanny_ops.errors import Conflict
from nanny_ops.protocol import downgrade, image_name, updater
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.downgrade_run import DowngradeRequest

#: The downgrades of a team that are searched for a version.
MAX_REMEMBERED = 500


@dataclass(frozen=True)
class Named:
    """The named updates that are still installed, and a sentence on each version that may be a mistake."""

    updates: list[RecentUpdate]
    warnings: list[str]


def resolve(tx: Tx, machine: Machine, request: DowngradeRequest, now: datetime) -> Named:
    """Return what the names stand for. Raises Conflict if one of them cannot be downgraded."""
    installed = recent_updates.inventory(tx, machine.status)
    names, warnings = [], []
    for entry in request.packages:
        name, _, version = entry.partition("=")
        recent, undone = _packages(machine.updates, name), _packages(machine.downgraded, name)
        is_recent = bool(downgrade.named(machine.updates, [name]))
        present = _versions(installed, name) or {one.version for one in recent}
        if not is_recent and undone:
            if version and all(one.version != version for one in undone):
                warnings.append(f"{name} is downgraded already. {_how_to_name(name, undone[0])}")
            continue
        if version and present and version not in present:
            warnings += _of_other_version(tx, machine, name, version, present)
            continue
        meant = name if is_recent or present else _other_than_package(machine, name)
        manager = installed.manager if installed and installed.manager else "apt"
        refusal = downgrade.refusal(meant, machine.updates, now, allow_vendor=request.allow_vendor, manager=manager)
        if refusal and refusal.code == "unknown" and not present:
            raise Conflict(_unknown(machine, name), package=name, refusal=refusal.code)
        if refusal:
            raise Conflict(refusal.text, package=name, refusal=refusal.code)
        names.append(name)
    return Named(downgrade.named(machine.updates, names), warnings)


def _of_other_version(tx: Tx, machine: Machine, name: str, version: str, present: set[str]) -> list[str]:
    """Return the warnings for a version that is not installed. Raises Conflict if it is meant as apt would read it.

    A playbook's harmful version also becomes an old one, by its correction. Only a downgrade tells the two apart.
    """
    replaced = next((one for one in _packages(machine.updates, name) if one.old_version == version), None)
    was_downgraded = _was_downgraded(tx, machine, name, version)
    start = f"{name}={version} changes nothing, since NAME=VERSION names the version to remove."
    if replaced is None:
        return [] if was_downgraded else [f"{start} {machine.name} has {name}={max(present)}."]
    text = f"{start} {_how_to_name(name, replaced)}"
    if not was_downgraded:
        raise Conflict(text, package=name, refusal="old_version")
    return [text]


def _how_to_name(name: str, package: ReplacedPackage) -> str:
    return f"To name the update from {package.old_version}, write {name}={package.version}, or {name} alone."


def _was_downgraded(tx: Tx, machine: Machine, name: str, version: str) -> bool:
    """Return whether a version has been taken back on any target of the team, since a playbook is for many."""
    orders = order_store.last_of_kind(tx, machine.agent.team_id, patch_downgrade.PARENT_KIND, MAX_REMEMBERED)
    updates = [*machine.downgraded, *(one for order in orders for one in order.result_as(Progress).downgraded)]
    return any(one.version == version for one in _packages(updates, name))


def _packages(updates: Sequence[RecentUpdate], name: str) -> list[ReplacedPackage]:
    """Return the packages of the updates with a name, the one of that very name first."""
    packages = [one for update in downgrade.named(updates, [name]) for one in update.packages]
    return sorted(packages, key=lambda one: (not one.is_upgrade, bare_name(one.name) != bare_name(name)))


def _versions(installed: PackageSet | None, name: str) -> set[str]:
    packages = [one for one in installed.packages if bare_name(name) in (one.name, one.source)] if installed else []
    return {version for one in packages for version in (one.version, one.source_version)}


def _other_than_package(machine: Machine, name: str) -> str:
    """Return the name of an application or an image with the prefix that people leave out."""
    if any(item.updater.name == name for item in application_status.of(machine.status)):
        return updater.as_package(name)
    is_reference = "/" in name or ":" in name  # no installed package has it, so that is no architecture
    return image_name.PREFIX + name if is_reference and not updater.is_application(name) else name


def _unknown(machine: Machine, name: str) -> str:
    known = {word for one in machine.updates for word in (one.source, *(package.name for package in one.packages))}
    close = difflib.get_close_matches(name, known, n=1) or sorted(word for word in known if name in word)
    hint = f" Did you mean {close[0]}?" if close else ""
    listing = downgrade_offer.command(machine.named)
    return f"{machine.name} has no recent update of {name!r}.{hint} '{listing}' lists them all."
