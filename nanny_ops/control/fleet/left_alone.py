"""The guests that nanny-ops leaves alone, and which therefore need no attention. Only this module decides that.

One that it cannot patch gets no order unless a script is named, and is never up to date. The evidence is what
Proxmox VE and the guest agent report, and what a job has found inside (``machine/procedure/appliance.py`` and
``machine/targets/agent_restriction.py``).

One that an admin has excluded, here or by its tag, is still checked for updates, but gets none.
"""

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_system
from nanny_ops.control.fleet.store import evidence_store, patch_status_store, selection_store
from nanny_ops.control.fleet.store.evidence_store import APPLIANCE, NAMED_SCRIPT, RESTRICTION, Evidence
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.control.fleet.store.selection_store import GuestSummary, ListedGuest
from nanny_ops.control.guests import stored_exclusion
from nanny_ops.control.support.validators import tags
from nanny_ops.patch_scripts.distribution import named, script_for
from nanny_ops.protocol.exclusion import TAG, Exclusion
from nanny_ops.protocol.kept_by import ADD_GUEST_AGENT, KeptBy
from nanny_ops.protocol.logic.package_list import plain
from nanny_ops.protocol.logic.step_end import StepEnd
from nanny_ops.protocol.patch_report import PatchReport
from nanny_ops.protocol.pve.guest import is_agent_enabled

#: The names of systems for people: by the ID in os-release, by Proxmox VE's ostype, and by what a job calls them.
NAMES = {
    "amzn": "Amazon Linux",
    "gentoo": "Gentoo",
    "haos": "Home Assistant OS",
    "mswindows": "Windows",
    "nixos": "NixOS",
    "openeuler": "openEuler",
    "openwrt": "OpenWrt",
    "rpm-ostree": "a system based on ostree",
    "solaris": "Solaris",
    "transactional-update": "a system with transactional-update",
    "truenas": "TrueNAS",
    "umbrel": "umbrelOS",
    "vyos": "VyOS",
}
#: Systems that their kernel's release gives away. The first two may call themselves Debian, and OPNsense has no ID.
KERNELS = {
    "TrueNAS": re.compile(r"[+-]truenas"),
    "VyOS": re.compile(r"-vyos$"),
    "Unraid": re.compile(r"-Unraid$"),
    "IPFire": re.compile(r"-ipfire$"),
    "BSD": re.compile(r"^\d+\.\d+-(RELEASE|STABLE|CURRENT)"),
}
#: Characters that are kept of the reason for a restricted guest agent.
MAX_RESTRICTION = 700
#: Editions that are updated as a whole, and have the ID of Fedora or RHEL.
_OSTREE_EDITION = re.compile(r"CoreOS|Silverblue|Kinoite|Atomic|IoT Edition")
#: Proxmox VE's types of Windows: wxp, w2k, w2k3, w2k8, wvista, and win7 to win11.
_WINDOWS = re.compile(r"w(xp|2k\d?|vista|in\d+)")


@dataclass(frozen=True)
class LeftAlone:
    """What keeps a guest current, the name of its system if that is known, and a sentence for the admin."""

    kept_by: KeptBy
    system: str
    reason: str


_FROM_IMAGE = LeftAlone(
    "new_image",
    "OCI image",
    "The container runs an application from an OCI image. To update the container, recreate it from a newer image.",
)
_UNMANAGED = LeftAlone(
    "own_tools",
    "",
    "The container's OS type is unmanaged, as for OpenWrt, so nanny-ops does not patch it. If the container runs a "
    "supported distribution, set that distribution as its OS type.",
)
_WITHOUT_AGENT = LeftAlone("no_guest_agent", "", f"No guest agent reports its system. {ADD_GUEST_AGENT}")


def of(evidence: Evidence) -> LeftAlone | None:
    """Return what keeps a guest current; None if a shipped script does, or if its system has yet to be read."""
    if kind := evidence.checked.get(APPLIANCE):
        return from_outside(evidence) or _with_own_updater(NAMES.get(kind, kind))
    if restriction := evidence.checked.get(RESTRICTION):
        return from_outside(evidence) or LeftAlone("restricted_agent", "", restriction)
    return from_outside(evidence)


def from_outside(evidence: Evidence) -> LeftAlone | None:
    """Return the same without what a job has found inside; the daily check asks such a guest again."""
    if evidence.kind == "lxc":
        return _of_container(evidence)
    return _of_virtual_machine(evidence)


def of_guests(tx: Tx, ids: Collection[str]) -> dict[str, LeftAlone]:
    """Return those of some guests that are left alone, by our id; a named script may look after the others."""
    return among(evidence_store.of_guests(tx, ids).items())


def among(guests: Iterable[tuple[str, Evidence]]) -> dict[str, LeftAlone]:
    """Return the same for guests whose evidence has been read."""
    found = {}
    for key, evidence in guests:
        if not evidence.checked.get(NAMED_SCRIPT) and (answer := of(evidence)):
            found[key] = answer
    return found


def forget_updates(tx: Tx, scope: str, targets: Mapping[str, str]) -> None:
    """Drop the updates that earlier checks have found on guests that are now left alone; ``targets`` are by our id."""
    for key in of_guests(tx, targets):
        patch_status_store.forget_updates(tx, scope, targets[key])


