"""The updates that the names in a request stand for."""

import difflib
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime

from nanny_ops.control.advisories import version as package_version
from nanny_ops.control.applications.status import Known
from nanny_ops.control.db.database import Tx
from nanny_ops.control.downgrades.machine import Machine
from nanny_ops.control.downgrades.progress import Progress
from nanny_ops.control.failures import recent_updates
from nanny_ops.control.failures.interface import undone_versions
from nanny_ops.control.fleet.store.package_set_store import PackageSet
from nanny_ops.control.orders.store import order_store
from nanny_ops.control.patch_records import downgrade as patch_downgrade
from nanny_ops.control.support.name_list import join_names
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.control.update_status.store import offered_store
from nanny_ops.control.updaters import status as application_status
from nanny_ops.errors import Conflict
from nanny_ops.protocol import downgrade, image_name, updater
from nanny_ops.protocol.action import Action
from nanny_ops.protocol.agents.kernels import KERNEL
from nanny_ops.protocol.downgrade import RecentUpdate, ReplacedPackage
from nanny_ops.protocol.downgrade_run import DowngradeRequest
from nanny_ops.protocol.package_name import stands_for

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
    names, warnings, manager = [], [], machine.manager(tx)
    for entry in request.packages:
        name, _, version = entry.partition("=")
        if not _versions(installed, name):
            name = _full_name(machine, name)
        version = _full_version(machine, name, version)
        recent, undone = _packages(machine.updates, name), _packages(machine.downgraded, name)
        is_recent = bool(downgrade.named(machine.updates, [name]))
        present = (
            _versions(installed, name) or {one.version for one in recent} or Known.of(machine.status).digests(name)
        )
        if not is_recent and undone:
            if version and all(one.version != version for one in undone):
                if not _may_have_existed(tx, machine, name, version, {one.version for one in undone}):
                    message = f"No host or guest was offered {name} {version}. {name} is downgraded already."
                    raise Conflict(message, package=name, refusal="unknown_version")
                warnings.append(f"{name} is downgraded already. {_how_to_name(name, undone[0])}")
            continue
        if version and present and version not in present:
            warnings += _of_other_version(tx, machine, name, version, present)
            continue
        if not is_recent and (lost := _lost_version(tx, machine, name, present)):
            message = f"The update to {name} {lost} is no longer installed on {machine.name}: it was rolled back."
            raise Conflict(f"{message} There is nothing to downgrade.", package=name, refusal="unknown")
        meant = name if is_recent or present else _other_than_package(machine, name)
        refusal = machine.refusal(meant, machine.updates, now, allow_vendor=request.allow_vendor, manager=manager)
        if refusal and refusal.code == "unknown" and (name == KERNEL or not present):
            raise Conflict(_unknown(machine, name), package=name, refusal=refusal.code)
        if refusal:
            raise Conflict(refusal.text, package=name, refusal=refusal.code)
        names.append(name)
    return Named(downgrade.named(machine.updates, names), warnings)


def _lost_version(tx: Tx, machine: Machine, name: str, present: Collection[str]) -> str:
    """Return the version of a package that an undone patch had installed, unless the target has it again."""
    lost = {version for one, version in undone_versions(tx, machine.status) if bare_name(one) == name}
    return max(lost, default="") if lost.isdisjoint(present) else ""


def _full_name(machine: Machine, name: str) -> str:
    """Return the image that a name stands for as it would in a hold, or else that name. Raises Conflict."""
    known = [*machine.updates, *machine.downgraded]
    if downgrade.named(known, [name]) or set(name) & set("*?["):
        return name
    images = sorted(
        {
            one.source
            for one in known
            if stands_for(name, one.source) or stands_for(image_name.as_package(name), one.source)
        }
    )
    if len(images) > 1:
        raise Conflict(f"{name!r} may be {join_names(images)}. Give the full name.", package=name, refusal="unknown")
    return images[0] if images else name


