"""A Debian 12 with systemd, nginx, PHP and PostgreSQL, and with a mirror of the real packages that upgrade it to 13.

The image lacks the security updates, so these are pending in each guest.
"""

import hashlib
import os
import shutil
from pathlib import Path

from benchmarks._verdicts.mirror import SOURCES, make_mirror
from nanny_ops.lab.images.image import configured_mirror, copy_image, debian_image, made_once, must

PACKAGES = ("systemd-sysv", "dbus", "iproute2", "procps", "curl", "nginx", "php-fpm", "php-pgsql", "postgresql")
#: Seconds to download and install.
DEADLINE = 1800.0
#: Run in the new root with the real mirror and the packages. It is a chroot on this host, so nothing may start.
INSTALL = """set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
mirror=$1 && shift
mount -t proc proc /proc
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
printf 'force-unsafe-io\\npath-exclude=/usr/share/doc/*\\npath-exclude=/usr/share/locale/*\\n' >/etc/dpkg/dpkg.cfg.d/lab
echo 'APT::Install-Recommends "false"; APT::Get::List-Cleanup "false";' >/etc/apt/apt.conf.d/91lab
echo "deb $mirror bookworm main" >/etc/apt/sources.list
apt-get -q update
apt-get -qy install "$@"
apt-get clean
for suite in bookworm trixie; do
    printf 'deb %s %s main\\n' "$mirror" $suite "$mirror-security" $suite-security >/etc/apt/sources.list
    apt-get -q update
    apt-get -qy --download-only upgrade
    apt-get -qy --download-only dist-upgrade
done
systemctl mask apt-daily.timer apt-daily-upgrade.timer
rm /usr/sbin/policy-rc.d
echo 'APT::Install-Recommends "false";' >/etc/apt/apt.conf.d/91lab
: >/etc/resolv.conf
"""


def release_image(cache: Path) -> Path:
    """Return the directory of the image, building it on first use. Raises SettingsError, MachineError."""
    base = debian_image(cache)
    recipe = hashlib.sha256(f"{base.name}\n{PACKAGES}\n{INSTALL}\n{SOURCES}".encode()).hexdigest()[:12]
    return made_once(cache / f"release-bookworm-{recipe}", lambda root: _build(base, root))


def _build(base: Path, root: Path) -> None:
    copy_image(base, root)
    for name in filter(os.path.exists, ("/etc/resolv.conf", "/etc/hosts")):
        shutil.copyfile(name, f"{root}{name}")
    mirror = configured_mirror(Path("/etc/apt"), "bookworm").rstrip("/")
    must(["unshare", "--mount", "chroot", str(root), "sh", "-c", INSTALL, "sh", mirror, *PACKAGES], DEADLINE)
    make_mirror(root)
