"""Debian 13 that boots as Alpine does: with OpenRC, and with BusyBox as init, shell, tools and syslog.

Debian has no apk, so the packages stay those of dpkg.
"""

import hashlib
from pathlib import Path

from nanny_ops.lab.guests.service_image import INSTALL_DEADLINE, install
from nanny_ops.lab.images.image import made_once, must
from nanny_ops.lab.images.machine_image import machine_image

SUITE = "trixie"
#: apt removes the packages that end with a minus.
PACKAGES = "--allow-remove-essential openrc busybox curl nginx-light redis-server systemd-sysv- systemd-"
#: A container of the lab may not call reboot(2). At this signal, init stops the services and ends as /bin/true.
HALT = "lxc.signal.halt = SIGQUIT"
#: Run in the new root. /usr/local/bin comes first in the PATH of the health check, and is not in that of the scenarios.
BOOT = r"""set -e
export PATH=/usr/sbin:/usr/bin
ln -sf /usr/bin/busybox /usr/sbin/init
for tool in sh awk sed grep find stat timeout head tail cut tr sort xargs ls date readlink setsid logger logread; do
    ln -s /usr/bin/busybox /usr/local/bin/$tool
done
printf '%s\n' '::sysinit:/bin/mount -t tmpfs -o mode=755 tmpfs /run' '::sysinit:/sbin/openrc sysinit' \
    '::wait:/sbin/openrc default' '::shutdown:/sbin/openrc shutdown' '::restart:/bin/true' >/etc/inittab
echo 'rc_sys="lxc"' >>/etc/rc.conf
rm -f /etc/runlevels/*/* /etc/init.d/* /etc/rc?.d/*
mkdir -p /etc/runlevels/shutdown /etc/conf.d
printf '%s\n' '#!/sbin/openrc-run' 'command=/usr/bin/busybox' 'command_args="syslogd -n $SYSLOGD_OPTS"' \
    'command_background=yes' 'pidfile=/run/syslogd.pid' 'depend() { provide logger; }' >/etc/init.d/syslog
chmod 755 /etc/init.d/syslog
ln -s /etc/init.d/syslog /etc/runlevels/default/
"""


def openrc_image(cache: Path) -> Path:
    """Return the directory of the image, building it on first use. Raises MachineError."""
    base = machine_image(cache, SUITE)
    recipe = hashlib.sha256(repr((base.name, PACKAGES, BOOT)).encode()).hexdigest()[:12]
    return made_once(cache / f"openrc-{SUITE}-{recipe}", lambda root: _build(base, root))


def _build(base: Path, root: Path) -> None:
    install(base, root, tuple(PACKAGES.split()), SUITE)
    must(["chroot", str(root), "sh", "-c", BOOT], INSTALL_DEADLINE)
