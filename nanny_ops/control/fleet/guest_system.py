"""The operating system of a guest, or why it is unknown: for virtual machines only the guest agent reports it."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any

from nanny_ops.control.db.database import Tx
from nanny_ops.control.fleet import guest_status
from nanny_ops.control.fleet.installed import CHECK_DUE
from nanny_ops.control.fleet.store import fact_store, patch_status_store
from nanny_ops.control.fleet.store.evidence_store import Evidence
from nanny_ops.control.fleet.store.proxmox_store import Guest
from nanny_ops.patch_scripts.distribution import named, script_for
from nanny_ops.protocol.pve.guest import agent_lacks

#: Section of a report with data of guest agents.
SECTION = "guest.agent"
#: The system whose script is tried in a stopped VM whose own is unknown. Each shipped script reports the
#: system that it finds, and changes nothing on another one.
FIRST_GUESS = "debian"
_PATH = re.compile(r"/vms/\d+")


def system_names(evidence: Evidence) -> list[str]:
    """Return names of a guest's system, most specific first; a virtual machine without a type is ``other``."""
    if evidence.kind == "lxc":
        return with_checked([evidence.ostype] if evidence.ostype else [], evidence.checked)
    guest_agent = evidence.reported.get("guest_agent") or {}
    identity, version = guest_agent.get("os_id", "").lower(), guest_agent.get("os_version", "")
    found = f"{identity}:{version}" if identity and version else identity
    return with_checked([*([found] if found else []), evidence.ostype or "other"], evidence.checked)


def with_checked(reported: Sequence[str], checked: Mapping[str, Any]) -> list[str]:
    """Return the system and version that a check has found, followed by the names that are ``reported``.

    Proxmox VE calls all RHEL derivatives ``centos`` and reports no version for containers; an agent's host has none
    either. If the VMID was reused by a guest that reports another system, the old check is ignored.
    """
    system = checked.get("system") or {}
    if not system.get("id"):
        return list(reported)
    return list(_with_found(system["id"], system.get("version", ""), *reported))


@lru_cache(maxsize=256)  # the overview asks for each guest, and a fleet has few systems
def _with_found(name: str, version: str, *reported: str) -> tuple[str, ...]:
    if named(reported) and script_for([name])[0] != script_for(reported)[0]:
        return reported
    return f"{name}:{version}", *reported


def unknown_reason(tx: Tx, guest: Guest) -> str:
    """Explain why the system of a virtual machine is unknown, and what to do."""
    return f"The operating system of virtual machine {guest.vmid} is not known yet. {_reason(tx, guest)}"


def has_become_known(before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Return whether a guest agent names the system in a guest's new body, and did not in the old one."""
    old, new = ((body.get("guest_agent") or {}).get("os_id") for body in (before, after))
    return bool(new) and not old


def check_again(tx: Tx, guest: Guest) -> None:
    """Drop the reason for which a guest's first check could not be ordered, and have that check made now."""
    kept = patch_status_store.find(tx, guest.scope, f"{guest.kind}:{guest.vmid}")
    if kept is not None and kept.looked_at is None and kept.trouble and kept.trouble_outcome is None:
        patch_status_store.put(tx, replace(kept, trouble="", body={**kept.body, CHECK_DUE: True}))


def reason(line: fact_store.Fact, guest: Guest) -> str:
    """Return why a section is missing for a guest; a reason for all guests may contain the path of another one."""
    if line.state != "forbidden":
        return line.reason
    if line.section == SECTION:
        return agent_lacks(line.privilege, guest.vmid)
    return _PATH.sub(f"/vms/{guest.vmid}", line.reason)


def _reason(tx: Tx, guest: Guest) -> str:
    line = _line(tx, guest)
    if guest.status == guest_status.UNKNOWN:
        return guest_status.without_status(guest.node)
    if guest.status != "running":
        return "Its guest agent reports it while the machine runs; start the machine first, or use --start-stopped."
    if line is not None and line.state == "forbidden":
        return agent_lacks(line.privilege, guest.vmid)
    return "Its guest agent is queried every few minutes; try again later."


def _line(tx: Tx, guest: Guest) -> fact_store.Fact | None:
    """Return the fact about the guest agent; one for this guest takes precedence over one for all guests."""
    name = f"{guest.kind}/{guest.vmid}"
    lines = fact_store.for_objects(tx, guest.scope, guest.reported_by, [name], {"guest"})
    found = [line for line in lines if line.section == SECTION]
    return next((item for item in found if item.object), found[0] if found else None)
