"""The updates that the names in a request stand for."""

import difflib
from datetime import datetime

from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.fleet.store.package_set_store import PackageSet
from nanny_ops.control.patching.failure import downgrade_offer, recent_updates
from nanny_ops.control.patching.package_pattern import bare_name
from nanny_ops.control.updaters import status as application_status
from nanny_ops.errors import Conflict
from nanny_ops.protocol import downgrade, image_name, updater
from nanny_ops.protocol.downgrade import RecentUpdate
from nanny_ops.protocol.downgrade_run import DowngradeRequest


def resolve(tx: Tx, machine: Machine, request: DowngradeRequest, now: datetime) -> list[RecentUpdate]:
    """Return the named updates that are still installed. Raises Conflict if one of them cannot be downgraded."""
    installed = recent_updates.inventory(tx, machine.status)
    names = []
    for entry in request.packages:
        name, _, version = entry.partition("=")
        is_recent, present = bool(downgrade.named(machine.updates, [name])), _versions(installed, name)
        if not is_recent and downgrade.named(machine.downgraded, [name]):
            continue
        if version and present and version not in present:
            continue
        meant = name if is_recent or present else _other_than_package(machine, name)
        manager = installed.manager if installed and installed.manager else "apt"
        refusal = downgrade.refusal(meant, machine.updates, now, allow_vendor=request.allow_vendor, manager=manager)
        if refusal and refusal.code == "unknown" and not present:
            raise Conflict(_unknown(machine, name), package=name, refusal=refusal.code)
        if refusal:
            raise Conflict(refusal.text, package=name, refusal=refusal.code)
        names.append(name)
    return downgrade.named(machine.updates, names)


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
