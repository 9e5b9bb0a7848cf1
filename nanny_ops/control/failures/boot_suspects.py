"""Name the suspects when a guest does not start or boot after its patch.

No health check can run in such a guest, so its node has no evidence. The names of the changed packages are all there
is: ``linux-image-6.12.48+deb13-amd64`` takes part in the boot of a virtual machine, and ``nginx`` does not.
"""

import re
from collections.abc import Sequence

from nanny_ops.control.update_status.package import GONE
from nanny_ops.control.update_status.package_pattern import bare_name
from nanny_ops.protocol.patch import PackageChange
from nanny_ops.protocol.patch_report import MAX_STEPS, Suspect

#: Why these packages are suspects.
BOOT = "boot"

# Each pattern has the names of Debian and Ubuntu, then those of RPM distributions, then those of Alpine and Arch.

#: They own /etc/os-release and its like. pve-container reads those at each start, and refuses a release that it does
#: not know.
_RELEASE = (
    r"base-files|lsb-release"
    r"|(redhat|centos|centos-stream|centos-linux|rocky|almalinux|oraclelinux|openeuler|opensuse|sles|leap)-release"
    r"|fedora-release(-.+)?|system-release|filesystem"
    r"|alpine-release|alpine-baselayout(-data)?"
)
#: Process 1, and what it loads.
_INIT = (
    r"systemd(-sysv)?|libsystemd(0|-shared)|init|init-system-helpers|sysvinit(-core|-utils)?|initscripts|sysv-rc"
    r"|systemd-(libs|shared)"
    r"|openrc(-init)?|busybox(-openrc)?|systemd-sysvcompat"
)
#: The C library and its loader, without which no program starts.
_LIBC = r"libc6|libc-bin|glibc(-common)?|musl"
#: What the first services need: a shell, mounts, and the system bus.
_EARLY = r"mount|util-linux(-core)?|libmount1?|dash|bash|coreutils|dbus(-broker|-daemon)?|libselinux1?|libseccomp2?"
#: The kernel with its modules and the packages that pull it in, but not its headers, tools or documentation.
_KERNEL = (
    r"linux-(image|modules|binary|signed)-.+|linux-(generic|virtual|kvm)(-hwe-.+)?|(proxmox|pve)-kernel-\d.*"
    r"|kernel(-(uek|rt|lt|ml|64k|default|kvmsmall))?(-(base|core|modules|modules-core|modules-extra|uki-virt))?"
    r"|linux(-(lts|virt|edge|stable|zen|hardened|rt))?"
)
_INITRAMFS = (
    r"initramfs-tools(-core|-bin)?|klibc-utils|libklibc|busybox-(initramfs|static)"
    r"|dracut(-.+)?"
    r"|mkinitfs|mkinitcpio(-busybox)?|booster"
)
_BOOT_LOADER = r"grub2?(-.+)?|shim(-.+)?|systemd-boot(-.+)?|grubby|syslinux|extlinux|efibootmgr"
_MICROCODE = r"(intel|amd64)-microcode|microcode_ctl|ucode-(intel|amd)|(intel|amd)-ucode(-firmware)?"
#: What finds the devices and loads their drivers.
_DEVICES = r"udev|libudev1|kmod|libkmod2|systemd-udev|kmod-libs|eudev|mdev-conf"
#: What assembles and checks the root file system.
_ROOT_DISK = (
    r"lvm2(-libs)?|dmsetup|libdevmapper.*|(lib|systemd-)?cryptsetup.*|mdadm|multipath-tools"
    r"|zfs(-dkms|-initramfs|utils-linux)?|e2fsprogs|xfsprogs|btrfs-progs|device-mapper(-libs|-multipath)?"
)
#: A virtual machine counts as not booted if both its network and its guest agent are silent.
_SIGNS_OF_LIFE = (
    r"qemu-guest-agent|ifupdown(2|-ng)?|netplan\.io|network-manager|cloud-init|dhcpcd(-base)?|isc-dhcp-client"
    r"|networkmanager|systemd-networkd|wicked"
)

#: The parts of a start, the likeliest to break it first. A container runs on its node's kernel, and has no boot loader.
_OF_CONTAINER = (_RELEASE, _INIT, _LIBC, _EARLY)
_OF_VM = (_KERNEL, _INITRAMFS, _BOOT_LOADER, _MICROCODE, _DEVICES, _INIT, _ROOT_DISK, _LIBC, _EARLY, _SIGNS_OF_LIFE)


def rank(changes: Sequence[PackageChange], reboot_why: Sequence[str], *, is_vm: bool) -> list[Suspect]:
    """Return the changed packages that take part in a start, the likeliest first; none if no change does.

    ``reboot_why`` is that of the patch's report. A package in it has asked for the reboot, so it has a part in the
    start even if no pattern here knows it; it comes after those that are known.
    """
    parts = _OF_VM if is_vm else _OF_CONTAINER
    asked_for_reboot = {bare_name(name) for name in reboot_why}
    # A package that was removed has no version that could be held back.
    installed = [change for change in changes if change.version and change.action not in GONE]
    ranked = []
    for part in parts:
        ranked += [change for change in installed if _belongs_to(part, change)]
    for change in installed:
        # The package of a kernel asks for a reboot in a container too, where it never runs.
        is_unused = not is_vm and any(_belongs_to(part, change) for part in (_KERNEL, _MICROCODE))
        if bare_name(change.name) in asked_for_reboot and not is_unused:
            ranked.append(change)
    suspects = [Suspect(name=change.name, version=change.version, why=BOOT) for change in ranked]
    return list(dict.fromkeys(suspects))[:MAX_STEPS]


def _belongs_to(part: str, change: PackageChange) -> bool:
    return re.fullmatch(part, bare_name(change.name), re.IGNORECASE) is not None
