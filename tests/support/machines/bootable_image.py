"""A Debian 12 that boots from its own disk: GRUB, the cloud kernel, initramfs-tools, systemd and the guest agent.

Debian's archive keeps two kernels. The older is installed, and the newer is offered by one of two repositories in the
image: as it is, or with a hole in its file. An emulator needs minutes to index modules and to make an initramfs. So
both kernels lack the modules that the machine does not use, and the initramfs of the newer is made beforehand.
"""

import hashlib
import os
import shutil
from pathlib import Path

from nanny_ops.lab.images.apt_repository import AptRepository, source_lines
from nanny_ops.lab.images.deb import Deb, build
from nanny_ops.lab.images.image import configured_mirror, copy_image, made_once, must
from nanny_ops.lab.images.machine_image import machine_image

METAPACKAGE = "linux-image-cloud-amd64"
#: The repositories in the machine; a test links one of them to the place that apt reads.
DAMAGED, SOUND = "/srv/damaged", "/srv/sound"
#: Seconds to download and install.
DEADLINE = 1800.0
#: Run in the new root with the real mirror. It is a chroot on this host, so nothing may start, and GRUB's own programs
#: would find this host's disk: the first menu is written here, and update-grub replaces it with the first new kernel.
INSTALL = r"""set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
mount -t proc proc /proc
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
printf 'force-unsafe-io\npath-exclude=/usr/share/doc/*\npath-exclude=/usr/share/locale/*\n' >/etc/dpkg/dpkg.cfg.d/lab
echo 'APT::Install-Recommends "false"; Acquire::Languages "none";' >/etc/apt/apt.conf.d/91lab
echo "deb $1 bookworm main" >/etc/apt/sources.list
apt-get -q update
apt-get -qy --purge --autoremove install udev initramfs-tools zstd grub-pc-bin grub2-common \
    lxc- openssh-server- python3-
printf 'MODULES=list\nCOMPRESS=zstd\nCOMPRESSLEVEL=1\nRESUME=none\nBUSYBOX=n\n' >/etc/initramfs-tools/conf.d/lab
printf 'virtio_pci\nvirtio_blk\nvirtio_console\n' >/etc/initramfs-tools/modules
echo '/dev/vda1 / ext4 defaults 0 0' >/etc/fstab
printf '[Match]\nType=ether\n[Network]\nLinkLocalAddressing=ipv6\n' >/etc/systemd/network/card.network

mkdir /kernels && cd /kernels
set -- $(apt-cache pkgnames linux-image-6.1. | grep 'cloud-amd64$' | sort -V | tail -n 2)
[ $# = 2 ] || { echo "The archive does not have two cloud kernels: $*" >&2; exit 1; }
apt-get -q -o APT::Sandbox::User=root download "$@"
dpkg-deb --raw-extract "$1"_*.deb old
dpkg-deb --raw-extract "$2"_*.deb new
find old new -name '*.ko' ! -name 'virtio*' ! -name '*failover.ko' ! -name autofs4.ko -delete
find old/lib new/lib -type d -empty -delete
sed -i '/\.ko$/d' old/DEBIAN/md5sums new/DEBIAN/md5sums
dpkg-deb -Znone --build old old.deb
dpkg --install old.deb
cp -a new/lib/modules/* /lib/modules && cp new/boot/config-* /boot
mkinitramfs -o /srv/initrd "${2#linux-image-}"
rm -r "/lib/modules/${2#linux-image-}" "/boot/config-${2#linux-image-}"
printf '#!/bin/sh\ncp /srv/initrd "/boot/initrd.img-$1"\n' >/etc/kernel/postinst.d/initramfs-tools
find /etc/grub.d /etc/cron.* -type f ! -name 00_header ! -name 10_linux -delete

options='console=ttyS0 quiet mitigations=off nokaslr norandmaps cryptomgr.notests systemd.default_timeout_start_sec=600'
printf 'GRUB_TIMEOUT=0\nGRUB_TERMINAL=console\nGRUB_CMDLINE_LINUX="%s"\n' "$options" \
    >/etc/default/grub
printf 'GRUB_DISABLE_RECOVERY=true\nGRUB_DISABLE_SUBMENU=true\n' >>/etc/default/grub
mkdir -p /boot/grub
cp -r /usr/lib/grub/i386-pc /boot/grub
grub-mkimage -O i386-pc -o /boot/grub/i386-pc/core.img -p '(hd0,msdos1)/boot/grub' biosdisk part_msdos ext2
cat >/boot/grub/grub.cfg <<END
set timeout=0
menuentry 'Debian GNU/Linux' {
    linux /boot/vmlinuz-${1#linux-image-} root=/dev/vda1 ro $options
    initrd /boot/initrd.img-${1#linux-image-}
}
END
systemctl mask serial-getty@ttyS0.service getty-static.service getty@tty1.service e2scrub_reap.service timers.target
apt-get clean
rm /usr/sbin/policy-rc.d /var/lib/apt/lists/*_*
: >/etc/resolv.conf
"""


def bootable_image(cache: Path) -> Path:
    """Return the directory of the image, building it on first use. Raises SettingsError, MachineError."""
    base = machine_image(cache, "bookworm")
    recipe = hashlib.sha256(f"{base.name}\n{INSTALL}\n1".encode()).hexdigest()[:12]
    return made_once(cache / f"bootable-bookworm-{recipe}", lambda root: _build(base, root))


def _build(base: Path, root: Path) -> None:
    copy_image(base, root)
    for name in filter(os.path.exists, ("/etc/resolv.conf", "/etc/hosts")):
        shutil.copyfile(name, f"{root}{name}")
    mirror = configured_mirror(Path("/etc/apt"), "bookworm")
    must(["unshare", "--mount", "chroot", str(root), "sh", "-c", INSTALL, "sh", mirror], DEADLINE)
    (root / "etc/apt/sources.list").write_text(source_lines())
    kernels = root / "kernels"
    installed = build(_metapackage(kernels / "old"), kernels)
    must(["chroot", str(root), "dpkg", "--install", f"/kernels/{installed.name}"], DEADLINE)
    _offer(kernels / "new", Path(f"{root}{SOUND}"))
    _damage(kernels / "new")
    _offer(kernels / "new", Path(f"{root}{DAMAGED}"))
    shutil.rmtree(kernels)


def _field(kernel: Path, name: str) -> str:
    lines = (kernel / "DEBIAN/control").read_text().splitlines()
    return next(line.split()[1] for line in lines if line.startswith(f"{name}: "))


def _metapackage(kernel: Path) -> Deb:
    """Return the metapackage that asks for an unpacked kernel; the archive has only that of the newest."""
    version = _field(kernel, "Version")
    return Deb(METAPACKAGE, version, depends=f"{_field(kernel, 'Package')} (= {version})", security=True)


def _offer(kernel: Path, repository: Path) -> None:
    pool = repository / "pool/security"
    pool.mkdir(parents=True)
    must(["dpkg-deb", "-Znone", "--build", str(kernel), str(pool)], DEADLINE)
    AptRepository(repository).add(_metapackage(kernel))


def _damage(kernel: Path) -> None:
    """Make an unpacked kernel an earlier version that cannot decompress itself, with nothing for a check to find."""
    control, version = kernel / "DEBIAN/control", _field(kernel, "Version")
    control.write_text(control.read_text().replace(f"Version: {version}", f"Version: {version}~damaged"))
    (kernel / "DEBIAN/md5sums").unlink()  # dpkg then computes them
    with next(kernel.glob("boot/vmlinuz-*")).open("r+b") as file:
        file.seek(2 << 20)
        file.write(bytes(64 << 10))
