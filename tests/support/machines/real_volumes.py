"""Real LXC containers on real Btrfs, ZFS and LVM-thin, as the power backend of the lab's Proxmox VE.

The commands and names stand in for the storage plugins of Proxmox VE. They were written from memory of its source,
and have not met Proxmox VE itself. This runs only in the storage machine.
"""

import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from nanny_ops.lab.guests.lxc import Container
from nanny_ops.lab.pve.state.guest import Guest, Reading
from nanny_ops.lab.pve.state.storage import Storage
from tests.support.machines.storage_machine import DISK

VMID, ADDRESS = 101, "192.0.2.2"
#: The file to which the container's server appends each record, on each of its two volumes.
RECORDS = {"rootfs": "srv/records", "mp0": "records"}
_INIT = """#!/bin/busybox sh
trap 'busybox killall httpd; exit' TERM
busybox httpd -p 80 -h /www
while :; do busybox sleep 0.1; done
"""
_STORE = """#!/bin/busybox sh
echo "$QUERY_STRING" >>/srv/records && echo "$QUERY_STRING" >>/data/records && printf 'Status: 200\\r\\n\\r\\nstored'
"""


def sh(line: str) -> str:
    """Run a line in bash, as an admin does, and return its output."""
    done = subprocess.run(["bash", "-c", line], capture_output=True, text=True, check=False, timeout=300)
    if done.returncode:
        raise RuntimeError(f"{line}: exit code {done.returncode}: {done.stderr}")
    return done.stdout


class Plugin(Protocol):
    """One storage with the two volumes of the container; the methods return lines of shell."""

    storage: Storage
    volumes: dict[str, str]
    prepare: str
    #: Lists all volumes, snapshots and kept files.
    content: str

    def mount(self, volume: str) -> str: ...
    def snapshot(self, volume: str, name: str) -> str: ...
    def rollback(self, volume: str, name: str) -> str: ...
    def delete(self, volume: str, name: str) -> str: ...


class LvmThin:
    storage = Storage("real", "lvmthin", options={"vgname": "pve", "thinpool": "data"})
    volumes = {"rootfs": "vm-101-disk-0", "mp0": "vm-101-disk-1"}  # noqa: RUF012
    prepare = f"""set -e
    echo 'activation {{ udev_sync=0 udev_rules=0 monitoring=0 }} devices {{ obtain_device_list_from_udev=0 }}' \\
        >/etc/lvm/lvm.conf
    vgcreate pve {DISK}; lvcreate -L 6G -T pve/data
    for n in 0 1; do lvcreate -V 1G -T pve/data -n vm-101-disk-$n; mkfs.ext4 -q -O mmp /dev/pve/vm-101-disk-$n; done"""
    content = "lvs --noheadings -o lv_name"

    def mount(self, volume: str) -> str:
        return f"mount /dev/pve/{volume}"

    def snapshot(self, volume: str, name: str) -> str:
        return f"lvcreate -n snap_{volume}_{name} -pr -s pve/{volume}"

    def rollback(self, volume: str, name: str) -> str:
        return f"lvremove -f pve/{volume} && lvcreate -kn -n {volume} -s pve/snap_{volume}_{name}"

    def delete(self, volume: str, name: str) -> str:
        return f"lvremove -f pve/snap_{volume}_{name}"


class Zfs:
    storage = Storage("real", "zfspool", options={"pool": "rpool/data", "sparse": "1"})
    volumes = {"rootfs": "subvol-101-disk-0", "mp0": "subvol-101-disk-1"}  # noqa: RUF012
    prepare = f"""set -e
    echo ',,' | sfdisk -q {DISK}; zpool create -O compression=on rpool {DISK}1; zfs create rpool/data
    for n in 0 1; do zfs create -o acltype=posixacl -o xattr=sa -o refquota=1G rpool/data/subvol-101-disk-$n; done"""
    content = "zfs list -H -t all -o name; find /rpool/data -maxdepth 2 -name 'nanny-kept-*'"

    def mount(self, volume: str) -> str:
        return f"mount --bind /rpool/data/{volume}"

    def snapshot(self, volume: str, name: str) -> str:
        return f"zfs snapshot rpool/data/{volume}@{name}"

    def rollback(self, volume: str, name: str) -> str:
        return f"zfs rollback rpool/data/{volume}@{name}"

    def delete(self, volume: str, name: str) -> str:
        return f"zfs destroy rpool/data/{volume}@{name}"


