"""The users, privileges and tag of nanny-ops in Proxmox VE; the installer imports this, so it needs no library."""

from collections.abc import Collection, Iterable

READER, WORKER = "nanny-ops-read@pve", "nanny-ops-job@pve"
#: The built-in role that both users have; it allows no change.
AUDITOR = "PVEAuditor"
#: The role of jobs, and its privileges by their names in Proxmox VE 9.
JOB_ROLE = "NannyOpsJob"
FOR_JOBS = ("Datastore.AllocateSpace", "VM.Backup", "VM.GuestAgent.Unrestricted", "VM.PowerMgmt", "VM.Snapshot")
#: For rehearsals: the role with which jobs copy any guest, and the one that they have only on the pool of the clones.
SOURCE_ROLE, CLONE_ROLE, CLONE_POOL = "NannyOpsCloneSource", "NannyOpsClone", "nanny-rehearsal"
FOR_SOURCES = ("SDN.Use", "VM.Clone")
FOR_CLONES = ("Pool.Audit", "VM.Allocate", "VM.Audit", "VM.Config.Network", "VM.Config.Options", "VM.PowerMgmt")
#: The role with which earlier releases let the daemon list backups and ask guest agents.
FORMER_ROLE = "NannyOpsDetails"
#: Before Proxmox VE 9, the one privilege for all functions of guest agents.
MONITOR = "VM.Monitor"
#: It only shows Proxmox VE's own list of updates, which each check replaces, and it allows changing a node's network.
NOT_NEEDED = "Sys.Modify"
#: The tag of the guest in which the control plane runs.
CONTROL_PLANE_TAG = "nanny-ops"


def privilege_names(release: str, privileges: tuple[str, ...]) -> tuple[str, ...]:
    """Return the privileges by their names in a release."""
    if release.partition(".")[0] not in {"6", "7", "8"}:
        return privileges
    return tuple(dict.fromkeys(MONITOR if name.startswith("VM.GuestAgent.") else name for name in privileges))


def surplus_of(privileges: Iterable[str]) -> list[str]:
    """Return those privileges that only jobs need, and that a daemon with a helper should not hold."""
    return sorted({*FOR_JOBS, MONITOR}.intersection(privileges))


def describe_surplus(privileges: Collection[str] | None) -> str:
    """Return the warning about an agent's surplus privileges; empty if it has none."""
    if not privileges:
        return ""
    return (
        f"The agent's own API token has {', '.join(privileges)}, which only jobs need. Whoever takes over the daemon "
        "could use the token whatever the policy says. Run the line of 'nanny-ops join' on each node, which leaves the "
        f"daemon only {AUDITOR}."
    )
