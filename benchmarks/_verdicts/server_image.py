"""Debian with its own server packages, with what they recommend, and with Debian's files for their updates.

The packages are those of the last point release. ``/srv/debian`` has their files, and those of all later updates. No
service is enabled, and ``/srv/debian/enabled`` lists the units that the packages had enabled.
"""

import hashlib
import os
import shutil
from pathlib import Path

from nanny_ops.lab.images.image import SUITE, configured_mirror, copy_image, made_once, must
from nanny_ops.lab.images.machine_image import machine_image

WORDPRESS = ("apache2", "libapache2-mod-php", "mariadb-server", "wordpress", "cron", "curl", "procps")
#: Each group can run in one guest, since its packages want different ports. The sweep plays each of them.
GROUPS = {
    "apache": "apache2 mariadb-server memcached squid munin-node monit cron logrotate rsyslog",
    "nginx": "nginx php-fpm fcgiwrap uwsgi postgresql pgbouncer redis-server redis-sentinel supervisor sysstat",
    "mail": "postfix dovecot-imapd dovecot-pop3d dovecot-lmtpd opendkim postgrey sasl2-bin fail2ban unbound anacron",
    "files": "samba winbind vsftpd tftpd-hpa rsync rpcbind avahi-daemon cups-daemon transmission-daemon lighttpd",
    "network": "bind9 isc-dhcp-server kea-dhcp4-server chrony slapd freeradius openssh-server openvpn stunnel4 xinetd",
    "queues": "rabbitmq-server mosquitto nats-server beanstalkd etcd-server prosody ngircd coturn nsd haproxy",
    "proxies": "caddy tinyproxy privoxy apt-cacher-ng docker-registry dnsmasq nscd uuid-runtime at",
    "monitors": "snmpd nagios-nrpe-server zabbix-agent prometheus-node-exporter lldpd vnstat",
}
#: With these the scenarios use the services.
CLIENTS = ("amqp-tools", "bind9-dnsutils", "busybox", "curl", "ldap-utils", "mosquitto-clients", "procps", "smbclient")
SERVERS = (*" ".join(GROUPS.values()).split(), "libapache2-mod-php", *CLIENTS)
#: Seconds to download and install them.
DEADLINE = 3600.0
#: Run in the new root with the mirror, the suite and the packages. It is a chroot on this host, so nothing may start,
#: and the packages' scripts get no network.
INSTALL = """set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive
mirror=$1 suite=$2 && shift 2
apt='apt-get -qy -o Acquire::Languages=none -o Acquire::Retries=3 -o Dir::Cache::archives=/srv/debian'
mount -t proc proc /proc
hostname guest
mkdir -p /srv/debian/partial /usr/share/man/man1
printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
printf '%s\\n' force-unsafe-io 'path-exclude=/usr/share/locale/*' >/etc/dpkg/dpkg.cfg.d/lab
printf '%s\\n' 'man-db man-db/auto-update boolean false' 'slapd slapd/domain string example.test' \\
    'postfix postfix/main_mailer_type select Internet Site' 'postfix postfix/mailname string example.test' |
    debconf-set-selections
echo '127.0.1.1 guest.example.test guest' >>/etc/hosts
echo "deb $mirror $suite main" >/etc/apt/sources.list
$apt update --error-on=any
$apt --download-only --reinstall install "$@"
unshare --net sh -c 'ip link set lo up && exec "$@"' - $apt --no-download install "$@"
printf 'deb %s %s main\\n' "$mirror" $suite-updates "$mirror-security" $suite-security >>/etc/apt/sources.list
$apt update --error-on=any
$apt --download-only dist-upgrade
find /etc/systemd/system/*.wants -type l ! -name '*.target' ! -name 'getty@*' \
-printf '%f\\n' -delete >/srv/debian/enabled
for link in /etc/rc[2-5].d/S*; do mv "$link" "${link%/S*}/K${link#*/S}"; done
rm -f /usr/sbin/policy-rc.d /etc/apt/sources.list /var/lib/apt/lists/*_* /var/cache/apt/*.bin
: >/etc/resolv.conf
: >/etc/hosts
"""


def wordpress_image(cache: Path) -> Path:
    """Return the directory of a Debian 12 with WordPress, building it on first use. Raises MachineError."""
    return package_image(cache, "wordpress", SUITE, WORDPRESS)


def server_image(cache: Path, suite: str = SUITE) -> Path:
    """Return the directory of a Debian with all server packages, building it on first use. Raises MachineError."""
    return package_image(cache, "servers", suite, SERVERS)


def package_image(cache: Path, name: str, suite: str, packages: tuple[str, ...]) -> Path:
    """Return the directory of a Debian with these words of ``apt-get install``. Raises MachineError."""
    base = machine_image(cache, suite)
    recipe = hashlib.sha256(f"{base.name}\n{sorted(packages)}\n{INSTALL}".encode()).hexdigest()[:12]
    return made_once(cache / f"{name}-{suite}-{recipe}", lambda root: _build(base, root, suite, packages))


def _build(base: Path, root: Path, suite: str, packages: tuple[str, ...]) -> None:
    copy_image(base, root)
    for name in filter(os.path.exists, ("/etc/resolv.conf", "/etc/hosts")):
        shutil.copyfile(name, f"{root}{name}")
    mirror = configured_mirror(Path("/etc/apt"), suite).rstrip("/")
    apart = ["unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child", "chroot", str(root)]
    must([*apart, "sh", "-c", INSTALL, "sh", mirror, suite, *packages], DEADLINE)
