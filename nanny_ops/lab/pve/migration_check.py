"""The migrations that Proxmox VE refuses, with its messages. Each check raises Refusal."""

import re
from collections.abc import Callable

from nanny_ops.lab.pve.refusal import Refusal
from nanny_ops.lab.pve.release import VERSIONS
from nanny_ops.lab.pve.state import software
from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.guest import Guest
from nanny_ops.lab.pve.state.volume import Volume, split, volumes_of

_DEVICE = re.compile(r"amd-sev|intel-tdx|ivshmem|(?:hostpci|usb|virtiofs)\d+")
_BASE = re.compile(r"(base(?:vol)?-\d+-[^/]+)/")
#: The first version of pve-manager that keeps a guest's ``uid``.
KEEPS_UIDS = "9.2.33"


def local_volumes(cluster: Cluster, guest: Guest) -> list[Volume]:
    """Return the volumes that a migration copies."""
    shared = {name for name, storage in cluster.storages.items() if storage.shared}
    return [volume for volume in guest.volumes if volume.storage and volume.storage not in shared]


def too_old(cluster: Cluster, guest: Guest) -> dict[str, str]:
    """Return the version of each node that would drop the ``uid`` of a guest."""
    if not guest.uid or not cluster.keeps_uids(guest.node):
        return {}
    return {
        name: VERSIONS[node.former_release][0] for name, node in cluster.nodes.items() if not cluster.keeps_uids(name)
    }


def check_identity(cluster: Cluster, guest: Guest, target: str) -> None:
    """Refuse a target that would drop the ``uid`` of a guest."""
    if version := too_old(cluster, guest).get(target):
        needed = f"keeping the guest identity requires {KEEPS_UIDS} or newer"
        raise Refusal(500, f"node '{target}' runs Proxmox VE {version}, {needed} - upgrade the node first")


def check_guest(cluster: Cluster, guest: Guest, target: str, *, force: bool) -> None:
    """Refuse what is checked before the guest is touched."""
    check_identity(cluster, guest, target)
    if guest.kind == "qemu" and cluster.power.read(guest).running:
        _check_live(cluster, guest, target, force=force)
    for volume in guest.volumes:
        if not volume.storage and split(str(guest.conf[volume.key]))[1].get("shared") != "1":
            raise Refusal(500, f"cannot migrate local bind mount point '{volume.key}'")
        if (storage := cluster.storages.get(volume.storage)) and not storage.on(target):
            raise Refusal(500, f"storage '{storage.name}' is not available on node '{target}'")


def check_volumes(
    cluster: Cluster, guest: Guest, target: str, say: Callable[[str], None], *, with_local_disks: bool
) -> None:
    """Refuse local volumes that cannot be copied; only the log says why."""
    problems = {
        volume.volid: problem
        for volume in local_volumes(cluster, guest)
        if (problem := _volume_problem(cluster, guest, volume, target, with_local_disks=with_local_disks))
    }
    for volid, problem in problems.items():
        say(f"can't migrate local {'volume' if guest.kind == 'lxc' else 'disk'} '{volid}': {problem}")
    if problems and guest.kind == "lxc":
        raise Refusal(500, "can't migrate CT - check log")
    if problems:
        raise Refusal(500, "Problem found while scanning volumes - can't migrate VM - check log")
    for volume in local_volumes(cluster, guest):
        if base := _BASE.search(volume.volid):
            clone = f"can't migrate '{volume.volid}' as it's a clone of '{base[1]}'"
            raise Refusal(500, f"Problem found while scanning volumes - {clone}")


def check_machine(cluster: Cluster, guest: Guest, target: str) -> None:
    """Refuse a running machine whose type the target's QEMU does not know."""
    newest = cluster.nodes[target].qemu or software.machines(cluster.release)[-1][2]
    if _version(guest.behaviour.machine) > _version(newest):
        too_old = f"Installed QEMU version '{newest}.0' is too old to run machine type '{guest.behaviour.machine}'"
        raise Refusal(500, f"{too_old}, please upgrade node '{target}'")


def _check_live(cluster: Cluster, guest: Guest, target: str, *, force: bool) -> None:
    replicas = _replicas(cluster, guest)
    if replicas and target not in replicas and not force:
        text = f"Cannot live-migrate replicated VM to node '{target}' - not a replication target."
        raise Refusal(500, f"{text} Use 'force' to override.")
    if devices := [key for key, value in guest.conf.items() if _DEVICE.fullmatch(key) and "spice" not in str(value)]:
        raise Refusal(500, f"can't migrate VM which uses local devices: {', '.join(devices)}")
    if "clipboard=vnc" in str(guest.conf.get("vga", "")) and _version(guest.behaviour.machine) < (10, 1):
        text = "VMs with 'clipboard' set to 'vnc' are not live migratable with QEMU/machine versions older than 10.1!"
        raise Refusal(500, text)


def _volume_problem(cluster: Cluster, guest: Guest, volume: Volume, target: str, *, with_local_disks: bool) -> str:
    in_snapshot = any(old.volid == volume.volid for conf in guest.snapshots.values() for old in volumes_of(conf))
    live = cluster.power.read(guest).running
    if live and not with_local_disks:
        return "can't live migrate attached local disks without with-local-disks option"
    if live and in_snapshot and target not in _replicas(cluster, guest):
        return "online storage migration not possible if non-replicated snapshot exists"
    storage = cluster.storages.get(volume.storage)
    if in_snapshot and not (storage and storage.kind in ("zfspool", "btrfs")) and volume.form != "qcow2":
        return "non-migratable snapshot exists"
    base = _BASE.search(volume.volid)
    return f"clone of '{base[1]}'" if base and guest.kind == "lxc" else ""


def _replicas(cluster: Cluster, guest: Guest) -> set[str]:
    return {job.target for job in cluster.replications.values() if job.vmid == guest.vmid}


def _version(text: str) -> tuple[int, ...]:
    match = re.search(r"(\d+)\.(\d+)", text)
    return (int(match[1]), int(match[2])) if match else ()
