"""Record the logs of Debian's real servers. As root: ``.venv/bin/python -m tests.recorded.logs.record``."""

import json
import lzma
import os
import tempfile
import time
from pathlib import Path

from benchmarks._verdicts.server_image import package_image
from nanny_ops.lab.images.image import cache_dir
from nanny_ops.lab.systemd_machine import SystemdMachine

HERE = Path(__file__).parent
PACKAGES = """apache2 bind9-dnsutils caddy cron curl dnsmasq dovecot-imapd gunicorn haproxy libapache2-mod-php mosquitto
mosquitto-clients nginx openssh-server php-fpm postfix postgresql procps prosody radicale rsyslog vsftpd"""
#: Each phase with its function in ``guest.sh``.
PHASES = {
    "set_up": "set_up",
    "usual": "clients",
    "good_patch": "restart",
    "strangers": "strangers",
    "sound": "clients",
    "bad_patch": "harm",
    "broken": "clients",
    "downgrade": "mend",
    "mended": "clients",
}
#: Copies what the reader asks of /proc and of systemd, and packs it with the logs.
PACK = r"""mkdir -p /copy/run/systemd/system; cd /copy; cat >phases.json
for file in $(grep -l system.slice /proc/[0-9]*/cgroup); do
    process=${file%/*}; mkdir -p .$process/fd; cp $file $process/comm .$process
    find $process/fd -perm -200 -lname '*log*' -exec cp -P -t .$process/fd {} +
done
systemctl list-timers --all --full --no-legend >timers
journalctl --sync; journalctl --rotate; cp -a --parents /var/log /opt/shop/logs .
rm -rf var/log/apt var/log/*tmp var/log/journal/*/system.journal var/log/journal/*/user*
cd var/log; rm -f dpkg.log bootstrap.log alternatives.log lastlog faillog README; tar -C /copy -cf /logs.tar ."""


def record(machine: SystemdMachine) -> None:
    began = {}
    for phase, function in PHASES.items():
        time.sleep(1)
        began[phase] = int(time.time())
        machine.run(["bash", "-c", f"{(HERE / 'guest.sh').read_text()}\n{function}"], timeout=300)
    machine.run(["sh", "-c", PACK], stdin=json.dumps(began | {"end": int(time.time()) + 1}).encode())
    (HERE / "debian-12.tar.xz").write_bytes(lzma.compress((machine.rootfs / "logs.tar").read_bytes()))


if __name__ == "__main__":
    words = ("--no-install-recommends", *PACKAGES.split())
    image = package_image(cache_dir(dict(os.environ)), "logs", "bookworm", words)
    with tempfile.TemporaryDirectory(dir="/var/tmp") as folder, SystemdMachine(image, Path(folder), "guest") as guest:
        record(guest)
