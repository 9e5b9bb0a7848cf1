"""A small and up-to-date Debian 12 with the packages of one guest, and with a mirror of their upgrade to Debian 13.

The guest's packages are installed without those that they recommend. Its upgrade takes those too, as apt does by
default.
"""

import hashlib
import os
import shutil
from collections.abc import Sequence
from pathlib import Path

from benchmarks._verdicts.mirror import SOURCES, make_mirror
from nanny_ops.lab.images.image import SUITE, configured_mirror, copy_image, debian_image, made_once, must

COMMON = "systemd-sysv dbus iproute2 procps cron curl ca-certificates openssl iputils-ping"
#: Seconds to download and install.
DEADLINE = 3600.0
#: Run in the new root with the mirror and the packages to install. It is a chroot on this host, so nothing may start,
#: and the packages' scripts get no network.
_BEGIN = """set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
mirror=$1 packages=$2 later=$3
apt='apt-get -qy -o Acquire::Retries=3 -o APT::Get::List-Cleanup=false -o Acquire::GzipIndexes=false'
sources() { printf 'deb %s %s main\\n' "$mirror" $1 "$mirror-security" $1-security >/etc/apt/sources.list; }
add() {
    $apt --no-install-recommends --download-only "$@"
    # Postfix needs the loopback interface. The smallest Debian has no ip yet.
    unshare --net sh -c 'ip link set lo up; exec "$@"' - $apt --no-install-recommends --no-download "$@"
}
mount -t proc proc /proc
hostname guest
echo '127.0.1.1 guest.example.test guest' >>/etc/hosts
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
"""
_BASE = """printf '%s\\n' force-unsafe-io 'path-exclude=/usr/share/locale/*' 'path-exclude=/usr/share/doc/*' \\
    'path-exclude=/usr/share/man/*.gz' >/etc/dpkg/dpkg.cfg.d/lab
printf '%s\\n' 'slapd slapd/domain string example.test' 'postfix postfix/main_mailer_type select Internet Site' \\
    'postfix postfix/mailname string example.test' | debconf-set-selections
sources trixie; $apt update --error-on=any
sources bookworm; $apt update --error-on=any
add dist-upgrade $packages
systemctl mask apt-daily.timer apt-daily-upgrade.timer
"""
_GUEST = """add install $packages
sources trixie
$apt --download-only upgrade
$apt --download-only dist-upgrade
if [ -n "$later" ]; then $apt --download-only dist-upgrade $later; fi
rm /usr/sbin/policy-rc.d
: >/etc/resolv.conf
"""


def upgrade_image(cache: Path, name: str, packages: Sequence[str], later: Sequence[str]) -> Path:
    """Return the directory of a guest's image, building it on first use. Raises SettingsError, MachineError.

    The mirror also has the packages in ``later``, which an admin installs on Debian 13.
    """
    smallest = debian_image(cache)
    base = made_once(
        cache / f"upgrade-base-{_recipe(smallest.name, _BASE, COMMON)}",
        lambda root: _install(smallest, root, _BASE, COMMON, ""),
    )

    def build(root: Path) -> None:
        _install(base, root, _GUEST, " ".join(packages), " ".join(later))
        make_mirror(root)

    return made_once(cache / f"upgrade-{name}-{_recipe(base.name, _GUEST, *packages, '', *later)}", build)


def _recipe(*parts: str) -> str:
    return hashlib.sha256("\n".join((_BEGIN, *SOURCES.values(), *parts)).encode()).hexdigest()[:12]


def _install(below: Path, root: Path, script: str, packages: str, later: str) -> None:
    copy_image(below, root)
    for name in filter(os.path.exists, ("/etc/resolv.conf", "/etc/hosts")):
        shutil.copyfile(name, f"{root}{name}")
    mirror = configured_mirror(Path("/etc/apt"), SUITE).rstrip("/")
    apart = ["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child", "chroot", str(root)]
    must([*apart, "sh", "-c", _BEGIN + script, "sh", mirror, packages, later], DEADLINE)
