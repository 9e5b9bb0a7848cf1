"""Sample data for a generated cluster besides nodes and guests: worn disks, disk pools, jobs, and faults."""

import random
from dataclasses import replace

from nanny_ops.lab.pve.state.cluster import Cluster
from nanny_ops.lab.pve.state.job import BackupJob, Replication
from nanny_ops.lab.pve.state.node import GIB, Disk, ZfsPool

#: Fraction of the guests that the nightly job leaves out.
LEFT_OUT = 10
_FAST = Disk("/dev/nvme0n1", "nvme", 960 * GIB, "Lab NVMe 960", vendor="Lab", health="PASSED", rpm=0, used="ZFS")
_SLOW = Disk("/dev/sda", "hdd", 4000 * GIB, "Lab HDD 4000", vendor="Lab", health="PASSED", rpm=7200, used="LVM")


def populate(cluster: Cluster, seed: int, now: float) -> None:
    """Add the sample data to a cluster, reproducibly for a seed. ``now`` is in seconds since the epoch."""
    rng = random.Random(seed + 2)
    for number, node in enumerate(cluster.nodes.values(), 1):
        node.disks = _disks(rng, number)
        node.zfs = (ZfsPool(size=node.disk, used=node.disk_used, disks=("nvme0n1p3", "nvme1n1p3")),)
    left_out = tuple(sorted(vmid for vmid in cluster.guests if vmid % LEFT_OUT == 0))
    cluster.backup_jobs["nightly"] = BackupJob("nightly", "02:30", exclude=left_out, comment="all but a few")
    if not cluster.standalone:
        _replicate(cluster, now)


def _disks(rng: random.Random, number: int) -> tuple[Disk, ...]:
    """Return two fast disks, of which one is nearly worn on every seventh node, and a slow one."""
    wear = (rng.randint(60, 99), 4 if number % 7 == 0 else rng.randint(60, 99))
    fast = [
        replace(
            _FAST,
            devpath=f"/dev/nvme{index}n1",
            serial=f"LABN{number:04}{index}",
            wearout=left,
            attributes=(("Percentage Used", 100 - left), ("Media and Data Integrity Errors", 0)),
        )
        for index, left in enumerate(wear)
    ]
    moved = rng.choice((0, 0, 0, 8))
    slow = replace(_SLOW, serial=f"LABH{number:04}", attributes=(("Reallocated_Sector_Ct", moved),))
    return (*fast, slow)


def _replicate(cluster: Cluster, now: float) -> None:
    """Replicate the first guest to the second node every 15 minutes."""
    guest = next(iter(cluster.guests.values()), None)
    others = [name for name in cluster.nodes if guest is not None and name != guest.node]
    if guest is not None and others:
        done = int(now) // 900 * 900
        job = Replication(guest.vmid, 0, others[0], last_sync=done, last_try=done, next_sync=done + 900, duration=3.2)
        cluster.replications[job.job_id] = job