def exclusion_of(guest: Guest | GuestSummary | ListedGuest | None, now: datetime) -> Exclusion | None:
    """Return the exclusion that a guest has at a time; a host, given as None, has none."""
    if guest is None:
        return None
    has_tag = TAG in guest.tags.lower() and TAG in tags(guest.tags)  # the first test is far cheaper
    stored = None if guest.exclusion is None else stored_exclusion.in_effect(guest.exclusion, now)
    if stored is None:
        return Exclusion(has_tag=True) if has_tag else None
    return Exclusion(
        reason=stored.reason,
        expires_at=stored.expires_at,
        created_by=stored.created_by,
        created_at=stored.created_at,
        has_tag=has_tag,
    )


def excluded(tx: Tx, teams: Collection[str], now: datetime) -> set[str]:
    """Return the ids of the teams' guests that have an exclusion."""
    return set(exclusions(tx, teams, now))


def exclusions(tx: Tx, teams: Collection[str], now: datetime) -> dict[str, Exclusion]:
    """Return the exclusions of the teams' guests, by id."""
    marked = tx.found(("maybe excluded", *teams), lambda: selection_store.maybe_excluded(tx, teams, TAG))
    return {guest.id: exclusion for guest in marked if (exclusion := exclusion_of(guest, now))}


def read_ahead(tx: Tx, teams: Collection[str], guests: Iterable[GuestSummary]) -> None:
    """Let :func:`excluded` do without a query, for a caller that has read all guests of some teams."""
    marked = [guest for guest in guests if guest.exclusion is not None or TAG in guest.tags.lower()]
    by_team = {("maybe excluded", team): [guest for guest in marked if guest.team_id == team] for team in teams}
    tx.read_ahead({**by_team, ("maybe excluded", *teams): marked})


def after_order(
    body: Mapping[str, Any], report: PatchReport | None, *, is_named: bool, is_complete: bool
) -> dict[str, Any]:
    """Return the body of a patch status with what an order has shown; ``is_named`` if it named its script."""
    changed = dict(body)
    if report is not None and report.appliance:
        changed[APPLIANCE] = report.appliance
    elif is_complete and not is_named:
        changed.pop(APPLIANCE, None)
        changed.pop(NAMED_SCRIPT, None)
    elif is_complete:
        changed[NAMED_SCRIPT] = True
    return changed


def with_restriction(
    body: Mapping[str, Any], report: PatchReport | None, vmid: int | None, reason: str, *, has_succeeded: bool
) -> dict[str, Any]:
    """Return the body of a patch status with what an order has shown of the guest agent."""
    changed = dict(body)
    if report is not None and report.end == StepEnd.AGENT_RESTRICTED:
        check = f"The daily update check notices the change, and 'nanny-ops patch {vmid} --dry-run' does so at once."
        changed[RESTRICTION] = f"{plain(reason)[:MAX_RESTRICTION]} {check}"
    elif has_succeeded or (report is not None and report.system is not None):  # its script has run
        changed.pop(RESTRICTION, None)
    return changed


def _of_container(evidence: Evidence) -> LeftAlone | None:
    # Only the entry point tells a container from an image.
    if evidence.reported.get("has_entrypoint"):
        return _FROM_IMAGE
    if not evidence.ostype or script_for(guest_system.system_names(evidence))[0]:
        return None
    if evidence.ostype == "unmanaged":
        return _UNMANAGED
    return _with_own_updater(NAMES.get(evidence.ostype, evidence.ostype))


def _of_virtual_machine(evidence: Evidence) -> LeftAlone | None:
    guest_agent = evidence.reported.get("guest_agent") or {}
    if guest_agent and (system := _disguised(guest_agent)):
        return _with_own_updater(system)
    names = guest_system.system_names(evidence)
    if script_for(names)[0]:  # also by an earlier check, so that a guest agent which fails since remains a problem
        return None
    if guest_agent.get("running"):
        return _with_own_updater(NAMES.get(guest_agent.get("os_id", "")) or guest_agent.get("os", ""))
    if _WINDOWS.fullmatch(evidence.ostype):
        return _with_own_updater("Windows")
    if known := named(names):
        identity = known[0].partition(":")[0]
        return _with_own_updater(NAMES.get(identity, identity))
    option = evidence.reported.get("agent")
    if guest_agent or (option is not None and not is_agent_enabled(str(option))):
        return _WITHOUT_AGENT
    return None


def _disguised(guest_agent: Mapping[str, Any]) -> str:
    """Return the name of a system whose ID does not tell that it has its own updater; empty for others."""
    for system, pattern in KERNELS.items():
        if pattern.search(guest_agent.get("kernel", "")):
            return system
    if _OSTREE_EDITION.search(guest_agent.get("os", "")):
        return str(guest_agent["os"])
    return ""


def _with_own_updater(system: str) -> LeftAlone:
    name = plain(system)
    if not name:
        return LeftAlone("own_tools", "", "The guest runs a system that nanny-ops does not patch; use its own updater.")
    return LeftAlone("own_tools", name, f"The guest runs {name}, which nanny-ops does not patch; use its own updater.")
