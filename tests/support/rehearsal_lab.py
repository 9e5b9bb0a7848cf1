"""Rehearsals on a lab with real containers."""

from nanny_ops.lab.guests.lxc import containers_in
from nanny_ops.lab.lab import Lab
from nanny_ops.lab.pve.state.access import Grant
from nanny_ops.lab.pve.state.cluster import Pool
from nanny_ops.machine.rehearsal.clone import FIRST_VMID
from nanny_ops.protocol.pve.pve_access import CLONE_POOL, FOR_CLONES, FOR_JOBS, FOR_SOURCES, privilege_names


def allow_clones(lab: Lab) -> None:
    """Give the agent's token the privileges of a join and ``nanny-agent allow rehearsals``, and no others."""
    for_jobs = privilege_names(lab.plan.version, (*FOR_JOBS, *FOR_SOURCES))
    lab.access.custom |= {"Job": frozenset(for_jobs), "Clone": frozenset(FOR_CLONES)}
    places = {"PVEAuditor": "/", "Job": "/", "Clone": f"/pool/{CLONE_POOL}"}
    lab.access.grants[:] = [Grant(path, "nanny@pve", role) for role, path in places.items()]
    lab.cluster.pools[CLONE_POOL] = Pool(CLONE_POOL)


def clones(lab: Lab) -> list[int]:
    """Return the IDs of the clones."""
    return [guest.vmid for guest in lab.cluster.list_guests() if guest.vmid >= FIRST_VMID]


def leftovers(lab: Lab) -> list[object]:
    """Return the clones, their files and their snapshots."""
    files = [one.name for one in containers_in(lab.home / "lxc") if int(one.name.rpartition("-")[2]) >= FIRST_VMID]
    snapshots = [name for guest in lab.cluster.list_guests() for name in guest.snapshots if "rehearsal" in name]
    return [*clones(lab), *files, *snapshots]