def _full_version(machine: Machine, name: str, version: str) -> str:
    """Return the digest for the 12 digits that lists show, and a version with the epoch that rpm does not print."""
    packages = _packages([*machine.updates, *machine.downgraded], name)
    known = [text for one in packages for text in (one.version, one.old_version) if text]
    if version in known:
        return version
    return next((text for text in known if version in (image_name.short(text), text.split(":", 1)[-1])), version)


def _of_other_version(tx: Tx, machine: Machine, name: str, version: str, present: set[str]) -> list[str]:
    """Return the warnings for a version that is not installed. Raises Conflict if it is meant as apt would read it.

    A playbook's faulty version also becomes an old one, by its correction. Only a downgrade tells the two apart.
    """
    replaced = next((one for one in _packages(machine.updates, name) if version in _spellings(one.old_version)), None)
    was_downgraded = _was_downgraded(tx, machine, name, version)
    start = f"{name}={version} changes nothing, since NAME=VERSION names the version to remove."
    if replaced is None:
        if was_downgraded:
            return []
        if not _may_have_existed(tx, machine, name, version, present):
            raise Conflict(
                _unknown_version(machine, name, version, max(present)), package=name, refusal="unknown_version"
            )
        return [f"{start} {machine.name} has {name}={max(present)}."]
    text = f"{start} {_how_to_name(name, replaced)}"
    if not was_downgraded:
        nothing_to_do = f"If {version} is the faulty version, there is nothing to do: it is no longer installed."
        raise Conflict(f"{text} {nothing_to_do}", package=name, refusal="old_version")
    return [text]


def _may_have_existed(tx: Tx, machine: Machine, name: str, version: str, present: set[str]) -> bool:
    """Return whether a version may be the faulty version of a playbook for many targets, rather than a typing error.

    Retention deletes old offers, so every complete version below the installed version counts. Digests have no order.
    """
    if image_name.is_image(name):
        return True
    packages = {name, *(one.name for one in _packages([*machine.updates, *machine.downgraded], name))}
    if any(version in offered for offered in offered_store.first_seen(tx, machine.agent.team_id, packages).values()):
        return True
    return any(version not in _spellings(one) and package_version.is_older("deb", version, one) for one in present)


def _unknown_version(machine: Machine, name: str, version: str, installed: str) -> str:
    return (
        f"No host or guest was offered {name} {version}; {machine.name} has version {installed}. "
        f"NAME=VERSION names the version to remove, so write {name}={installed}, or {name} alone."
    )


def _spellings(version: str) -> set[str]:
    """Return a version as people type it: also without its epoch or its Debian revision."""
    return {form for text in (version, version.split(":", 1)[-1]) for form in (text, text.rsplit("-", 1)[0])}


def _how_to_name(name: str, package: ReplacedPackage) -> str:
    return f"To downgrade to {package.old_version}, write {name}={package.version}, or {name} alone."


def _was_downgraded(tx: Tx, machine: Machine, name: str, version: str) -> bool:
    """Return whether a version was downgraded on any target of the team, since a playbook is for many."""
    orders = order_store.last_of_kind(tx, machine.agent.team_id, patch_downgrade.PARENT_KIND, MAX_REMEMBERED)
    updates = [*machine.downgraded, *(one for order in orders for one in order.result_as(Progress).downgraded)]
    return any(version in (one.version, image_name.short(one.version)) for one in _packages(updates, name))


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
    if image_name.is_image(name):
        return name
    is_reference = "/" in name or ":" in name  # no installed package has it, so that is no architecture
    return image_name.PREFIX + name if is_reference and not updater.is_application(name) else name


def _unknown(machine: Machine, name: str) -> str:
    if name == KERNEL:
        return (
            f"Only the kernel of a Proxmox VE node can be downgraded, and {machine.name} is not a node. A container "
            "uses the kernel of its node, so name that node. Otherwise choose the previous kernel in the boot menu."
        )
    known = {word for one in machine.updates for word in (one.source, *(package.name for package in one.packages))}
    close = difflib.get_close_matches(name, known, n=1) or sorted(word for word in known if name in word)
    hint = f" Did you mean {close[0]}?" if close else ""
    listing = Action.DOWNGRADE(machine.named).command
    return f"{machine.name} has no recent update of {name!r}.{hint} '{listing}' lists the recent updates."