class Btrfs:
    """A volume with a size is an image in a subvolume; one without is a subvolume itself."""

    storage = Storage("real", "btrfs", path="/btrfs")
    volumes = {"rootfs": "101/vm-101-disk-0.raw", "mp0": "101/subvol-101-disk-1.subvol"}  # noqa: RUF012
    prepare = f"""set -e
    mkfs.btrfs -q {DISK}; mount -m {DISK} /btrfs; mkdir -p /btrfs/images/101; cd /btrfs/images/101
    btrfs subvolume create vm-101-disk-0; btrfs subvolume create subvol-101-disk-1.subvol
    truncate -s 1G vm-101-disk-0/disk.raw; mkfs.ext4 -q -O mmp vm-101-disk-0/disk.raw"""
    content = "find /btrfs -maxdepth 3"

    def mount(self, volume: str) -> str:
        place = self._place(volume)
        return f"mount -o loop {place}/disk.raw" if volume.endswith(".raw") else f"mount --bind {place}"

    def snapshot(self, volume: str, name: str) -> str:
        return f"btrfs subvolume snapshot -r {self._place(volume)} {self._place(volume)}@{name}"

    def rollback(self, volume: str, name: str) -> str:
        place = self._place(volume)
        return f"btrfs subvolume delete {place} && btrfs subvolume snapshot {place}@{name} {place}"

    def delete(self, volume: str, name: str) -> str:
        return f"btrfs subvolume delete {self._place(volume)}@{name}"

    def _place(self, volume: str) -> str:
        return f"/btrfs/images/{volume.removesuffix('.raw')}"


PLUGINS: dict[str, Plugin] = {"btrfs": Btrfs(), "zfs": Zfs(), "lvm-thin": LvmThin()}


@dataclass
class RealPower:
    """Starts the container on its volumes, which are mounted only while it runs."""

    plugin: Plugin
    container = Container(str(VMID), Path("/run/lxc-guests"))

    def install(self, ballast_mib: int) -> None:
        """Create the storage, and a container with a web server that stores records."""
        sh(self.plugin.prepare)
        root, image = self.container.rootfs, Path("/run/image")
        (image / "etc").mkdir(parents=True)
        self.container.create(image, "shop", address=f"{ADDRESS}/24")
        self.container.configure("lxc.net.0.veth.pair = shop")
        self._mount()
        for folder in ("bin", "sbin", "srv", "dev", "proc", "sys", "www/cgi-bin"):
            (root / folder).mkdir(parents=True)
        shutil.copy("/usr/bin/busybox", root / "bin")
        for name, text in {"sbin/init": _INIT, "www/cgi-bin/store": _STORE}.items():
            (root / name).write_text(text)
            (root / name).chmod(0o755)
        sh(f"head -c {ballast_mib}M /dev/urandom >{root}/data/ballast")
        self._unmount()

    def read(self, _guest: Guest) -> Reading:
        pid = self.container.pid()
        return Reading(True, pid, 1, 1) if pid else Reading()

    def start(self, _guest: Guest) -> None:
        self._mount()
        self.container.start()
        sh("ip address add 192.0.2.1/24 dev shop")

    def stop(self, _guest: Guest) -> None:
        self.container.stop()
        self._unmount()

    def shutdown(self, guest: Guest, timeout: float) -> bool:
        if is_down := self.container.shutdown(timeout):
            self._unmount()
        return is_down

    def keep(self, guest: Guest, name: str) -> None:
        if self.read(guest).running:  # Proxmox VE syncs the mounts of a container too
            sh("sync")
        self._each(self.plugin.snapshot, name)

    def restore(self, _guest: Guest, name: str) -> None:
        self._each(self.plugin.rollback, name)

    def drop(self, _guest: Guest, name: str) -> None:
        self._each(self.plugin.delete, name)

    def _each(self, command: Callable[[str, str], str], name: str) -> None:
        for volume in self.plugin.volumes.values():
            sh(command(volume, name))

    def _mount(self) -> None:
        root, volumes = self.container.rootfs, self.plugin.volumes
        sh(f"{self.plugin.mount(volumes['rootfs'])} {root} && {self.plugin.mount(volumes['mp0'])} -m {root}/data")

    def _unmount(self) -> None:
        sh(f"umount {self.container.rootfs}/data {self.container.rootfs}")
